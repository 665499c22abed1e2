/** How users with the default quotas share one node. */
import { cmd, qry, StateMachine } from 'decoraft';
import { operationId } from 'decoraft/internal/protocol';
import { createFunctionService } from 'decoraft/internal/rpc';
import { defineOperations } from 'decoraft/internal/state-machine';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { call } from '../../../rigs/swarm/feature.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

/** The time of all calls so far. The clock of the node is ahead by this time. */
let workedMs = 0;

function work(durationMs: number): void {
  workedMs += durationMs;
}

class Desk extends StateMachine {
  private viewMs = 0;

  @cmd write(durationMs: number): void {
    work(durationMs);
  }

  @cmd setViewMs(durationMs: number): void {
    this.viewMs = durationMs;
  }

  @qry read(durationMs: number): void {
    work(durationMs);
  }

  @qry view(id: number): number {
    work(this.viewMs);
    return id;
  }
}

defineOperations(
  Desk,
  `
machine Desk
cmd write(durationMs: number): void
cmd setViewMs(durationMs: number): void
qry read(durationMs: number): void
qry view(id: number): number
`,
);

describe.each(['query', 'service', 'serviceOfBackend'] as const)('by %s', (way) => {
  it.each([1, 2])('%i users may take all the time of an idle node', async (length) => {
    const { cluster, countWaiting, keepCalling, signInMany } = await start();
    for (const user of await signInMany(length)) keepCalling(() => user[way](200));
    await cluster.until('they have worked for 10 s, or wait', () => workedMs > 10_000 || countWaiting() > 0);
    expect(countWaiting()).toBe(0);
  });

  it('a user whose slow calls delay a light one is slowed down', async () => {
    const { keepCalling, measureWaits, signIn } = await start();
    const eve = await signIn('eve');
    const ada = await signIn('ada');
    for (let left = 8; left > 0; left--) keepCalling(() => eve[way](200));
    await measureWaits(10, () => ada[way](0));
    const waitsMs = await measureWaits(20, () => ada[way](0));
    expect(waitsMs.filter((waitMs) => waitMs > 0).length).toBeLessThan(4);
  });
});

it.each(['query', 'service', 'serviceOfBackend', 'command'] as const)(
  'a light %s passes those of twenty heavy users',
  async (way) => {
    const { cluster, keepCalling, measureWaits, signIn, signInMany } = await start();
    const ada = await signIn('ada');
    for (const user of await signInMany(20)) keepCalling(() => user[way](200));
    await cluster.until('all have had a turn', () => workedMs > 8_000);
    // A round of the twenty takes 4 s. Entries of the log run between the steps of a command.
    expect(Math.max(...(await measureWaits(10, () => ada[way](0))))).toBeLessThanOrEqual(
      way === 'command' ? 1_200 : 600,
    );
  },
);

it('the sessions of a user have one share of the log', async () => {
  const { cluster, keepCalling, measureWaits, signIn } = await start();
  const ada = await signIn('ada');
  await cluster.during(ada.command(400));
  const tabs = await Promise.all(Array.from({ length: 20 }, () => signIn('eve', 'query')));
  for (const tab of tabs) keepCalling(() => tab.command(200));
  expect(Math.max(...(await measureWaits(5, () => ada.command(0))))).toBeLessThanOrEqual(800);
});

it('no user of a crowd waits for a quota after the crowd has kept the node busy', async () => {
  const { cluster, countWaiting, signInMany } = await start();
  const users = await signInMany(50);
  for (let round = 0; round < 10; round++)
    await cluster.during(Promise.all(users.flatMap((user) => [user.query(20), user.command(2)])));
  expect(countWaiting()).toBe(0);
});

it('expensive live queries delay neither other users, nor the commands of their viewer', async () => {
  const { cluster, countWaiting, measureWaits, signIn } = await start();
  const eve = await signIn('eve');
  const ada = await signIn('ada');
  await cluster.during(Promise.all(Array.from({ length: 2_000 }, (_, id) => eve.watch(id))));
  await cluster.during(ada.desk.run('setViewMs', 200));
  await measureWaits(10, () => ada.command(0));
  expect(workedMs).toBeGreaterThan(0);
  expect(countWaiting()).toBe(0);
  const waitsMs = await measureWaits(20, () => Promise.all([ada.command(0), eve.command(0)]));
  expect(waitsMs.filter((waitMs) => waitMs > 0).length).toBeLessThan(4);
});

