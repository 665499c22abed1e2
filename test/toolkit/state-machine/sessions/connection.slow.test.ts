import { getEventListeners } from 'node:events';
import {
  type Cluster,
  connect,
  type ConnectionStatus,
  type ConnectOptions,
  DecoraftError,
} from 'decoraft/client';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

let cluster: VirtualCluster;

beforeEach(async () => {
  cluster = await VirtualCluster.start();
});

afterEach(() => cluster.close());

const getErrorCode = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'answered',
    (error: unknown) => DecoraftError.from(error).code,
  );

const thrownBy = (work: Promise<unknown>): Promise<unknown> =>
  work.then(
    () => 'nothing',
    (error: unknown) => error,
  );

const turns = async (count: number): Promise<void> => {
  for (let turn = 0; turn < count; turn++) await new Promise((resolve) => setImmediate(resolve));
};

/** A client with a network that the test can disconnect. */
async function connectThroughSwitch(): Promise<{ client: Cluster; cut(isCut: boolean): void }> {
  let isCut = false;
  const { network } = cluster;
  const transport: NonNullable<ConnectOptions['transport']> = {
    dial: (address, events, options) =>
      isCut ? Promise.reject(new Error('cut off')) : network.dial(address, events, options),
  };
  const client = await cluster.connect({ transport });
  return {
    client,
    cut(now) {
      isCut = now;
      if (now) for (const id of ['a', 'b', 'c']) network.sever(cluster.address(id));
    },
  };
}

const stopAllBut = async (one: string): Promise<void> => {
  for (const id of ['a', 'b', 'c']) if (id !== one) await cluster.stopNode(id);
};

describe('the connection status', () => {
  it('reports that no node is reachable, and recovers without a call', async () => {
    const { client, cut } = await connectThroughSwitch();
    const notifications: string[] = [];
    client.on('statusChanged', ({ previous, reason, status }) =>
      notifications.push(`${previous} → ${status}${reason ? `: ${reason.code}` : ''}`),
    );
    expect(client.status).toBe('connected');
    cut(true);
    await cluster.until('it is noticed', () => client.status === 'reconnecting');
    await cluster.pass(5_000);
    cut(false);
    await cluster.until('it is back', () => client.status === 'connected');
    await cluster.during(client.close());
    expect(client.status).toBe('closed');
    expect(notifications).toEqual([
      'connected → reconnecting: Unavailable',
      'reconnecting → connected',
      'connected → closed',
    ]);
  });

  it('does not change while one node is reachable', async () => {
    const client = await cluster.connect();
    await cluster.stopNode(await cluster.leader());
    await cluster.pass(5_000);
    expect(client.status).toBe('connected');
  });

  it('is available as a loop from the current status until the client is closed', async () => {
    const { client, cut } = await connectThroughSwitch();
    const seen: ConnectionStatus[] = [];
    const reading = (async () => {
      for await (const status of client.statusChanges()) seen.push(status);
    })();
    cut(true);
    await cluster.until('it is noticed', () => seen.includes('reconnecting'));
    cut(false);
    await cluster.until('it is back', () => seen.at(-1) === 'connected');
    await cluster.during(client.drain());
    await cluster.during(reading);
    expect(seen).toEqual(['connected', 'reconnecting', 'connected', 'draining', 'closed']);
    for await (const status of client.statusChanges()) expect(status).toBe('closed');
  });

  it("ends a loop on abort with the signal's reason, and removes the listener from the signal", async () => {
    const client = await cluster.connect();
    const controller = new AbortController();
    const reading = (async () => {
      for await (const status of client.statusChanges(controller)) expect(status).toBe('connected');
    })();
    await turns(2);
    const reason = new Error('enough');
    controller.abort(reason);
    expect(await cluster.during(thrownBy(reading))).toBe(reason);
    expect(getEventListeners(controller.signal, 'abort')).toHaveLength(0);
  });
});

