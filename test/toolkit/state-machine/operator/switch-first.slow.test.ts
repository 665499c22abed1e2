import { entities } from 'decoraft/server';
import { afterEach, expect, it } from 'vitest';
import { BoxClient } from '../messages/generated/box.client.js';
import type { Box } from '../messages/generated/operations.js';
import { MOVES, SplitCluster, STAYS } from '../../../features/split/support.js';
import { CorrectedBox, OldBox, setPaused } from './support.js';

let cluster: SplitCluster;

afterEach(() => cluster.close());

const toBuild = (type: typeof Box) => ({ machines: { boxes: entities(type) }, groups: {}, placement: {} });

async function start(ids: string, type: typeof Box): Promise<void> {
  for (const id of ids) await cluster.startNode(id, toBuild(type));
}

const connect = async () => BoxClient.entities(await cluster.connect({ sessionTimeoutMs: 600_000 }), 'boxes');

async function read(): Promise<string> {
  const boxes = await connect();
  const notes = await cluster.during(Promise.all([STAYS, MOVES].map((key) => boxes.get(key).read())));
  return notes.map((own) => own.toSorted().join()).join(' ');
}

/** Starts the old build, with a timer for each of two boxes. */
async function startWithTimers({ isSplit = false, delayMs = 3_000 } = {}): Promise<void> {
  cluster = new SplitCluster();
  await start('abc', OldBox);
  const boxes = await connect();
  if (isSplit) await cluster.split('boxes');
  await cluster.during(Promise.all([STAYS, MOVES].map((key) => boxes.get(key).noteLater(delayMs, 'timer'))));
}

async function stopUntilDue(): Promise<void> {
  await Promise.all(['a', 'b', 'c'].map((id) => cluster.stopNode(id)));
  await cluster.pass(4_000, 1_000);
}

it('overdue timers wait for nodes that start seconds apart, in all parts', async () => {
  await startWithTimers({ isSplit: true });
  await stopUntilDue();
  await start('ab', CorrectedBox);
  await cluster.pass(6_000, 50);
  await start('c', CorrectedBox);
  await cluster.pass(4_000, 50);
  expect(await read()).toBe('TIMER TIMER');
  expect(await cluster.findDiverged('main', 'main--2')).toEqual([]);
});

it('the commands of clients continue meanwhile, but their messages and ended sessions wait', async () => {
  await startWithTimers();
  await stopUntilDue();
  await start('ab', CorrectedBox);
  const client = await cluster.connect();
  await cluster.during(BoxClient.entities(client, 'boxes').get(STAYS).tell(MOVES, 'message'));
  await cluster.during(client.close());
  await start('c', CorrectedBox);
  await cluster.pass(3_000, 50);
  expect(await read()).toBe('ENDED,TIMER MESSAGE,TIMER');
});

it('a member that stays down delays them once, for 15 s, and the log does not grow meanwhile', async () => {
  await startWithTimers();
  await stopUntilDue();
  await start('ab', CorrectedBox);
  const leader = cluster.node(await cluster.leader());
  const { lastIndex } = leader;
  await cluster.pass(13_000, 50);
  expect([await read(), leader.lastIndex - lastIndex < 10]).toEqual([' ', true]);
  await cluster.pass(4_000, 50);
  expect(await read()).toBe('timer timer');
  await cluster.leadBy(leader.id === 'a' ? 'b' : 'a');
  await cluster.during((await connect()).get(STAYS).tell(STAYS, 'message'));
  expect(await read()).toBe('message,timer timer');
});

it('a rolling update delays nothing, even while the last old member is down', async () => {
  await startWithTimers({ delayMs: 1e9 });
  for (const id of 'ab') {
    await cluster.closeNode(id);
    await start(id, CorrectedBox);
    await cluster.pass(2_000, 50);
  }
  await cluster.leadBy('c');
  await cluster.closeNode('c');
  await cluster.during((await connect()).get(STAYS).tell(STAYS, 'message'));
  expect(await read()).toBe('message ');
});

it('work that is resumed right after a rolling update runs the corrected code, in all parts', async () => {
  await startWithTimers({ isSplit: true });
  await setPaused(cluster, 'main', true);
  for (const id of 'abc') {
    // The leaders have the new build, and have begun to query the last member only every 4 s.
    if (id === 'c') await cluster.leadBy('a');
    await cluster.closeNode(id);
    if (id === 'c') await cluster.pass(4_500, 50);
    await start(id, CorrectedBox);
    await cluster.pass(1_000, 50);
  }
  await setPaused(cluster, 'main', false);
  await cluster.pass(6_000, 50);
  expect(await read()).toBe('TIMER TIMER');
});
