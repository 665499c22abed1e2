import type { PageRecord } from 'decoraft/internal/dashboard';
import { Workflows } from 'decoraft/internal/features/workflows';
import { entities } from 'decoraft/server';
import { expect, it, vi } from 'vitest';
import { WorkflowDashboard } from '../../../packages/decoraft/dist/features/workflows/dashboard/workflow-dashboard.js';
import { collect } from '../../features/split/support.js';
import { Gateway, Hall, Script } from '../../features/workflows/generated/operations.js';
import { ScriptClient } from '../../features/workflows/generated/script.client.js';
import { Family } from './family.js';
import { startDashboards } from './support.js';

async function start(type = Script) {
  const gateway = new Gateway();
  const dashboards = await startDashboards(() => ({ scripts: entities(type), halls: entities(Hall) }));
  dashboards.world.assembled('a').server.register('gateway', gateway);
  return { ...dashboards, gateway, scripts: ScriptClient.entities(dashboards.cluster, 'scripts') };
}

const getFacts = ({ facts }: PageRecord) =>
  Object.fromEntries(facts.map(({ title, value }) => [title, value]));

it('lists runs by state, the newest first, and finds them by their ID', async () => {
  const { act, allRows, page, problems, scripts, world } = await start();
  expect(await problems()).toEqual([]);
  const ids = Array.from({ length: 60 }, (_, at) => `run-${at}`);
  for (const id of ids) {
    await world.during(scripts.get(id).start(['sleep', 1e9]));
    await world.pass(1);
  }
  await world.during(
    Promise.all([
      scripts.get('x1').start(['loop', 60]),
      scripts.get('x2').start(['throw', 'oh']),
      scripts.get('x3').note('early'),
    ]),
  );
  expect((await allRows('scripts')).map(({ id }) => id)).toEqual(ids.toReversed());
  await act('scripts', ['runs', 'run-7'], 'cancel');
  expect(await allRows('scripts', ['cancelled'])).toMatchObject([{ id: 'run-7' }]);
  expect(await allRows('scripts', ['completed'])).toMatchObject([{ id: 'x1', result: '[60]' }]);
  expect(await allRows('scripts', ['failed'])).toMatchObject([{ error: 'scripts.run: oh' }]);
  expect(await allRows('scripts', ['runs', 'x1'])).toHaveLength(60);
  expect((await page('scripts', [], { search: 'x' })).table?.rows).toMatchObject([
    { key: 'x1' },
    { key: 'x2' },
  ]);
  for (const path of [['toString'], ['runs', 'x3'], ['runs', 'x1', 'length'], ['failed', 'x2']])
    await expect(page('scripts', path)).rejects.toMatchObject({ code: 'NotFound' });
});

it('a stuck run is a problem until an operator retries or fails its step', async () => {
  const { act, allRows, gateway, page, problems, scripts, world } = await start();
  await world.during(
    scripts.get('1').start(
      ['sleep', 5_000],
      [
        'all',
        [
          ['receive', Infinity],
          ['charge', 'down'],
        ],
      ],
    ),
  );
  await world.pass(200_000);
  expect(await problems()).toEqual([
    expect.stringMatching(/^bad 1: Stuck at gateway.charge for 3 min: .*ECONNRESET/),
  ]);
  expect(await allRows('scripts', ['stuck'])).toMatchObject([{ id: '1', state: 'stuck' }]);
  const { timeline } = await page('scripts', ['runs', '1']);
  expect(timeline).toMatchObject([
    { title: '0. sleep', offsetMs: 0, tone: 'good' },
    { title: '1. note', offsetMs: timeline[0]!.durationMs },
    { title: '2. gateway.charge', offsetMs: timeline[0]!.durationMs, tone: 'bad' },
  ]);
  expect(getFacts(await page('scripts', ['runs', '1']))).toMatchObject({ Release: '1' });
  expect(getFacts(await page('scripts', ['runs', '1', '2']))).toMatchObject({
    'Failed attempts': gateway.attempts.length,
    'Idempotency key': gateway.attempts[0]!.key,
  });

  gateway.isRepaired = true;
  await act('scripts', ['runs', '1', '2'], 'retry');
  await world.pass(100);
  expect(await problems()).toEqual([]);
  await act('scripts', ['runs', '1', '1'], 'fail');
  expect(await allRows('scripts', ['runs', '1'])).toMatchObject([
    { state: 'completed' },
    { state: 'failed', error: expect.stringMatching(/^Indeterminate/) },
    { state: 'completed', result: '"1 from down"' },
  ]);
});

