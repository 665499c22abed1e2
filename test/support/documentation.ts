import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../../', import.meta.url));

/** The README and all pages in docs/, by path in the repository. */
export const PAGES: ReadonlyMap<string, string> = new Map(
  [
    'README.md',
    ...readdirSync(join(root, 'docs'), { recursive: true, encoding: 'utf8' }).map((path) => `docs/${path}`),
  ]
    .filter((path) => path.endsWith('.md'))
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

/** Links from all pages and the changelog to files in this repository. `path` is relative to its root. */
export function documentedLinks(): readonly { page: string; path: string; anchor: string | undefined }[] {
  const changelog = ['CHANGELOG.md', readFileSync(join(root, 'CHANGELOG.md'), 'utf8')] as const;
  return [...PAGES, changelog].flatMap(([page, text]) =>
    [...text.matchAll(/\]\(([^)#\s]*)(?:#([^)\s]+))?\)/g)]
      .filter(([, path = '']) => !/^[a-z]+:/.test(path))
      .map(([, path = '', anchor]) => ({
        page,
        path: path === '' ? page : normalize(join(dirname(page), path)),
        anchor,
      })),
  );
}
