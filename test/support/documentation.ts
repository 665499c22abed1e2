import { readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { fileURLToPath } from 'node:url';
import { globSync } from 'tinyglobby';

const root = fileURLToPath(new URL('../../', import.meta.url));

/** The README, all pages in docs/, and those of the examples, by path in the repository. */
export const PAGES: ReadonlyMap<string, string> = new Map(
  globSync(['README.md', 'docs/**/*.md', 'examples/*/*.md'], { cwd: root })
    .toSorted()
    .map((path) => [path, readFileSync(join(root, path), 'utf8')]),
);

/** Example files in the documentation, by name: code blocks after a comment `<!-- file: name.ts -->`. */
export function documentedFiles(): ReadonlyMap<string, string> {
  const blocks = [...PAGES.values()].flatMap((text) => [
    ...text.matchAll(/<!-- file: (\S+) -->\n+```ts\n([\s\S]*?)```/g),
  ]);
  return new Map(blocks.map(([, name = '', text = '']) => [name, text]));
}

/** The files that a tutorial tells its reader to save, by path: code blocks after `<!-- save: path -->`. */
export function savedFiles(page: string): ReadonlyMap<string, string> {
  const blocks = PAGES.get(page)!.matchAll(/<!-- save: (\S+) -->\n+```ts\n([\s\S]*?)```/g);
  return new Map(Array.from(blocks, ([, path = '', text = '']) => [path, text]));
}

/** Links from all pages, the changelog and the guide for contributors to files in this repository. `path` is relative to its root. */
export function documentedLinks(): readonly { page: string; path: string; anchor: string | undefined }[] {
  const others = ['CHANGELOG.md', 'CONTRIBUTING.md', 'SECURITY.md'].map(
    (path) => [path, readFileSync(join(root, path), 'utf8')] as const,
  );
  return [...PAGES, ...others].flatMap(([page, text]) =>
    [...text.matchAll(/\]\(([^)#\s]*)(?:#([^)\s]+))?\)/g)]
      .filter(([, path = '']) => !/^[a-z]+:/.test(path))
      .map(([, path = '', anchor]) => ({
        page,
        path: path === '' ? page : normalize(join(dirname(page), path)),
        anchor,
      })),
  );
}
