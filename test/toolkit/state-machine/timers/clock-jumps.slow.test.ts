import { afterEach, describe, expect, it } from 'vitest';
import { LeasesClient } from './generated/leases.client.js';
import { Leases } from './generated/operations.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

const IDS = ['a', 'b', 'c'];
const HOUR_MS = 3_600_000;
const TTL_MS = 20_000;

let cluster: VirtualCluster;
afterEach(() => cluster.close());

async function leadBy(id: string): Promise<void> {
  while ((await cluster.leader()) !== id) {
    await cluster.during(cluster.node(await cluster.leader()).transferLeadership(id));
    await cluster.pass(100);
  }
}

async function restart(...ids: string[]): Promise<void> {
  for (const id of ids) await cluster.closeNode(id);
  await cluster.pass(1_000);
  for (const id of ids) await cluster.startNode(id);
  await cluster.pass(2_000);
}

describe.each([HOUR_MS, -HOUR_MS])('a wall clock that jumps by %d ms', (byMs) => {
  it.each([
    { story: 'on the leader', jumps: ['a'], restarts: [], leader: 'a' },
    { story: 'on the next leader', jumps: ['b'], restarts: [], leader: 'b' },
    { story: 'on a node that restarts and leads', jumps: ['a'], restarts: [['a']], leader: 'a' },
    { story: 'on a node that leads after all were down', jumps: ['b'], restarts: [IDS], leader: 'b' },
    {
      story: 'on all nodes, which restart in turn',
      jumps: IDS,
      restarts: [['a'], ['b'], ['c']],
      leader: 'c',
    },
  ])('is reported, and a lease expires on time: $story', async ({ jumps, leader, restarts }) => {
    const jumped = new Set<string>();
    const lines: string[] = [];
    cluster = await VirtualCluster.start(
      {},
      {
        machines: () => ({ leases: new Leases() }),
        clock: (id, clock) => ({
          now: () => clock.now() + (jumped.has(id) ? byMs : 0),
          monotonicMs: () => clock.monotonicMs(),
          after: (delayMs, callback) => clock.after(delayMs, callback),
        }),
        logger: { log: (level, message) => void lines.push(`${level} ${message}`) },
      },
    );
    await leadBy('a');
    const leases = new LeasesClient(await cluster.connect(), 'leases');
    const startMs = cluster.clock.now();
    await cluster.during(leases.acquire('printer', 'Ada', TTL_MS));
    const acquiredMs = cluster.clock.now();
    const reported: unknown[] = [];
    for (const id of IDS) cluster.node(id).on('clockJumped', (jump) => reported.push([id, jump.byMs]));
    for (const id of jumps) jumped.add(id);
    await cluster.pass(1_000);
    expect(new Set(reported)).toEqual(new Set(jumps.map((id) => [id, byMs])));
    expect(lines.filter((line) => line.startsWith(`warn the wall clock jumped by ${byMs}`))).toHaveLength(
      jumps.length,
    );

    for (const ids of restarts) await restart(...ids);
    await leadBy(leader);
    const machine = cluster.node(leader).machines.get('leases') as Leases;
    expect(machine.holderOf('printer')).toBe('Ada');
    await cluster.until('the lease has expired', () => machine.holderOf('printer') === undefined);
    expect(cluster.clock.now()).toBeGreaterThanOrEqual(startMs + TTL_MS);
    expect(cluster.clock.now()).toBeLessThan(acquiredMs + TTL_MS + 500);
  });
});
