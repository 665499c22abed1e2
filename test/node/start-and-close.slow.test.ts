import { VirtualClock } from 'decoraft/internal/base';
import { memoryNetwork } from 'decoraft/internal/rpc';
import { memoryStorage, RaftService, RpcServer } from 'decoraft/parts';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { CounterClient } from '../../examples/counter/src/generated/counter.client.js';
import { createRandom } from '../support/seeds.js';
import { VirtualCluster } from '../support/virtual-cluster.js';

it('a single node leads before any time has passed: when new, from its log and from a snapshot', async () => {
  const [clock, network, storage] = [new VirtualClock(1_000), memoryNetwork(), memoryStorage()];
  for (const life of [1, 2, 3]) {
    const server = new RpcServer({ address: 'a:1', listener: network, clock });
    const raft = new RaftService({
      server,
      storage,
      id: 'a',
      clock,
      random: createRandom(),
      transport: network,
    });
    await server.listen();
    await raft.bootstrap({ a: 'a:1' });
    await expect.poll(() => raft.isLeader).toBe(true);
    if (life === 2) await raft.takeSnapshot();
    await raft.close();
    await server.close({ drainMs: 0 });
  }
});

describe('an orderly close', () => {
  let cluster: VirtualCluster;
  afterEach(() => cluster.close());

  /** Starts groups that node a leads, and sends commands to the main group. */
  async function start(commands: number, handMadeGroups: readonly string[] = []) {
    cluster = await VirtualCluster.start({}, { handMadeGroups });
    await cluster.leadBy('a');
    const counter = new CounterClient(await cluster.connect(), 'counter');
    await cluster.during(Promise.all(Array.from({ length: commands }, () => counter.add(1))));
    const raft = cluster.node('a');
    return { counter, raft, save: vi.spyOn(raft.log!, 'saveSnapshot') };
  }

  it('takes a snapshot, from which the node starts again', async () => {
    const { raft } = await start(1_000);
    const { appliedIndex } = raft;
    await cluster.closeNode('a');
    await cluster.startNode('a');
    expect(cluster.node('a').log?.snapshot()?.index).toBeGreaterThanOrEqual(appliedIndex);
    expect(cluster.machine('a').current()).toBe(1_000);
  });

  it('takes no snapshot if no call has run since the last one', async () => {
    const { raft, save } = await start(5);
    await cluster.during(raft.takeSnapshot());
    save.mockClear();
    await cluster.closeNode('a');
    expect(save).not.toHaveBeenCalled();
  });

  it('hands leadership over first, and ends even if the snapshot hangs', async () => {
    const { counter, raft, save } = await start(1_000);
    const began = Promise.withResolvers<boolean>();
    save.mockImplementation(() => {
      began.resolve(raft.isLeader);
      return Promise.withResolvers<never>().promise;
    });
    const closed = vi.fn<() => void>();
    const closing = raft.close().then(closed);
    expect(await cluster.during(began.promise)).toBe(false);
    expect(await cluster.during(counter.add(1))).toBe(1_001);
    expect(closed).not.toHaveBeenCalled();
    await cluster.during(closing);
  });

  it('waits with the snapshot until other groups have handed over, and ends if it fails', async () => {
    const { raft, save } = await start(1_000, ['other']);
    await cluster.leadBy('b', ['main']);
    const other = cluster.node('a', 'other');
    const wasLeading: boolean[] = [];
    save.mockImplementation(() => {
      wasLeading.push(other.isLeader);
      return Promise.reject(new Error('no space'));
    });
    await cluster.during(Promise.all([raft.close(), other.close()]));
    expect(wasLeading).toEqual([false]);
  });
});