describe('leader information', () => {
  it('includes the address of a new leader as soon as it replies', async () => {
    const client = await cluster.connect();
    const notifications: (string | undefined)[][] = [];
    client.on('leaderChanged', ({ address, previous }) => notifications.push([previous, address]));
    const counter = new CounterClient(client, 'counter');
    await cluster.during(counter.add(1));
    const first = cluster.address(await cluster.leader());
    await cluster.stopNode(await cluster.leader());
    await cluster.during(counter.add(1));
    const second = cluster.address(await cluster.leader());
    expect(notifications[0]).toEqual([undefined, first]);
    expect(notifications.at(-1)?.[1]).toBe(second);
  });

  it('is returned by info() with members, term and indexes, as one node sees them', async () => {
    const client = await cluster.connect();
    const counter = new CounterClient(client, 'counter');
    for (let count = 0; count < 3; count++) await cluster.during(counter.add(1));
    const leader = await cluster.leader();
    // Disk registrations and a state check may still be in progress.
    await cluster.pass(3_000);
    const info = await cluster.during(client.info(cluster.address(leader)));
    const { appliedIndex, lastIndex, term } = cluster.node(leader);
    expect(info).toMatchObject({ node: leader, leader, term });
    expect(info.lastIndex).toBeGreaterThan(3);
    expect(info.lastIndex).toBeLessThanOrEqual(lastIndex);
    expect(info.commitIndex).toBeLessThanOrEqual(info.lastIndex);
    expect(info.appliedIndex).toBeLessThanOrEqual(Math.min(info.commitIndex, appliedIndex));
    expect(info.members.map(({ address, id, role }) => [id, address, role])).toEqual(
      ['a', 'b', 'c'].map((id) => [id, cluster.address(id), id === leader ? 'leader' : 'follower']),
    );
    const other = ['a', 'b', 'c'].find((id) => id !== leader) ?? '';
    expect(await cluster.during(client.info(cluster.address(other)))).toMatchObject({ node: other, leader });
  });

  it("respects the caller's timeout", async () => {
    const client = await cluster.connect();
    await expectTimeouts(() => client.info('host-z:1', { timeoutMs: 500 }));
  });
});

it('a query ends at its timeout while no node is reachable', async () => {
  const counter = new CounterClient(await cluster.connect(), 'counter').with({ timeoutMs: 500 });
  for (const id of ['a', 'b', 'c']) await cluster.stopNode(id);
  await expectTimeouts(() => counter.current());
});

/**
 * Repeats a call with a timeout of 500 ms, while the delay between connection attempts grows to several
 * seconds.
 */
async function expectTimeouts(call: () => Promise<unknown>): Promise<void> {
  for (let count = 0; count < 10; count++) {
    const before = cluster.clock.monotonicMs();
    expect(await cluster.during(getErrorCode(call()))).toBe('Unavailable');
    expect(cluster.clock.monotonicMs() - before).toBeLessThan(550);
  }
}

describe('drain', () => {
  it('completes calls in flight, rejects new ones, and closes', async () => {
    const client = await cluster.connect();
    const counter = new CounterClient(client, 'counter');
    const adding = Array.from({ length: 50 }, () => counter.add(1));
    const draining = client.drain();
    expect(client.status).toBe('draining');
    expect(await getErrorCode(counter.add(1))).toBe('Cancelled');
    expect(await getErrorCode(counter.current())).toBe('Cancelled');
    expect(await getErrorCode(client.info())).toBe('Cancelled');
    expect(await getErrorCode(counter.onChanged().ready)).toBe('Cancelled');
    expect(await getErrorCode(client.service('none').call('any'))).toBe('Cancelled');
    await cluster.during(draining);
    expect(await Promise.all(adding)).toEqual(adding.map((_, place) => place + 1));
    expect(client.status).toBe('closed');
    expect(client.drain()).toBe(draining);
    await client.close();
  });

  it('waits no longer than the timeout of the calls in flight', async () => {
    const client = await cluster.connect();
    const counter = new CounterClient(client, 'counter');
    await cluster.during(counter.add(1));
    await stopAllBut(await cluster.leader());
    const adding = getErrorCode(counter.with({ timeoutMs: 2_000 }).add(1));
    const before = cluster.clock.monotonicMs();
    await cluster.during(client.drain());
    expect(['Indeterminate', 'Unavailable']).toContain(await adding);
    expect(cluster.clock.monotonicMs() - before).toBeLessThan(10_000);
  });

  it('is cut short by close()', async () => {
    const client = await cluster.connect();
    const counter = new CounterClient(client, 'counter');
    await cluster.during(counter.add(1));
    await stopAllBut(await cluster.leader());
    const adding = getErrorCode(counter.add(1));
    const draining = client.drain();
    const closing = client.close();
    expect(await adding).toBe('Cancelled');
    await cluster.during(Promise.all([draining, closing]));
    expect(client.status).toBe('closed');
  });
});

