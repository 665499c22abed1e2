/** Plain servers in the simulator. */
import { type Cluster, connect, DecoraftError } from 'decoraft/client';
import { Member, Observer } from 'decoraft/membership';
import { startNode } from 'decoraft/server';
import { FAULT_KINDS, simulate, type SimulationOptions } from 'decoraft/testing';
import { Server, Socket } from 'node:net';
import { expect, it, vi } from 'vitest';
import { createAppClient } from './generated/client.js';
import { Replica, Rooms } from './generated/operations.js';

const IDS = ['left', 'right'];
const BASE = { machines: {}, membership: true, nodes: 1, durationMs: 10_000, thinkMs: 40 };

/** The leader of a group is the primary. It must copy a write to the other server before it acknowledges it. */
function describeStore(acknowledgesEarly: boolean): SimulationOptions {
  const disks = new Map(IDS.map((id) => [id, new Map<string, string>()]));
  const observers = new Map<string, Observer>();
  const acknowledged: string[] = [];
  const serve = async (cluster: Cluster, id: string) => {
    const backup = createAppClient(cluster.node(`${IDS.find((other) => other !== id)}:1`), {
      timeoutMs: 500,
    }).replica;
    const replica = new Replica();
    replica.disk = disks.get(id)!;
    replica.replicate = async (key, value) => {
      const copying = backup.copy(key, value);
      if (acknowledgesEarly) copying.catch(() => undefined);
      else await copying;
    };
    const { address } = await startNode({ machines: false, services: { replica }, listen: `${id}:1` });
    await Member.join(cluster, { id, address, groups: ['store'], timeoutMs: 1_000 });
  };
  return {
    ...BASE,
    async workload({ client, name, random, record, round, spawn }) {
      if (round === 0) spawn((cluster) => serve(cluster, IDS[Number(name === 'client-2')]!));
      observers.set(name, observers.get(name) ?? (await Observer.open(client)));
      const primary = observers.get(name)!.groupLeader('store');
      if (!primary) return;
      const { replica } = createAppClient(client.node(primary.address), { timeoutMs: 1_000 });
      const key = `${name}/${round}`;
      if (await record({ put: key }, () => replica.put(key, 'x').then(() => true))) acknowledged.push(key);
      for (const written of acknowledged.filter(() => random() < 5 / acknowledged.length)) {
        const read = await record({ get: written }, () => replica.get(written));
        if (read && read.value === undefined) throw new Error(`the primary has lost ${written}`);
      }
    },
  };
}

it('a primary that acknowledges before its backup loses a write within 20 seeds', async () => {
  const search = async () => {
    for (let seed = 1; seed <= 20; seed++) await simulate({ ...describeStore(true), seed });
  };
  await expect(search()).rejects.toThrow('the primary has lost');
});

it('a primary that waits for its backup loses none, opens no port, and repeats its runs', async () => {
  using listen = vi.spyOn(Server.prototype, 'listen');
  const reports = [];
  for (let seed = 1; seed <= 20; seed++) reports.push(await simulate({ ...describeStore(false), seed }));
  expect(reports.reduce((sum, { operations }) => sum + operations.returned, 0)).toBeGreaterThan(10_000);
  expect((await simulate({ ...describeStore(false), seed: 1 })).traceHash).toBe(reports[0]!.traceHash);
  expect(listen).not.toHaveBeenCalled();
});

it.each([
  { kind: 'kill', restarts: true },
  { kind: 'power-cut', restarts: true },
  { kind: 'pause', restarts: false },
  { kind: 'isolation', restarts: false },
  { kind: 'silent-host', restarts: false },
] as const)('the fault $kind reaches a server, and its subscriber recovers', async ({ kind, restarts }) => {
  const faults = Object.fromEntries(FAULT_KINDS.map((each) => [each, Number(each === kind)]));
  let startCount = 0;
  let lastSeen = 0;
  const report = await simulate({
    ...BASE,
    durationMs: 30_000,
    clients: 1,
    faults,
    principals: [{ id: 'ada', roles: [] }],
    async workload({ client, record, round, sleep, spawn }) {
      const { rooms } = createAppClient(client.node('rooms:1'), { timeoutMs: 300 });
      if (round === 0) {
        spawn(async () => {
          startCount += 1;
          await startNode({
            machines: false,
            services: { rooms: new Rooms() },
            listen: 'rooms:1',
            secret: 'unused',
          });
        });
        while (
          !(await record('subscribe', async () =>
            (await rooms.onMoved('a', ({ x }) => (lastSeen = x))).onGap(() => 0),
          ))
        )
          await sleep(100);
      }
      expect([undefined, 'ada']).toContain(await record('move', () => rooms.move('a', round)));
    },
    async lastRound({ client, sleep }) {
      await sleep(25_000);
      await createAppClient(client.node('rooms:1')).rooms.move('a', -1);
      await sleep(100);
    },
  });
  expect(report.operations.failed + report.operations.unknown).toBeGreaterThan(2);
  expect([startCount > 1, lastSeen]).toEqual([restarts, -1]);
});

it('a server starts again if a fault has failed its start before it listens', async () => {
  let startCount = 0;
  const report = await simulate({
    ...BASE,
    clients: 1,
    faults: 'none',
    async workload({ client, record, round, spawn }) {
      if (round === 0)
        spawn(async () => {
          if (++startCount === 1) throw new DecoraftError('Unavailable', 'no leader found');
          await startNode({ machines: false, services: { replica: new Replica() }, listen: 'late:1' });
        });
      await record('get', () => createAppClient(client.node('late:1')).replica.get('key'));
    },
  });
  expect(startCount).toBe(2);
  expect(report.operations.returned).toBeGreaterThan(0);
});

it.each(['a workload', 'a spawned process'])(
  'connect in %s is refused, and opens no socket',
  async (place) => {
    using dial = vi.spyOn(Socket.prototype, 'connect');
    const open = async () => void (await connect(['127.0.0.1:28200']));
    const workload: SimulationOptions['workload'] = async ({ spawn }) =>
      place === 'a workload' ? open() : void spawn(open);
    await expect(simulate({ ...BASE, faults: 'none', workload })).rejects.toThrow(
      'cannot open a real socket to 127.0.0.1:28200; use the connection',
    );
    expect(dial).not.toHaveBeenCalled();
  },
);

it('a simulation refuses the servers that it cannot run', async () => {
  const runWith = (workload: SimulationOptions['workload']) =>
    simulate({ ...BASE, faults: 'none', workload });
  await expect(runWith(async () => void (await startNode({ machines: false })))).rejects.toThrow(
    'start it with `spawn`',
  );
  await expect(runWith(async ({ spawn }) => void spawn(() => startNode({ machines: {} })))).rejects.toThrow(
    'pass machines: false',
  );
  await expect(
    runWith(async ({ spawn }) => void spawn(() => startNode({ machines: false, listen: 'a:1' }))),
  ).rejects.toThrow('another simulated server listens on a:1');
});
