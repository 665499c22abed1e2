/** Two releases of a class that uses lodash. */
import { callGuard, UNLIMITED_DEPTH } from 'decoraft/internal/base';
import { type Release, toSourceStack } from 'decoraft/internal/state-machine';
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Project } from './project.js';

const FILE = 'till.machine.ts';

const TILL = `import { cmd, StateMachine } from 'decoraft';
import _ from 'lodash';
export class Till extends StateMachine {
  @cmd sell(prices: number[]): number { return _.sum(prices); }
  getLibrary(): unknown { return _; }
  trace(): unknown { return _.times(1, () => new Error('here').stack)[0]; }
}`;

interface Till {
  sell(prices: readonly number[]): number;
  getLibrary(): { uniqueId(): string; runInContext(): unknown; flattenDeep(list: unknown): unknown };
  trace(): string;
}

let project: Project;
let first: Till;
let second: Till;

const read = (file: string): string => readFileSync(project.path(file), 'utf8');

const list = (folder: string): readonly string[] =>
  readdirSync(project.path(`releases/${folder}`))
    .filter((name) => name.endsWith('.ts'))
    .map((name) => `releases/${folder}/${name}`);

function run(command: string, ...args: readonly string[]) {
  return spawnSync(command, args, { cwd: project.root, encoding: 'utf8' });
}

beforeAll(async () => {
  project = new Project({ [FILE]: TILL });
  await project.decoraft('release');
  // Lodash has a `round` too, which the bundler now renames.
  project.replace(FILE, 'export class', 'const round = (sum: number) => Math.round(sum);\nexport class');
  project.replace(FILE, '_.sum(prices)', 'round(_.sum(prices))');
  await project.decoraft('release');
  const exports = list('till').map((file, at) => `export { default as release${at} } from './${file}';`);
  project.write({ 'all.ts': exports.join('\n') });
  const releases = (await import(await project.bundle('all.ts', 'all'))) as Record<string, Release>;
  [first, second] = Object.values(releases).map((release): unknown => new (release.load())()) as [Till, Till];
}, 300_000);

afterAll(() => project.remove());

it('stores the package once, and runs the code of each release', () => {
  expect(list('_modules')).toHaveLength(1);
  for (const file of list('till')) expect(read(file).split('\n').length).toBeLessThan(250);
  expect([first.sell([1.25, 2]), second.sell([1.25, 2])]).toEqual([3.25, 3]);
  const [before, after] = [first, second].map((till) =>
    String(Reflect.get(till.getLibrary(), 'runInContext')),
  );
  expect(after).toContain('round2');
  expect(after!.replaceAll('round2', 'round')).toBe(before);
});

it('shares no variable of the package', () => {
  expect([first, first, second].map((till) => till.getLibrary().uniqueId())).toEqual(['1', '2', '1']);
});

it('keeps the source lines of the class and of the package', () => {
  const stack = toSourceStack(second.trace());
  expect(stack).toContain('Till.trace (till.machine.ts:7) [release 2]');
  const [, file, line] = /times \((.*lodash\.js):(\d+)\) \[release 2\]/.exec(stack)!;
  expect(read(file!).split('\n')[Number(line) - 1]).toContain('baseTimes(length, iteratee)');
  expect(toSourceStack(first.trace())).toContain('Till.trace (till.machine.ts:6) [release 1]');
});

it('keeps the guards in the package', () => {
  onTestFinished(() => void Object.assign(callGuard, { maxDepth: UNLIMITED_DEPTH, fault: undefined }));
  const nested: unknown = JSON.parse('['.repeat(100) + ']'.repeat(100));
  expect(second.getLibrary().flattenDeep(nested)).toEqual([]);
  callGuard.maxDepth = 50;
  expect(() => second.getLibrary().flattenDeep(nested)).toThrow(RangeError);
});

it('marks all files for reviews, formatters and linters', () => {
  const files = [...list('till'), ...list('_modules')];
  run('git', 'init');
  expect(run('git', 'check-attr', 'linguist-generated', ...files).stdout.match(/: set/g)).toHaveLength(3);
  expect(run('node_modules/.bin/oxfmt', '--check', ...files)).toMatchObject({ status: 0 });
  expect(run('node_modules/.bin/oxlint', '--deny', 'style', ...files)).toMatchObject({ status: 0 });
});

it(
  'shares a JSON file, and the table of exports that the bundler adds to a module',
  { tags: 'long' },
  async () => {
    const numbers = Array.from({ length: 300 }, (_, at) => at);
    const other = new Project({
      'rates.json': JSON.stringify(numbers, undefined, 2),
      'fees.js': numbers.map((at) => `export const fee${at} = ${at};`).join('\n'),
      [FILE]: `import { cmd, StateMachine } from 'decoraft';
      import * as fees from './fees.js';
      import rates from './rates.json' with { type: 'json' };
      export class Till extends StateMachine { @cmd list(): string { return JSON.stringify([fees, rates]); } }`,
    });
    onTestFinished(() => other.remove());
    const [file] = /releases\S+\.ts/.exec(await other.decoraft('release'))!;
    expect(readFileSync(other.path(file), 'utf8').split('\n').length).toBeLessThan(250);
  },
);
