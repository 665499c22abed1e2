import { callFunction, openChannel } from 'decoraft/internal/rpc';
import { CALL_METADATA, IS_LEADER } from 'decoraft';
import { createFunctionService } from 'decoraft/server';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

const IDS = ['a', 'b', 'c'] as const;
type EventsByNode = Record<(typeof IDS)[number], unknown[]>;

let cluster: VirtualCluster;

beforeEach(async () => {
  cluster = await VirtualCluster.start();
});

afterEach(() => cluster.close());

async function moveLeader(): Promise<string> {
  await cluster.during(cluster.node(await cluster.leader()).transferLeadership());
  return cluster.leader();
}

describe('IS_LEADER', () => {
  it('is true only on the leader in listeners, and follows leader changes', async () => {
    const counter = new CounterClient(await cluster.connect(), 'counter');
    const notifications: EventsByNode = { a: [], b: [], c: [] };
    for (const id of IDS) {
      cluster
        .node(id)
        .observe(cluster.machine(id), 'onChanged', [], () => notifications[id].push(IS_LEADER.get()));
    }
    const leaders: string[] = [];
    for (const leaderOf of [() => cluster.leader(), moveLeader]) {
      leaders.push(await leaderOf());
      await cluster.during(counter.add(1));
      await cluster.until('all listeners are notified', () =>
        IDS.every((id) => notifications[id].length === leaders.length),
      );
    }
    for (const id of IDS)
      expect([id, notifications[id]]).toEqual([id, leaders.map((leader) => leader === id)]);
    expect(IS_LEADER.get()).toBe(false);
  });

  it('is true only on the leader in service handlers, also after an await', async () => {
    const look = (): readonly unknown[] => [IS_LEADER.get(), CALL_METADATA.get()['tenant']];
    const handlers = { look: async () => [look(), await Promise.resolve().then(look)] };
    for (const id of IDS) cluster.assembled(id).server.register('who', createFunctionService(handlers));
    for (const leaderOf of [() => cluster.leader(), moveLeader]) {
      const leader = await leaderOf();
      for (const id of IDS) {
        const channel = await openChannel(cluster.address(id), { transport: cluster.network });
        const answer = await callFunction(channel, 'who', 'look', [], { metadata: { tenant: id } });
        expect([id, answer]).toEqual([id, [leader === id, leader === id].map((leads) => [leads, id])]);
        channel.close();
      }
    }
  });

  it("gives listeners the context in which they subscribed, not that of the command's sender", async () => {
    const counter = new CounterClient(await cluster.connect({ metadata: { tenant: 'client' } }), 'counter');
    const leader = await cluster.leader();
    const notifications: unknown[] = [];
    CALL_METADATA.run({ tenant: 'listener' }, () =>
      cluster
        .node(leader)
        .observe(cluster.machine(leader), 'onChanged', [], () =>
          notifications.push(CALL_METADATA.get()['tenant']),
        ),
    );
    await cluster.during(CALL_METADATA.run({ tenant: 'caller' }, () => counter.add(1)));
    await cluster.until('the listener is notified', () => notifications.length > 0);
    expect(notifications).toEqual(['listener']);
  });
});
