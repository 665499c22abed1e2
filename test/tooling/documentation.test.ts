import { spawnSync } from 'node:child_process';
import { listProblemCodes, toProblem } from 'decoraft/internal/protocol';
import { existsSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { globSync } from 'tinyglobby';
import { describe, expect, it } from 'vitest';
import { documentedFiles, documentedLinks, PAGES, savedFiles } from '../support/documentation.js';

const inRepository = (path: string): string => fileURLToPath(new URL(`../../${path}`, import.meta.url));

/** Returns GitHub's anchor of a heading. */
const toAnchor = (heading: string): string =>
  heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
    .trim()
    .replaceAll(/\s/g, '-');

/** A page, with a quoted heading before it or an anchor after it. */
const CITATION = /(?:"([^"\n]+)" in )?\b(docs\/[\w/-]+\.md|CHANGELOG\.md)(?:#([\w-]+))?/g;
const RUNBOOK = 'docs/operations/runbook.md';

describe('the documentation', () => {
  it('names a test for each guarantee', () => {
    const page = new URL('../../docs/contributing/guarantees.md', import.meta.url);
    const promises = readFileSync(page, 'utf8').split('## Each guarantee and its test')[1]!.match(/^- .*/gm)!;
    const unguarded = promises.filter((line) => {
      const [, path, title = ''] = /\[Test\]\((.+?)\)(?:: “(.+)”)?$/.exec(line) ?? [];
      return !path || !readFileSync(new URL(path, page), 'utf8').includes(title);
    });
    expect(unguarded).toEqual([]);
  });

  it('names a test for each feature that it compares with Temporal', () => {
    const features = PAGES.get('docs/workflows/temporal.md')!.match(/(?<=^\| )(?!Feature|-).+?(?= +\|)/gm);
    const list = PAGES.get('docs/contributing/temporal.md')!;
    const tests = [...list.matchAll(/^- (.+?): \[Test\]\(\.\.\/\.\.\/(.+?)\): “(.+)”/gm)];
    expect(tests.map(([, feature]) => feature)).toEqual(features);
    for (const [, , path = '', title] of tests)
      expect(readFileSync(inRepository(path), 'utf8')).toContain(title);
  });

  it('links only to existing files and headings', () => {
    expect(documentedLinks().filter((link) => !exists(link))).toEqual([]);
  });

  it('has the pages and headings that messages, alerts and templates cite', () => {
    const sources = [
      '{codegen,packages/*}/src/**',
      'packages/cli/{templates*,deployments}/**',
      'monitoring/*',
    ];
    const citations = globSync([...sources, 'scripts/*.mjs'], { cwd: inRepository('') }).flatMap((file) => {
      const found = readFileSync(inRepository(file), 'utf8').matchAll(CITATION);
      return Array.from(found, ([, heading, path = '', anchor]) => ({
        file,
        path,
        anchor: heading === undefined ? anchor : toAnchor(heading),
      }));
    });
    expect(citations.length).toBeGreaterThan(20);
    expect(citations.filter((citation) => !exists(citation))).toEqual([]);
  });

  it('lists every page in its index, or in that for contributors', () => {
    const indexes = ['CONTRIBUTING.md', 'docs/README.md'];
    const listed = documentedLinks().flatMap(({ page, path }) => (indexes.includes(page) ? path : []));
    expect([...PAGES.keys()].filter((page) => !listed.includes(page))).toEqual(['docs/README.md']);
  });

  it('has no table row that is cut off from its table', () => {
    const orphans = [...PAGES].flatMap(([page, text]) => {
      const tables = text.replaceAll(/^```[^]*?^```/gm, '').match(/(?:^\|.*\n)+/gm) ?? [];
      const withoutHeader = tables.filter((table) => !/^.*\n\|[-:| ]+\n/.test(table));
      return withoutHeader.map((rows) => `${page}: ${rows}`);
    });
    expect(orphans).toEqual([]);
  });

  it('has one section in the runbook for each code of a problem, below its level', () => {
    const chapters = PAGES.get(RUNBOOK)!.split(/^## /m);
    const explained = chapters.flatMap((chapter) => {
      const level = /have the level `(\w+)`/.exec(chapter)?.[1];
      return Array.from(chapter.matchAll(/^### ([a-z-]+)$/gm), ([, code]) => `${level} ${code}`);
    });
    const codes = listProblemCodes().map(
      (code) => `${toProblem({ code, message: '' }, { group: 'main' }).level} ${code}`,
    );
    expect(explained.toSorted()).toEqual(codes.toSorted());
  });

  it('explains each alert in the section of the runbook that the alert links to', () => {
    const rules = readFileSync(inRepository('monitoring/alerts.yml'), 'utf8').split('- alert: ').slice(1);
    const shipped = rules.map((rule) => ({
      name: /^\w+/.exec(rule)?.[0],
      url: /runbook_url: '(.*)'/.exec(rule)?.[1],
    }));
    const sections = PAGES.get(RUNBOOK)!.split(/^#+ /m);
    const explained = sections.flatMap((section) => {
      const [heading = ''] = section.split('\n');
      // The alert of a level links to the section of each code.
      const anchor = section.includes('have the level') ? '{{ $labels.code }}' : toAnchor(heading);
      const url = `node_modules/decoraft/${RUNBOOK}#${anchor}`;
      return Array.from(section.matchAll(/`(Decoraft[A-Z]\w+)`/g), ([, name]) => ({ name, url }));
    });
    expect(shipped).not.toEqual([]);
    expect(new Set(shipped)).toEqual(new Set(explained));
  });

  it('has plots that match their tables', () => {
    const args = [inRepository('scripts/plots.mjs'), '--check'];
    expect(spawnSync(process.execPath, args, { encoding: 'utf8' })).toMatchObject({ status: 0, stderr: '' });
  });

  // Anyone could publish under our names. The test needs git, which `npm test` must not.
  it('has no instruction that downloads Decoraft from the registry', { tags: 'slow' }, () => {
    const patterns = [
      // `decoraft@/path` names a file.
      `(npm|pnpm|yarn|bun) (i|install|add|create|init|dlx)( [-@/.a-z]+)* @?decoraft($|[^@]|@[^/])`,
      // `pnpm exec` only runs an installed command.
      `((^|[^p])npm|yarn|bun) exec( [-@/.a-z]+)* @?decoraft`,
      `npx( -[-a-z]+)* (@decoraft|decoraft[@-])`,
      // Without a deployment option, `init` runs where no project exists yet. So it must follow a successful install.
      `(^|[^&] |[^ ])npx( -[-a-z]+)* decoraft init($|[^ ]| [^-]| --(react|name))`,
    ];
    const paths = ['.', ':!test', ':!*/test/*', ':!CHANGELOG.md'];
    const args = ['grep', '--no-index', '--exclude-standard', '-nE', patterns.join('|'), '--', ...paths];
    const { status, stdout } = spawnSync('git', args, { cwd: inRepository(''), encoding: 'utf8' });
    expect({ status, stdout }).toEqual({ status: 1, stdout: '' });
  });

  it.each([
    ['counter', 'examples/counter/src'],
    ['leases', 'test/toolkit/state-machine/timers'],
  ])('shows the machine with which %s is tested, and adds its name', (name, folder) => {
    const shown = documentedFiles().get(`${name}.machine.ts`)!;
    expect(shown.replace(`  static readonly singleton = '${name}';\n\n`, '')).toBe(
      readFileSync(inRepository(`${folder}/${name}.machine.ts`), 'utf8'),
    );
  });

  it.each([...savedFiles('examples/shop/README.md')])('shows the current shop example: %s', (path, text) => {
    expect(text).toBe(readFileSync(inRepository(`examples/shop/${path}`), 'utf8'));
  });

  it.each([...savedFiles('examples/scheduler/README.md')])(
    'shows the current scheduler: %s',
    (path, text) => {
      expect(text).toBe(readFileSync(inRepository(`examples/scheduler/${path}`), 'utf8'));
    },
  );

  it('shows current excerpts', () => {
    const text = [...PAGES.values()].join('');
    const excerpts = [...text.matchAll(/<!-- excerpt: (\S+) -->\n+```ts\n([\s\S]*?)```/g)];
    expect(excerpts).not.toEqual([]);
    for (const [, path = '', excerpt] of excerpts)
      expect(readFileSync(inRepository(path), 'utf8').replaceAll(/^ {2}/gm, '')).toContain(excerpt);
  });
});

function exists({ anchor, path }: { anchor: string | undefined; path: string }): boolean {
  if (!existsSync(inRepository(path))) return false;
  if (anchor === undefined) return true;
  const headings = readFileSync(inRepository(path), 'utf8').matchAll(/^#+ (.*)$/gm);
  return [...headings].some(([, heading = '']) => toAnchor(heading) === anchor);
}
