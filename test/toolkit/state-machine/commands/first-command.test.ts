import { describe, expect, it, onTestFinished } from 'vitest';
import type { Dialer } from 'decoraft/internal/rpc';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

const ROUND_TRIP_MS = 200;

describe('the first command of a client', () => {
  it.each([
    { to: ['a'], token: 'decoraft:admin', trips: 3 },
    { to: ['a'], token: 'decoraft:backend', trips: 3 },
    { to: ['b'], token: 'decoraft:backend', trips: 4 },
    { to: ['b', 'c', 'a'], token: 'decoraft:backend', trips: 4 },
  ])('needs $trips round trips with its hello, as $token at $to', async ({ to, token, trips }) => {
    const { cluster, connect, links } = await start();
    links.delayMs = ROUND_TRIP_MS / 2;
    const startMs = cluster.clock.monotonicMs();
    const { counter } = await connect(token, to);
    expect(await cluster.during(Promise.all([counter.add(1), counter.add(2)]))).toEqual([1, 3]);
    expect(Math.round((cluster.clock.monotonicMs() - startMs) / ROUND_TRIP_MS)).toBe(trips);
    expect(await cluster.during(counter.add(1))).toBe(4);
  });

  it('runs once if the leader is lost with the response, also at the quota of sessions', async () => {
    const { cluster, connect, links, read } = await start();
    const { counter } = await connect('decoraft:backend');
    links.holds = 'responses';
    const adding = counter.add(1);
    await cluster.pass(200);
    expect(await read()).toBe(1);
    await cluster.stopNode('a');
    links.holds = undefined;
    expect(await cluster.during(Promise.all([adding, counter.add(1)]))).toEqual([1, 2]);
  });

  it('does not run again after its session has expired', async () => {
    const { cluster, connect, links, read } = await start();
    const { counter } = await connect('decoraft:backend');
    links.holds = 'responses';
    const adding = counter.add(1).catch((error: unknown) => error);
    await cluster.pass(27_000, 50);
    links.holds = undefined;
    expect(await cluster.during(adding)).toMatchObject({ code: 'SessionExpired', mayHaveHappened: true });
    expect(await read()).toBe(1);
  });

  it('does not run again if its first attempt arrives after the client has closed', async () => {
    const { cluster, connect, links, read } = await start();
    const { client, counter } = await connect('decoraft:backend');
    links.holds = 'requests';
    const adding = counter.add(1);
    await cluster.pass(100);
    links.holds = undefined;
    expect(await cluster.during(adding)).toBe(1);
    await cluster.during(client.close());
    links.held[0]!();
    await cluster.pass(200);
    expect(await read()).toBe(1);
  });

  it('is indeterminate if it times out without a response', async () => {
    const { cluster, connect, links } = await start();
    const { counter } = await connect('decoraft:backend');
    links.holds = 'responses';
    await expect(cluster.during(counter.with({ timeoutMs: 500 }).add(1))).rejects.toThrow('Indeterminate');
    links.holds = undefined;
    expect(await cluster.during(counter.add(1))).toBe(2);
  });

  it('needs the permission', async () => {
    const { cluster, connect, read } = await start();
    const { counter } = await connect('stranger');
    await expect(cluster.during(counter.add(1))).rejects.toMatchObject({ code: 'PermissionDenied' });
    expect(await read()).toBe(0);
  });

  it('runs although the clock of its node is far ahead', async () => {
    const { cluster, connect } = await start(60_000);
    const { counter } = await connect('decoraft:backend', ['b']);
    expect(await cluster.during(counter.add(1))).toBe(1);
  });
});

interface Links {
  delayMs: number;
  /** Blocks this direction of each connection of a user that uses it meanwhile, for good. */
  holds: 'requests' | 'responses' | undefined;
  readonly held: (() => void)[];
}

/** Node a leads. A token is the ID and the role of its principal. */
async function start(leadOfBMs = 0) {
  const links: Links = { delayMs: 0, holds: undefined, held: [] };
  const createWire = (direction: string) => {
    let isBlocked = false;
    return (deliver: () => void): void => {
      isBlocked ||= links.holds === direction;
      if (isBlocked) links.held.push(deliver);
      else if (links.delayMs > 0) cluster.clock.after(links.delayMs, deliver);
      else deliver();
    };
  };
  const createDialer = (node?: string): Dialer => ({
    async dial(address, events, options) {
      const up = createWire(node ?? 'requests');
      const down = createWire(node ?? 'responses');
      const message = (bytes: Uint8Array) => down(() => events.message(bytes));
      const connection = await cluster.network.dial(address, { ...events, message }, options);
      // Stands for mutual TLS.
      const certificate = node && { commonName: node, uris: [`decoraft://cluster/${node}`] };
      Object.assign(Reflect.get(connection, 'peer') as object, { certificate });
      return {
        bufferedBytes: 0,
        send: (bytes) => up(() => connection.send(bytes)),
        close: (code, reason) => up(() => connection.close(code, reason)),
      };
    },
  });
  const cluster: VirtualCluster = new VirtualCluster(
    {},
    {
      dialer: createDialer,
      clock: (id, clock) => ({
        now: () => clock.now() + (id === 'b' ? leadOfBMs : 0),
        monotonicMs: () => clock.monotonicMs(),
        after: (delayMs, callback) => clock.after(delayMs, callback),
      }),
    },
  );
  onTestFinished(() => cluster.close());
  for (const id of ['a', 'b', 'c']) {
    await cluster.startNode(id, {
      auth: ({ token = '' }) => ({ id: `user:${token}`, roles: [token] }),
      quotas: () => ({ sessions: 1 }),
    });
  }
  await cluster.leadBy('a');
  await cluster.pass(500);
  const connect = async (token: string, to = ['a', 'b', 'c']) => {
    const addresses = to.map((id) => cluster.address(id));
    const client = await cluster.connect(
      { token, transport: createDialer(), sessionTimeoutMs: 5_000 },
      addresses,
    );
    return { client, counter: new CounterClient(client, 'counter').with({ timeoutMs: 60_000 }) };
  };
  const read = async () =>
    cluster.during(new CounterClient(await cluster.connect({ token: 'decoraft:admin' }), 'counter').add(0));
  return { cluster, connect, links, read };
}
