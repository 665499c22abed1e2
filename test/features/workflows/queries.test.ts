import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { expect, it, onTestFinished } from 'vitest';
import { findKeys, SplitCluster } from '../split/support.js';
import { OwnTally, Survey, Tally } from './generated/operations.js';
import { SurveyClient } from './generated/survey.client.js';

const createReceivers = () => ({ total: new Tally(), tallies: entities(OwnTally) });

async function survey(how: string, machine: string, key?: string) {
  const principal = { id: 'ann', roles: [] };
  const test = testMachine(entities(Survey), { name: 'surveys', receivers: createReceivers(), principal });
  test.get('1').start(how, machine, key);
  await test.$advanceAsync();
  return test.get('1').status();
}

it('an internal query runs as the starter, and sees the earlier steps', async () => {
  expect(await survey('adds', 'total')).toMatchObject({ result: '1 for ann' });
  expect(await survey('adds', 'tallies', 'bob')).toMatchObject({ result: '1 for ann' });
});

it('without asSystem, the receiver must admit the starter', async () => {
  expect(await survey('guarded', 'tallies', 'ann')).toMatchObject({ result: '0 for ann' });
  expect(await survey('guarded', 'tallies', 'bob')).toMatchObject({
    state: 'failed',
    error: { message: expect.stringContaining('only its owner') },
  });
});

it('the step throws a deliberate error', async () => {
  expect(await survey('rejects', 'total')).toMatchObject({
    state: 'failed',
    error: { data: { code: 'closed' } },
  });
});

it.each([
  ['has thrown a TypeError', 'bug', 'total', undefined],
  ['stack', 'recursion', 'total', undefined],
  ['above the limit', 'large', 'total', undefined],
  ['the result', 'function', 'total', undefined],
  ['an argument', 'NaN', 'total', undefined],
  ['admits no users', 'guarded', 'total', undefined],
  ['no machine typo', '', 'typo', undefined],
  ['no @qry read', '', 'surveys', '2'],
  ['pass a key', '', 'tallies', undefined],
  ['omit the key', '', 'total', 'ann'],
])('the run pauses with "%s"', async (reason, how, machine, key) => {
  const status = await survey(how, machine, key);
  expect(status).toMatchObject({ state: 'paused', reason: expect.stringContaining(reason) });
  expect(JSON.stringify(status)).not.toContain('secret');
});

it('a query reaches every part of a group, during a split and after it', async () => {
  const chat = () => ({ machines: { ...createReceivers(), surveys: entities(Survey) } });
  const cluster = await SplitCluster.create('abc', { groups: { chat } });
  onTestFinished(() => cluster.close());
  await cluster.split();
  const surveys = SurveyClient.entities((await cluster.connect()).group('chat'), 'surveys');
  const keysByPart = [0, 1, 2, 3].map((part) => findKeys(12, part, 4));
  const takeKey = (part: number): string => keysByPart[part]!.pop()!;
  const readAllFrom = (from: number) =>
    Promise.all(keysByPart.map((_, to) => surveys.get(takeKey(from)).run('adds', 'tallies', takeKey(to))));
  const ones = Array(4).fill(expect.stringMatching(/^1 for/));

  const [during] = await cluster.during(
    Promise.all([readAllFrom(1), cluster.assembled('a').splitGroup('chat')]),
  );
  expect([during, await cluster.during(readAllFrom(3))]).toEqual([ones, ones]);
  expect(await cluster.during(surveys.get(takeKey(3)).run('adds', 'total'))).toMatch(/^1 for/);

  const buggy = surveys.get(takeKey(3));
  await cluster.during(buggy.start('bug', 'total'));
  await cluster.pass(1_000);
  expect(await cluster.during(buggy.status())).toMatchObject({
    reason: expect.stringContaining('TypeError'),
  });
});