describe('close', () => {
  it('rejects all calls in flight immediately with one code, wherever they wait', async () => {
    const client = await cluster.connect();
    const counter = new CounterClient(client, 'counter');
    await cluster.during(counter.add(1));
    await stopAllBut(await cluster.leader());
    const work = [
      counter.add(1),
      counter.with({ consistency: 'linearizable' }).current(),
      counter.onChanged().ready,
      counter.onChanged(() => undefined),
      ...Array.from({ length: 5_000 }, () => counter.add(1)),
    ].map(getErrorCode);
    await turns(3);
    const closing = client.close();
    expect(new Set(await Promise.all(work))).toEqual(new Set(['Cancelled']));
    await cluster.during(closing);
    expect(await getErrorCode(counter.add(1))).toBe('Cancelled');
    expect(client.close()).toBe(closing);
  });

  it('ends loops over subscriptions, and runs at the end of an `await using` block', async () => {
    let reading: Promise<void> | undefined;
    let outside: Cluster | undefined;
    await cluster.during(
      (async () => {
        await using client = await cluster.connect();
        outside = client;
        const changes = new CounterClient(client, 'counter').onChanged();
        await changes.ready;
        reading = (async () => {
          for await (const value of changes) expect(value).toBe('nothing');
        })();
      })(),
    );
    expect(outside?.status).toBe('closed');
    await reading;
  });
});

describe('an `await using` block', () => {
  it('unsubscribes callbacks and loops at its end', async () => {
    const client = await cluster.connect();
    const counter = new CounterClient(client, 'counter');
    const seen: number[] = [];
    await cluster.during(
      (async () => {
        await using stop = await counter.onChanged((value) => seen.push(value));
        await using changes = counter.onChanged();
        await changes.ready;
        await counter.add(1);
        for await (const value of changes) {
          expect(value).toBe(1);
          break;
        }
        expect(stop.ended).toBeInstanceOf(Promise);
      })(),
    );
    await cluster.during(counter.add(1));
    await cluster.pass(1_000);
    expect(seen).toEqual([1]);
  });
});