it('a paused run is a problem with its line of source, until an operator aborts it', async () => {
  const { act, allRows, metrics, page, problems, scripts, world } = await start(Family);
  await world.during(scripts.get('1').start(['crash']));
  await world.pass(5_000);
  expect(await problems()).toEqual(['bad 1: Paused on release 1: the workflow has thrown a TypeError']);
  expect((await metrics())['decoraft_workflow_paused_runs{group="main",machine="scripts"}']).toBe(1);
  const replays = vi.spyOn(world.node('a').replica.get(Workflows), 'diagnose');
  expect(getFacts(await page('scripts', ['runs', '1']))['Source']).toMatch(
    /^TypeError: .*'length'.*\nat .*readReceipt .*family.ts:\d+/,
  );
  await act('scripts', ['runs', '1'], 'abort');
  expect(replays).toHaveBeenCalledOnce();
  await world.pass(5_000);
  expect(await problems()).toEqual([]);
  expect(await allRows('scripts', ['runs', '1'])).toMatchObject([
    { title: '0. halls.reserve', args: '["A1"]', undo: 'has one' },
    { title: '1. halls.release', state: 'completed', undo: 'of step 0' },
  ]);
});

it('an operator enters a result, restarts from a step, and sends a signal', async () => {
  const { act, allRows, scripts, world } = await start();
  await world.during(scripts.get('1').start(['charge', 'down'], ['receive', 1e9]));
  await expect(act('scripts', ['runs', '1', '0'], 'complete')).rejects.toThrow('needs arguments');
  await act('scripts', ['runs', '1', '0'], 'complete', '{"id":7}');
  await act('scripts', ['runs', '1', '1'], 'restart');
  expect(await allRows('scripts', ['runs', '1'])).toMatchObject([
    { state: 'completed' },
    { state: 'discarded' },
    { state: 'pending', dueMs: expect.any(Number) },
  ]);
  await act('scripts', ['runs', '1'], 'signal-note', '42');
  expect(await world.during(scripts.get('1').result())).toEqual([{ id: 7 }, '42']);
});

it(
  'lists 1,000 children with their own states, and links them to their parent',
  { tags: 'long' },
  async () => {
    const { act, allRows, page, scripts, world } = await start(Family);
    await world.during(scripts.get('p').start(['loop', 1_000], ['sleep', 1e9]));
    await world.pass(5_000);
    await act('scripts', ['runs', 'p.999'], 'pause');
    const children = await allRows('scripts', ['runs', 'p', 'children']);
    expect(children.slice(998)).toMatchObject([{ state: 'running' }, { id: 'p.999', state: 'paused' }]);
    const { facts } = await page('scripts', ['runs', 'p.7']);
    expect(facts.find(({ title }) => title === 'Parent')?.link).toEqual({
      machine: 'scripts',
      path: ['runs', 'p'],
    });
  },
);

it('counts up to 1,000 stuck runs, and reads only those that it shows', { tags: 'long' }, async () => {
  const { scripts, world } = await start();
  await world.during(
    Promise.all(Array.from({ length: 1_001 }, (_, at) => scripts.get(`${at}`).start(['charge', 'silent']))),
  );
  const { replica } = world.node('a');
  const dashboard = new WorkflowDashboard(
    replica,
    [...replica.machines.registered()].find(({ name }) => name === 'scripts')!,
  );
  const reads = vi.spyOn(replica.get(Workflows), 'findJournal');
  expect(await collect(dashboard.survey({}, 1e15))).toHaveLength(1_000);
  const page = await dashboard.page(
    {},
    { path: ['stuck'], after: undefined, search: '', limit: 50, nowMs: 1e15 },
  );
  expect([page?.facts?.[0]?.value, reads.mock.calls.length]).toEqual(['1,000 or more', 20 + 50]);
});
