import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { globSync } from 'tinyglobby';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { runCommand } from './command.js';
import { LIMIT_MS } from './project.js';
import { extract, getRecording, hashFolder, RELEASED, ROOT } from './released.js';

const RULE = 'Users have this data. Restore it from git, and change the code that reads it.';
/** The calls of each version's clients that no longer work, by package. The changelog has the step for each. */
const CLIENT_BREAKS: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  // The only client of the console's service is its own page.
  '1.0.0-rc.5': { decoraft: ['ConsoleService.overview'] },
};
const SEMANTICS = 'test/semantics/recordings';
const RECORDED = /^(?:rules-)?\d+$/;

it('each recording belongs to a released version, and the first of these is 1.0.0-rc.5', () => {
  expect(readdirSync(getRecording('')).toSorted()).toEqual(RELEASED.map(({ version }) => version).toSorted());
  expect(RELEASED[0]?.commit).toMatch(/^9bef08bc7/);
});

describe.each(RELEASED)('since $version', { timeout: LIMIT_MS }, ({ checksum, commit, version }) => {
  /** A folder with the files of the commit. */
  let past: string;

  beforeAll(() => {
    past = mkdtempSync(join(tmpdir(), 'decoraft-released-'));
    extract(commit, past, 'packages', SEMANTICS);
  });

  afterAll(() => rmSync(past, { recursive: true }));

  it('its recording has not changed', () => {
    expect(hashFolder(getRecording(version)), RULE).toBe(checksum);
  });

  it('the recordings of its semantics have not changed', () => {
    for (const name of readdirSync(join(past, SEMANTICS)).filter((each) => RECORDED.test(each)))
      expect(hashFolder(join(ROOT, SEMANTICS, name)), RULE).toBe(hashFolder(join(past, SEMANTICS, name)));
  });

  it('no release of our own machines has changed or disappeared', () => {
    const today = readReleases(ROOT);
    const released = [...readReleases(past)];
    expect(released).not.toEqual([]);
    const lost = released.flatMap(([name, text]) => (today.get(name) === text ? [] : name));
    expect(lost, RULE).toEqual([]);
  });

  it('our own machines have only changed in ways that are safe for its logs and clients', async () => {
    const locks = globSync('packages/*/decoraft.lock.json', { cwd: past });
    expect(locks).not.toEqual([]);
    for (const lock of locks) {
      const options = [
        '--against',
        join(past, lock),
        '--allow',
        'clients,drops',
        'src/**/*.{machine,service}.ts',
      ];
      const { exitCode, output } = await runCommand(join(ROOT, dirname(lock)), 'check', ...options);
      expect(exitCode, output).toBe(0);
      const section = /^breaks clients.*\n((?:(?: .*)?\n)*)/m.exec(output)?.[1] ?? '';
      const broken = section.match(/(?<=^ {2})\S+/gm) ?? [];
      expect(broken, output).toEqual(CLIENT_BREAKS[version]?.[basename(dirname(lock))] ?? []);
    }
  });
});

/** By the package and the name of the file, so that a folder of releases may move within its package. */
function readReleases(root: string): ReadonlyMap<string, string> {
  const paths = globSync('*/src/**/releases/**/*.release.ts', { cwd: join(root, 'packages') });
  const read = (path: string): string => readFileSync(join(root, 'packages', path), 'utf8');
  return new Map(paths.map((path) => [`${path.split('/')[0]}: ${basename(path)}`, read(path)]));
}
