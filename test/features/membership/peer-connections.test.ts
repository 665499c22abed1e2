import { DecoraftError, sleep, type VirtualClock } from 'decoraft/internal/base';
import type { Connection, Dialer } from 'decoraft/internal/rpc';
import { memoryStorage, type Storage } from 'decoraft/parts';
import { afterEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

let cluster: VirtualCluster;

afterEach(() => cluster.close());

/** Starts a cluster and records the connections between its nodes, as `a → host-b:1`. */
async function startRecorded() {
  const open = new Set<string>();
  const lost: string[] = [];
  const dialer = (id: string, network: Dialer): Dialer => ({
    async dial(address, events, options) {
      const name = `${id} → ${address}`;
      const closed = (code: number, reason: string): void => {
        open.delete(name);
        lost.push(name);
        events.closed(code, reason);
      };
      const connection = await network.dial(
        address,
        { message: (message) => events.message(message), drained: () => events.drained(), closed },
        options,
      );
      open.add(name);
      return connection;
    },
  });
  cluster = await VirtualCluster.start({}, { dialer });
  await cluster.leader();
  return { open, lost };
}

/** Stores logs in memory, but delays durability like a disk. */
function slowStorage(_id: string, clock: VirtualClock): Storage {
  const storage = memoryStorage();
  return {
    async open(options) {
      const log = await storage.open(options);
      const append = log.append.bind(log);
      return Object.assign(log, {
        append: async (batch: Parameters<typeof append>[0]): Promise<void> => {
          await append(batch);
          await sleep(clock, 10);
        },
      });
    },
  };
}

async function restart(id: string): Promise<void> {
  await cluster.closeNode(id);
  await cluster.startNode(id);
}

/** Waits until all nodes have applied the same entries and follow the same leader. */
async function settle(ids: readonly string[]): Promise<string> {
  const leader = await cluster.leader();
  await cluster.until('all nodes have caught up', () =>
    ids.every((id) => {
      const { appliedIndex, leader: followed } = cluster.node(id);
      return followed === leader && appliedIndex === cluster.node(leader).lastIndex;
    }),
  );
  return leader;
}

/** Starts a cluster whose nodes can be isolated: no message then reaches or leaves the node. */
async function startSeverable() {
  const cut = new Set<string>();
  const from = (own: string, network: Dialer): Dialer => ({
    async dial(address, events, options) {
      if (cut.has(own) || cut.has(address)) throw new DecoraftError('Unavailable', `${address} is cut off`);
      return network.dial(address, events, options);
    },
  });
  cluster = await VirtualCluster.start({}, { dialer: (id, network) => from(`host-${id}:1`, network) });
  return {
    client: from('client', cluster.network),
    cutOff(id: string): void {
      cut.add(cluster.address(id));
      for (const each of ALL) cluster.network.sever(cluster.address(each));
    },
  };
}

/** Counts messages sent through a dialer. */
function counted(dialer: Dialer) {
  const count = { sent: 0 };
  const transport: Dialer = {
    async dial(address, events, options) {
      const connection = await dialer.dial(address, events, options);
      const send = connection.send.bind(connection);
      return Object.assign(connection, {
        send(message: Uint8Array): void {
          count.sent += 1;
          send(message);
        },
      });
    },
  };
  return { count, transport };
}

const ALL = ['a', 'b', 'c'];

describe('connections between members', () => {
  it('make a leadership transfer after a restart succeed in the first election', async () => {
    // The closing leader's vote is not durable in time, so the candidate needs the vote of the third node.
    cluster = await VirtualCluster.start({}, { getStorage: slowStorage });
    const elections: number[] = [];
    for (let round = 0; round < 6; round++) {
      const leader = await settle(ALL);
      for (const id of ALL) if (id !== leader) await restart(id);
      await settle(ALL);
      const { term } = cluster.node(leader);
      await cluster.closeNode(leader);
      elections.push(cluster.node(await cluster.leader()).term - term);
      await cluster.startNode(leader);
    }
    expect(elections).toEqual([1, 1, 1, 1, 1, 1]);
  });

  it('are open between all members, and reopened when lost', async () => {
    const { lost, open } = await startRecorded();
    const all = ALL.flatMap((from) => ALL.filter((to) => to !== from).map((to) => `${from} → host-${to}:1`));
    const allAreOpen = (): boolean => all.every((name) => open.has(name));
    await cluster.until('all members are connected', allAreOpen);
    for (const id of ALL) cluster.network.sever(cluster.address(id));
    await cluster.until('all connections are lost', () => all.every((name) => lost.includes(name)));
    await cluster.until('all members are connected again', allAreOpen);
    for (const id of ALL) await restart(id);
    await cluster.until('all members are connected after restarts', allAreOpen);
  });

  it('are replaced before the keep-alive ends them, if they are silent and there is no leader', async () => {
    const connections: Connection[] = [];
    const dialer = (_: string, network: Dialer): Dialer => ({
      async dial(...args) {
        const connection = await network.dial(...args);
        connections.push(connection);
        return connection;
      },
    });
    cluster = await VirtualCluster.start({}, { dialer });
    const { term } = cluster.node(await settle(ALL));
    for (const connection of connections) connection.send = () => undefined;
    const silencedMs = cluster.clock.now();
    await cluster.until('there is an election', () => cluster.node('a').term > term);
    await settle(ALL);
    expect(cluster.clock.now() - silencedMs).toBeLessThan(10_000);
  });

  it('are closed when a member is removed', async () => {
    const { open } = await startRecorded();
    const leader = await settle(ALL);
    const removed = ALL.find((id) => id !== leader) ?? '';
    await cluster.during(cluster.node(leader).remove(removed));
    await cluster.until('no member is connected to the removed node', () =>
      [...open].every((name) => !name.endsWith(cluster.address(removed))),
    );
  });
});

describe('a command sent during an election', () => {
  it('waits on a follower for the new leader instead of being sent repeatedly', async () => {
    const { client, cutOff } = await startSeverable();
    const leader = await settle(ALL);
    const { count, transport } = counted(client);
    const counter = new CounterClient(await cluster.connect({ transport, random: () => 0.99 }), 'counter');
    expect(await cluster.during(counter.add(1))).toBe(1);
    cutOff(leader);
    await cluster.pass(30);
    const before = count.sent;
    expect(await cluster.during(counter.with({ timeoutMs: 30_000 }).add(1))).toBe(2);
    // The command, and possibly a hello, or a retry of the command after an election without a winner.
    expect(count.sent - before).toBeLessThanOrEqual(4);
  });
});
