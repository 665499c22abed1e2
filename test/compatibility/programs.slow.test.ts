import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { BREAKS } from './breaks.js';
import { compileDocumentedPrograms } from './documented-programs.js';
import { LIMIT_MS } from './project.js';
import { git, RELEASED, ROOT } from './released.js';

const PUBLIC_API = 'test/tooling/public-api.txt';

/** Returns each export in a list of the public API, as `ENTRY POINT: NAME`. */
function listExports(list: string): readonly string[] {
  return list.split(/^## /m).flatMap((section) => {
    const [entryPoint = ''] = section.split('\n', 1);
    if (entryPoint.startsWith('Not exported')) return [];
    const names = section.matchAll(/^(?:(\w+): |(?:[a-z]+ )+([\w$]+))/gm);
    return Array.from(names, ([, alias, name]) => `${entryPoint}: ${alias ?? name}`);
  });
}

it.each(RELEASED)(
  'the programs in the docs of $version compile, and its names stay, except for the listed breaks',
  { timeout: LIMIT_MS },
  async ({ commit, version }) => {
    const scratch = mkdtempSync(join(tmpdir(), 'decoraft-programs-'));
    onTestFinished(() => rmSync(scratch, { recursive: true }));
    const problems = await compileDocumentedPrograms(commit, scratch);
    // Another test compares this list with the packages.
    const exported = new Set(listExports(readFileSync(join(ROOT, PUBLIC_API), 'utf8')));
    for (const name of listExports(git('show', `${commit}:${PUBLIC_API}`).toString()))
      if (!exported.has(name)) problems.set(name, 'is no longer exported there');

    const listed = BREAKS.flatMap(({ subjects, versions }) => (versions.includes(version) ? subjects : []));
    const unlisted = [...problems].filter(([subject]) => !listed.includes(subject));
    expect(unlisted, 'undo the change, or add it to the changelog and to breaks.ts').toEqual([]);
    const unbroken = listed.filter((subject) => !problems.has(subject));
    expect(unbroken, 'these still work; remove them from breaks.ts').toEqual([]);
  },
);

it('each listed break has its line in the changelog', () => {
  const changelog = readFileSync(join(ROOT, 'CHANGELOG.md'), 'utf8');
  expect(BREAKS.filter((each) => each.changelog === '' || !changelog.includes(each.changelog))).toEqual([]);
});
