/** A release keeps the rules that it was made with. */
import { RULES_VERSION } from 'decoraft/internal/protocol';
import type { Replica } from 'decoraft/internal/state-machine';
import { readFileSync } from 'node:fs';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { Project } from '../../project/project.js';
import { describeState, getRulesRecording, openReplica, type RulesRecording } from './recording.js';

/** A log under version 2, with the calls whose effects differ in version 3. */
const BEFORE_THIRD = '2-before-3';

/** A log under version 2, with the calls whose results and events version 3 trims. */
const UNTRIMMED = '2-untrimmed';

/** A log under version 3, with the calls whose errors version 4 trims. */
const WHOLE_ERRORS = '3-whole-errors';

const read = (rules: number | string) =>
  JSON.parse(readFileSync(getRulesRecording(rules), 'utf8')) as RulesRecording;

function open(rules: number | string): Project {
  const project = new Project(read(rules).files);
  onTestFinished(() => project.remove());
  return project;
}

function replay(replica: Replica, rules: number | string): void {
  for (const [at, { data, state }] of read(rules).entries.entries()) {
    replica.apply({ index: at + 1, term: 1, data: new Uint8Array(Buffer.from(data, 'base64')) });
    expect(
      describeState(replica),
      `the state after entry ${at + 1}; a change needs a new RULES_VERSION`,
    ).toBe(state);
  }
}

beforeEach(() => {
  const debug = vi.spyOn(console, 'debug').mockImplementation(() => undefined);
  return () => debug.mockRestore();
});

it.each([...Array.from({ length: RULES_VERSION }, (_, at) => at + 1), BEFORE_THIRD, UNTRIMMED, WHOLE_ERRORS])(
  'a log with version %s of the rules replays to its hashes, after the next release',
  async (rules) => {
    const project = open(rules);
    await project.decoraft('release');
    replay(await openReplica(project, 'next'), rules);
  },
);

it('the recordings differ where version 2 refuses a wrong result', () => {
  const isRefused = (result: unknown): boolean => typeof result === 'string' && result !== 'completed';
  const [first, second] = [read(1).results, read(2).results];
  const differing = Object.keys(first).filter((name) => isRefused(second[name]));
  expect(differing).toEqual([
    'counter',
    'counterBesidePool',
    'changedRow',
    'getter',
    'overlap',
    'missingFile',
    'counting',
  ]);
  expect(Object.values(first).filter(isRefused)).toEqual([]);
});

it('the recordings differ where version 3 has the built-ins of today', () => {
  const [before, third] = [read(BEFORE_THIRD).results, read(3).results];
  const differing = Object.keys(before).filter((name) => before[name] !== third[name]);
  expect(differing.map((name) => `${name}: ${String(before[name])} → ${typeof third[name]}`)).toEqual([
    'temporal: CommandRejected → number',
    'temporalClock: CommandRejected → number',
    'rawJsonInField: 1 → string',
    'rawJsonInRow: 1 → string',
    'timeOrderedId: CommandRejected → number',
  ]);
});

it('the recordings differ where version 3 removes an undeclared property', () => {
  const counts = ['nestedCommand', 'nestedQuery', 'indexValue', 'childResult'];
  const [before, third] = [read(UNTRIMMED).results, read(3).results];
  expect([before['result'], third['result']]).toEqual([{ name: 'Ada', hash: 'x' }, { name: 'Ada' }]);
  expect(counts.map((name) => [before[name], third[name]])).toEqual(counts.map(() => [2, 1]));
});

it('the recordings differ where version 4 removes an undeclared property from an error', () => {
  expect([read(WHOLE_ERRORS).results['childError'], read(4).results['childError']]).toEqual([2, 1]);
});

it('unchanged code that declares errors still matches its release under version 3', async () => {
  const project = open(WHOLE_ERRORS);
  await project.decoraft('generate');
  await project.decoraft('release --check');
  replay(await openReplica(project, 'unchanged'), WHOLE_ERRORS);
});

it('under version 4, another type of an error needs a release', async () => {
  const project = open(4);
  const path = 'src/member.machine.ts';
  project.write({ [path]: read(4).files[path]!.replace('readonly data: Profile', 'readonly data: unknown') });
  expect(await project.decoraft('release')).toMatch(/^Release 2: [^]*Member changes its declared errors/m);
});

it('only `decoraft release` takes the new rules for unchanged code, and says so', async () => {
  const project = open(1);
  await project.decoraft('generate');
  await project.decoraft('release --check');
  expect(await project.decoraft('release')).toMatch(
    /^Release 2: .*\n {2}All classes move to version \d of the rules/m,
  );
  await project.decoraft('generate --check');
  expect(await project.decoraft('release')).toContain('Release 2 is up to date');
});
