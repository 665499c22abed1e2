/**
 * `node scripts/compare-docs.mjs COMMIT [PAGE…]`: lists the numbers, commands, flags and names, such as options and
 * error codes, that the docs of a commit have and today's docs lack. Run it after you have shortened a page. With
 * pages, it reads only those of the commit.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { globSync } from 'tinyglobby';
import { ROOT } from './workspace.mjs';

const DOCS = ['README.md', 'CHANGELOG.md', 'docs/**/*.md', 'examples/*/*.md'];
/** Each kind of fact, with a function that lists those of a page. Names and numbers in programs are only samples. */
const KINDS = {
  commands: (page) => page.match(/(?<=npx |`)decoraft(?: [a-z]+){1,2}|npm run [\w:-]+/g),
  flags: (page) => page.match(/(?<![\w-])--[a-z][a-z-]+/g),
  names: (page) =>
    removePrograms(page)
      .match(/`[^`\n]+`/g)
      ?.flatMap((span) => span.match(/(?<![\w$-])[$A-Za-z][\w-]*\w/g) ?? []),
  numbers: (page) =>
    removePrograms(page).match(/(?<![\w.,-])\d+(?:[.,]\d+)*(?: (?:[mµ]?s\b|[KMGT]i?B|%|minute|hour|day))?/g),
};

const [commit, ...paths] = process.argv.slice(2);
if (commit === undefined) {
  console.error('compare-docs: name the commit of the old docs, such as HEAD');
  process.exit(2);
}
const today = globSync(DOCS, { cwd: ROOT })
  .map((path) => readFileSync(join(ROOT, path), 'utf8'))
  .join('\n');
const kept = new Set([...today.match(/[$\w-]+/g), ...Object.values(KINDS).flatMap((list) => list(today))]);

const oldPaths = git(
  'ls-tree',
  '-r',
  '--name-only',
  commit,
  ...(paths.length > 0 ? paths : ['README.md', 'docs']),
);
for (const path of oldPaths.match(/.+\.md$/gm) ?? []) {
  const page = git('show', `${commit}:${path}`);
  for (const [kind, list] of Object.entries(KINDS)) {
    const lost = [...new Set(list(page))].filter((fact) => !kept.has(fact));
    if (lost.length > 0) console.log(`${path}: ${kind}: ${lost.join(' | ')}`);
  }
}

function removePrograms(page) {
  return page.replaceAll(/^```[^]*?^```/gm, '');
}

function git(...args) {
  return execFileSync('git', args, { cwd: ROOT, encoding: 'utf8' });
}