describe('an abort signal', () => {
  const reason = new Error('no longer wanted');
  let controller: AbortController;

  beforeEach(() => {
    controller = new AbortController();
  });

  afterEach(() => {
    expect(getEventListeners(controller.signal, 'abort')).toHaveLength(0);
  });

  /**
   * Checks that `work` rejects with the signal's reason before time advances, and leaves no listener on the
   * signal.
   */
  async function gaveUpAtOnce(work: Promise<unknown>): Promise<void> {
    const outcome = thrownBy(work);
    await turns(5);
    const before = cluster.clock.monotonicMs();
    controller.abort(reason);
    expect(await outcome).toBe(reason);
    expect(cluster.clock.monotonicMs()).toBe(before);
    // Let everything that received the signal run.
    await turns(2);
  }

  it('prevents the start if it is already aborted', async () => {
    const client = await cluster.connect();
    controller.abort(reason);
    const { signal } = controller;
    const counter = new CounterClient(client, 'counter').with({ signal });
    const begun = [
      connect(['host-a:1'], { signal, transport: cluster.network, clock: cluster.clock }),
      counter.add(1),
      counter.current(),
      counter.onChanged().ready,
      counter.onChanged(() => undefined),
      client.info(undefined, { signal }),
      client.service('any').call('any', [], { signal }),
    ];
    expect(await Promise.all(begun.map(thrownBy))).toEqual(begun.map(() => reason));
  });

  it('cancels a hundred calls at once without a listener warning from Node', async () => {
    const warnings: Error[] = [];
    const note = (warning: Error): unknown => warnings.push(warning);
    process.on('warning', note);
    onTestFinished(() => void process.off('warning', note));
    const { signal } = controller;
    const counter = new CounterClient(await cluster.connect(), 'counter').with({ signal });
    await cluster.during(counter.add(1));
    await stopAllBut(await cluster.leader());
    const precise = counter.with({ consistency: 'linearizable' });
    const calls = Array.from({ length: 100 }, (_, at) => {
      if (at % 3 === 0) return counter.add(1);
      return at % 3 === 1 ? precise.current() : counter.onChanged().ready;
    });
    await gaveUpAtOnce(Promise.all(calls));
    expect(warnings).toEqual([]);
  });

  it('cancels connecting', async () => {
    const transport = { dial: () => new Promise<never>(() => undefined) };
    const { clock } = cluster;
    await gaveUpAtOnce(connect(['host-a:1'], { signal: controller.signal, transport, clock }));
  });

  it('cancels waiting for a session', async () => {
    const counter = new CounterClient(await cluster.connect(), 'counter').with({ signal: controller.signal });
    await stopAllBut(await cluster.leader());
    await gaveUpAtOnce(counter.add(1));
  });

  it('cancels waiting for room in the window', async () => {
    const counter = new CounterClient(await cluster.connect(), 'counter');
    await cluster.during(counter.add(1));
    await stopAllBut(await cluster.leader());
    const others = Array.from({ length: 3_000 }, () =>
      getErrorCode(counter.with({ timeoutMs: 1_000 }).add(1)),
    );
    await gaveUpAtOnce(counter.with({ signal: controller.signal }).add(1));
    await cluster.during(Promise.all(others));
  });

  it('cancels commands and queries that wait for a leader', async () => {
    const counter = new CounterClient(await cluster.connect(), 'counter');
    await cluster.during(counter.add(1));
    for (const id of ['a', 'b', 'c']) await cluster.stopNode(id);
    const given = counter.with({ signal: controller.signal });
    const precise = given.with({ consistency: 'linearizable' });
    const others = [thrownBy(given.add(1)), thrownBy(precise.current()), thrownBy(given.current())];
    await cluster.pass(200);
    await gaveUpAtOnce(given.add(1));
    expect(await Promise.all(others)).toEqual([reason, reason, reason]);
  });

  it('cancels commands and queries in flight', async () => {
    const counter = new CounterClient(await cluster.connect(), 'counter');
    await cluster.during(counter.add(1));
    await stopAllBut(await cluster.leader());
    const given = counter.with({ signal: controller.signal, consistency: 'linearizable' });
    const query = thrownBy(given.current());
    await gaveUpAtOnce(given.add(1));
    expect(await query).toBe(reason);
  });

  it('cancels the registration of a subscription', async () => {
    const counter = new CounterClient(await cluster.connect(), 'counter');
    await cluster.during(counter.add(1));
    await stopAllBut(await cluster.leader());
    const given = counter.with({ signal: controller.signal });
    const [ready, received] = [thrownBy(given.onChanged().ready), thrownBy(given.onChanged(() => undefined))];
    const reading = (async () => {
      for await (const value of given.onChanged()) expect(value).toBe('nothing');
    })();
    await gaveUpAtOnce(reading);
    expect([await ready, await received]).toEqual([reason, reason]);
  });

  it('ends subscriptions by loop and by callback, and unsubscribes them in the group', async () => {
    const counter = new CounterClient(await cluster.connect(), 'counter');
    const given = counter.with({ signal: controller.signal });
    const received: number[] = [];
    const stop = await cluster.during(given.onChanged((value) => received.push(value)));
    const changes = given.onChanged();
    await cluster.during(changes.ready);
    await cluster.during(counter.add(1));
    const seen: number[] = [];
    const reading = (async () => {
      for await (const value of changes) seen.push(value);
    })();
    await cluster.until('both receive the events', () => received.length === 1 && seen.length === 1);
    await gaveUpAtOnce(reading);
    expect(await stop.ended).toBeUndefined();
    await cluster.during(counter.add(1));
    await cluster.pass(2_000);
    expect([received, seen]).toEqual([[1], [1]]);
  });

  it('is released by everything that ends before it aborts', async () => {
    const counter = new CounterClient(await cluster.connect(), 'counter').with({ signal: controller.signal });
    const stop = await cluster.during(counter.onChanged(() => undefined));
    await cluster.during(Promise.all([counter.add(1), counter.current()]));
    await cluster.during(stop());
    await turns(2);
    expect(getEventListeners(controller.signal, 'abort')).toHaveLength(0);
  });
});