it('a slow live result reaches all its viewers before a change can outdate it', async () => {
  const { cluster, signInMany } = await start();
  const users = await signInMany(5);
  await cluster.during(Promise.all(users.map((user) => user.watch(0))));
  const outdate = (): void => cluster.node('a').replica.live.invalidateAll();
  let runCount = 0;
  const view = vi.spyOn(Desk.prototype, 'view').mockImplementation(() => {
    work(8);
    // Stands for a command between two slices, which take no time in this cluster.
    if (++runCount < 3) void Promise.resolve().then(outdate);
    return runCount;
  });
  onTestFinished(() => view.mockRestore());
  outdate();
  await cluster.until('all have the last result', () => users.every(({ values }) => values.has(3)));
  expect(users.map(({ values }) => [...values])).toEqual(users.map(() => [0, 1, 2, 3]));
});

async function start() {
  workedMs = 0;
  let hasEnded = false;
  const cluster = new VirtualCluster(
    {},
    {
      machines: () => ({ desk: new Desk() }),
      clock: (_id, clock) => ({
        now: () => clock.now(),
        monotonicMs: () => clock.monotonicMs() + workedMs,
        after: (delayMs, callback) => clock.after(delayMs, callback),
      }),
    },
  );
  onTestFinished(() => {
    hasEnded = true;
    return cluster.close();
  });
  await cluster.startNode('a', {
    peers: { a: cluster.address('a') },
    services: { tools: createFunctionService({ work }) },
    defaultRoles: ['*'],
    auth: ({ token = '' }) => ({ id: token, roles: token === 'web' ? ['decoraft:backend'] : [] }),
  });
  const connect = (token: string) =>
    cluster.connect({ token, sessionTimeoutMs: 600_000 }, [cluster.address('a')]);
  const backend = await connect('web');
  const ids = new Set<string>();

  const signIn = async (id: string, firstCall: 'command' | 'query' = 'command') => {
    const client = await connect(id);
    const desk = call(client, 'desk').with({ timeoutMs: 600_000 });
    const values = new Set<unknown>();
    const user = {
      desk,
      values,
      command: (durationMs: number) => desk.run('write', durationMs),
      query: (durationMs: number) => desk.read('read', durationMs),
      service: (durationMs: number) => client.service('tools').call('work', [durationMs]),
      serviceOfBackend: (durationMs: number) =>
        backend.service('tools').call('work', [durationMs], { actAs: { id } }),
      watch(view: number) {
        const live = client.live({
          machine: 'desk',
          operation: operationId('view'),
          name: 'view',
          args: [view],
        });
        return new Promise<unknown>((resolve) => live.subscribe(({ value }) => resolve(values.add(value))));
      },
    };
    ids.add(id);
    await cluster.during(user[firstCall](0));
    return user;
  };
  const signInMany = (length: number) => Promise.all(Array.from({ length }, (_, at) => signIn(`user ${at}`)));
  const keepCalling = (send: () => Promise<unknown>): void => {
    const repeat = (): void => keepCalling(send);
    if (!hasEnded) send().then(repeat, repeat);
  };
  /** Sends one call after another. Returns the time for which the node has worked during each. */
  const measureWaits = (length: number, send: () => Promise<unknown>): Promise<number[]> => {
    const measure = async (): Promise<number[]> => {
      const waitsMs: number[] = [];
      while (waitsMs.length < length) {
        const beforeMs = workedMs;
        await send();
        waitsMs.push(workedMs - beforeMs);
      }
      return waitsMs;
    };
    return cluster.during(measure());
  };
  const countWaiting = (): number =>
    [...ids].filter((id) => cluster.assembled('a').server.getAccount({ id, roles: [] })!.getDelayMs() > 0)
      .length;
  return { cluster, countWaiting, keepCalling, measureWaits, signIn, signInMany };
}