describe('an invalid option', () => {
  it.each<[string, unknown]>([
    ['connectTimeoutMs', { connectTimeoutMs: 0 }],
    ['connectTimeoutMs', { connectTimeoutMs: Number.NaN }],
    ['sessionTimeoutMs', { sessionTimeoutMs: 1 }],
    ['interceptors', { interceptors: () => undefined }],
    ['interceptors', { interceptors: [1] }],
    ['metadata', { metadata: 'token' }],
    ['metadata', { metadata: { Token: 'x' } }],
    ['metadata', { metadata: { token: 1 } }],
    ['signal', { signal: {} }],
    ['sessionTimeoutMs', { sessionTimeoutMs: '30000' }],
    ['group', { group: '' }],
    ['group', { group: null }],
    ['window', { window: 16 }],
    ['limits', { limits: null }],
    ['logger', { logger: () => undefined }],
    ['clock', { clock: {} }],
    ['random', { random: 0.5 }],
    ['transport', { transport: 'ws' }],
    ['connect: unknown option timeoutMs; use allowVisitor, connectTimeoutMs', { timeoutMs: 5 }],
    ['connect: the options must be an object, got null', null],
  ])('of connect is rejected by name: %s', async (name, options) => {
    const error = await thrownBy(connect(['host-a:1'], options as ConnectOptions));
    expect(error).toMatchObject({ code: 'InvalidArgument' });
    expect(String(error)).toContain(name);
  });

  it.each<[string, unknown]>([
    ['call: unknown option timeout; use consistency, readToken, timeoutMs', { timeout: 5 }],
    ['timeoutMs', { timeoutMs: 0 }],
    ['timeoutMs', { timeoutMs: -1 }],
    ['timeoutMs', { timeoutMs: Infinity }],
    ['timeoutMs', { timeoutMs: '1000' }],
    ['signal', { signal: 'stop' }],
    ['metadata', { metadata: { 'a b': 'x' } }],
    ['metadata', { metadata: { '__proto__ ': 'x' } }],
    ['metadata', { metadata: { Authorization: 'x' } }],
    ['metadata', { metadata: { [`x${'y'.repeat(64)}`]: 'x' } }],
    ['metadata', { metadata: { a: '\ud800' } }],
    ['metadata', { metadata: Object.fromEntries(Array.from({ length: 65 }, (_, at) => [`k${at}`, ''])) }],
    ['metadata', { metadata: { a: 'x'.repeat(10_000) } }],
  ])('of a call is rejected by name: %s', async (name, options) => {
    const client = await cluster.connect();
    const given = new CounterClient(client, 'counter').with(options as object);
    for (const call of [() => given.add(1), () => given.current(), () => given.onChanged().ready]) {
      const error = await cluster.during(thrownBy(call()));
      expect(error).toMatchObject({ code: 'InvalidArgument' });
      expect(String(error)).toContain(name);
    }
  });
});

it('an unknown machine is reported by the name that the caller used', async () => {
  const stranger = new CounterClient(await cluster.connect(), 'stranger');
  for (const call of [() => stranger.add(1), () => stranger.current(), () => stranger.onChanged().ready]) {
    const error = await cluster.during(thrownBy(call()));
    expect(String(error)).toMatch(/NotFound: stranger\.\w+: no machine has id \d+ in this group/);
  }
});

it('a closed connection to a further group is not kept in memory', async () => {
  const client = await cluster.connect();
  const closeGroup = async (): Promise<WeakRef<Cluster>> => {
    const group = client.group('other');
    await cluster.during(group.close());
    return new WeakRef(group);
  };
  const closed = await closeGroup();
  await expect.poll(() => (globalThis.gc?.(), closed.deref() === undefined), { interval: 200 }).toBe(true);
});

describe('mayHaveHappened', () => {
  it('is false for a command that the leader has refused', async () => {
    const counter = new CounterClient(await cluster.connect(), 'missing');
    expect(await cluster.during(thrownBy(counter.add(1)))).toMatchObject({
      code: 'NotFound',
      message: expect.stringContaining('missing.add: no machine has id'),
      mayHaveHappened: false,
    });
  });

  it("is true for a command that a signal with one of Decoraft's errors has aborted", async () => {
    const lost = new AbortController();
    const counter = new CounterClient(await cluster.connect(), 'counter', { signal: lost.signal });
    const pending = thrownBy(counter.add(1));
    lost.abort(new DecoraftError('SessionExpired', 'the lock is lost'));
    expect(await pending).toBe(lost.signal.reason);
    expect(await pending).toMatchObject({ mayHaveHappened: true });
  });

  it('is true for a command that was pending when the connection closed', async () => {
    const client = await cluster.connect();
    const pending = thrownBy(new CounterClient(client, 'counter').add(1));
    await cluster.during(client.close());
    expect(await pending).toMatchObject({ code: 'Cancelled', mayHaveHappened: true });
  });
});
