import { decodeToken, encodeToken } from 'decoraft/internal/protocol';
import type { Dialer } from 'decoraft/internal/rpc';
import { type Cluster, connect, type Consistency, DecoraftError } from 'decoraft/client';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

const LEVELS: readonly Consistency[] = ['session', 'linearizable', 'lease', 'local'];
const IDS = ['a', 'b', 'c'] as const;

let cluster: VirtualCluster;
/** Nodes isolated from all other nodes, but not from clients. */
let apart: Set<string>;
const clients: Cluster[] = [];

beforeEach(() => {
  apart = new Set();
});

afterEach(async () => {
  apart.clear();
  for (const client of clients.splice(0)) await cluster.during(client.close());
  await cluster.close();
});

async function start(settings: VirtualCluster['settings'] = {}): Promise<void> {
  const dialer = (id: string, network: Dialer): Dialer => ({
    dial: (address, events, options) => {
      const isCut = apart.has(id) || [...apart].some((other) => address === cluster.address(other));
      return isCut
        ? Promise.reject(new DecoraftError('Unavailable', 'cut off'))
        : network.dial(address, events, options);
    },
  });
  cluster = new VirtualCluster(settings, { dialer });
  for (const id of IDS) await cluster.startNode(id);
  await cluster.leader();
}

/** Isolates the node from all other nodes, but not from clients. */
function cutOff(id: string): void {
  apart.add(id);
  for (const other of IDS) cluster.network.sever(cluster.address(other));
}

/** A client that connects only to these nodes. */
async function createClient(ids: readonly string[], token?: string): Promise<Cluster> {
  const { clock, network } = cluster;
  const addresses = ids.map((id) => cluster.address(id));
  const dial: Dialer['dial'] = (address, events, options) =>
    addresses.includes(address)
      ? network.dial(address, events, options)
      : Promise.reject(new DecoraftError('Unavailable', 'out of reach'));
  const options = {
    clock,
    random: cluster.random,
    transport: { dial },
    ...(token === undefined ? {} : { readToken: token }),
  };
  const client = await cluster.during(connect(addresses, options));
  clients.push(client);
  return client;
}

const createCounterClient = (client: Cluster): CounterClient =>
  new CounterClient(client, 'counter', { consistency: 'session' });

const getErrorCode = (work: Promise<unknown>): Promise<unknown> =>
  cluster.during(
    work.then(
      (value) => value,
      (error: unknown) => (error as DecoraftError).code,
    ),
  );

const others = async (): Promise<readonly string[]> => {
  const leader = await cluster.leader();
  return IDS.filter((id) => id !== leader);
};

const roundsOfAll = (): number =>
  IDS.reduce((sum, id) => sum + (cluster.node(id).status?.readRounds ?? 0), 0);

describe('a query', () => {
  it.each([false, true])(
    'at every consistency level is served by every node, leases %s',
    async (leaseReads) => {
      await start({ leaseReads });
      const writer = createCounterClient(await createClient(IDS));
      await cluster.during(writer.add(5));
      await cluster.pass(1_000);
      for (const id of IDS) {
        const counter = createCounterClient(await createClient([id]));
        for (const consistency of LEVELS) {
          expect(await cluster.during(counter.with({ consistency }).current())).toBe(5);
        }
      }
    },
  );

  it('at an unknown level is rejected instead of served at a weaker one', async () => {
    await start();
    const counter = createCounterClient(await createClient(IDS)).with({
      consistency: 'strict' as Consistency,
    });
    expect(await getErrorCode(counter.current())).toBe('InvalidArgument');
  });
});

describe('a node that has restarted', () => {
  /** Restarts a follower that has missed a command, and keeps it from the other nodes. */
  async function restartBehind(): Promise<CounterClient> {
    await start();
    const [follower] = await others();
    const writer = createCounterClient(await createClient([await cluster.leader()]));
    await cluster.during(writer.add(1));
    await cluster.pass(1_000);
    await cluster.closeNode(follower!);
    await cluster.during(writer.add(1));
    cutOff(follower!);
    await cluster.startNode(follower!);
    return createCounterClient(await createClient([follower!]));
  }

  it('serves only local reads until it has caught up', async () => {
    const counter = await restartBehind();
    const live = counter.live.current();
    const seen: unknown[] = [];
    const unsubscribe = live.subscribe(({ value }) => seen.push(value));
    await expect(cluster.during(counter.with({ timeoutMs: 2_500 }).current())).rejects.toThrow(
      'no response within',
    );
    expect(await cluster.during(counter.with({ consistency: 'local' }).current())).toBe(1);
    apart.clear();
    expect(await cluster.during(counter.current())).toBe(2);
    await cluster.until('the live query has a value', () => live.current !== undefined);
    expect(seen).toEqual([2]);
    unsubscribe();
  });

  it('shares the work among its first reads, and does none for later ones', async () => {
    const counter = await restartBehind();
    // Different options keep the queries in separate requests.
    const readMany = () =>
      cluster.during(
        Promise.all(Array.from({ length: 50 }, (_, at) => counter.with({ timeoutMs: 5_000 + at }).current())),
      );
    const before = roundsOfAll();
    apart.clear();
    expect(new Set(await readMany())).toEqual(new Set([2]));
    const afterFirst = roundsOfAll();
    expect(afterFirst - before).toBeLessThanOrEqual(2);
    await readMany();
    expect(roundsOfAll()).toBe(afterFirst);
  });
});

describe('linearizable reads', () => {
  it('share heartbeat rounds, whichever nodes receive them', async () => {
    await start();
    const counters = [];
    for (const id of IDS)
      counters.push(createCounterClient(await createClient([id])).with({ consistency: 'linearizable' }));
    const before = roundsOfAll();
    for (let burst = 0; burst < 10; burst++) {
      await cluster.during(
        Promise.all(counters.flatMap((counter) => Array.from({ length: 100 }, () => counter.current()))),
      );
    }
    const counts = IDS.map((id) => cluster.node(id).readCounts.linearizable);
    expect(counts).toEqual([1_000, 1_000, 1_000]);
    expect(roundsOfAll() - before).toBeLessThanOrEqual(60);
  });

  it('never rely on leases, even if other reads do', async () => {
    await start({ leaseReads: true });
    const counter = createCounterClient(await createClient([await cluster.leader()]));
    await cluster.pass(2_000);
    const before = roundsOfAll();
    for (let at = 0; at < 5; at++) await cluster.during(counter.with({ consistency: 'lease' }).current());
    expect(roundsOfAll() - before).toBe(0);
    for (let at = 0; at < 5; at++) {
      await cluster.during(counter.with({ consistency: 'linearizable' }).current());
    }
    expect(roundsOfAll() - before).toBe(5);
  });

  it.each(['linearizable', 'lease'] as const)(
    'of a former leader return nothing stale (%s)',
    async (consistency) => {
      await start({ leaseReads: true });
      const old = await cluster.leader();
      const reader = createCounterClient(await createClient([old])).with({ consistency, timeoutMs: 300 });
      const writer = createCounterClient(await createClient(await others())).with({ timeoutMs: 60_000 });
      await cluster.during(writer.add(1));
      expect(await cluster.during(reader.current())).toBe(1);
      cutOff(old);
      const known = { value: 1 };
      const writing = writer.add(1).then((value) => (known.value = value));
      const seen: unknown[] = [];
      for (let at = 0; at < 200 && seen.at(-1) !== 'Unavailable'; at++) {
        const min = known.value;
        const value = await getErrorCode(reader.current());
        if (typeof value === 'number') expect(value).toBeGreaterThanOrEqual(min);
        seen.push(value);
        await cluster.pass(10);
      }
      expect(await cluster.during(writing)).toBe(2);
      expect(seen).not.toContain(2);
      expect(seen.at(-1)).toBe('Unavailable');
      // The node has stale data, which `local` reads return.
      expect(await cluster.during(reader.with({ consistency: 'local' }).current())).toBe(1);
      apart.clear();
      const patient = reader.with({ timeoutMs: 60_000 });
      expect(await cluster.during(patient.current())).toBe(2);
    },
  );
});

describe('session reads', () => {
  it('never go back and include own writes, even if nodes lag', async () => {
    await start();
    const client = await createClient(IDS);
    const counter = createCounterClient(client);
    const [behind = ''] = await others();
    cutOff(behind);
    for (let value = 1; value <= 20; value++) {
      expect(await cluster.during(counter.add(1))).toBe(value);
      for (let read = 0; read < 3; read++) expect(await cluster.during(counter.current())).toBe(value);
    }
    expect(cluster.machine(behind).current()).toBeLessThan(20);
    expect(cluster.node(behind).readCounts.behind).toBeGreaterThan(0);
  });

  it('are served by all nodes', async () => {
    await start();
    const counter = createCounterClient(await createClient(IDS));
    await cluster.during(counter.add(1));
    await cluster.pass(1_000);
    for (let read = 0; read < 30; read++) await cluster.during(counter.current());
    expect(IDS.map((id) => cluster.node(id).readCounts.session)).toEqual([10, 10, 10]);
  });

  it('avoid an unresponsive node after one of them timed out there', async () => {
    await start();
    const [hanging = ''] = await others();
    const silent = cluster.address(hanging);
    let isHanging = false;
    let lost = 0;
    const dial: Dialer['dial'] = async (address, events, options) => {
      const connection = await cluster.network.dial(address, events, options);
      const send = (message: Uint8Array): void => {
        if (isHanging && address === silent) lost += 1;
        else connection.send(message);
      };
      return {
        ...connection,
        bufferedBytes: 0,
        send,
        close: (code, reason) => connection.close(code, reason),
      };
    };
    const addresses = IDS.map((id) => cluster.address(id));
    const client = await cluster.during(
      connect(addresses, { clock: cluster.clock, random: cluster.random, transport: { dial } }),
    );
    clients.push(client);
    const counter = createCounterClient(client).with({ consistency: 'local' });
    for (let read = 0; read < 6; read++) await cluster.during(counter.current());
    isHanging = true;
    for (let read = 0; read < 12; read++) expect(await cluster.during(counter.current())).toBe(0);
    // The request and its cancellation.
    expect(lost).toBe(2);
    isHanging = false;
  });
});

describe('a session token', () => {
  it("lets another client read its owner's writes on any node", async () => {
    await start();
    const writer = await createClient(IDS);
    const [behind = ''] = await others();
    cutOff(behind);
    const counter = createCounterClient(writer);
    expect(await cluster.during(counter.add(7))).toBe(7);
    const token = writer.readToken();
    const reader = await createClient([behind]);
    // Without the token, a client that has seen nothing may get any state.
    expect(await cluster.during(createCounterClient(reader).current())).toBe(0);
    const withToken = createCounterClient(reader).with({ readToken: token, timeoutMs: 2_000 });
    expect(await getErrorCode(withToken.current())).toBe('Unavailable');
    expect(await cluster.during(withToken.with({ consistency: 'local' }).current())).toBe(0);
    apart.clear();
    expect(await cluster.during(withToken.with({ timeoutMs: 60_000 }).current())).toBe(7);
    // Later reads never return older data than this result.
    expect(await cluster.during(createCounterClient(reader).current())).toBe(7);
  });

  it('can be given for one call, for all later calls, or on connecting', async () => {
    await start();
    const writer = await createClient(IDS);
    expect(await cluster.during(createCounterClient(writer).add(7))).toBe(7);
    const token = writer.readToken();
    const [follower = ''] = await others();
    const observer = await createClient([follower]);
    observer.observeToken(token);
    const connected = await createClient([follower], token);
    for (const client of [observer, connected]) {
      expect(await cluster.during(createCounterClient(client).current())).toBe(7);
      expect(client.readToken()).toBe(token);
    }
  });

  it('of a client that has seen nothing has no effect', async () => {
    await start();
    const token = (await createClient(IDS)).readToken();
    expect(
      await cluster.during(
        createCounterClient(await createClient(IDS))
          .with({ readToken: token })
          .current(),
      ),
    ).toBe(0);
  });

  it('is rejected immediately if invalid', async () => {
    await start();
    const client = await createClient(IDS);
    expect(() => client.observeToken('none')).toThrow(expect.objectContaining({ code: 'InvalidArgument' }));
    expect(await getErrorCode(createCounterClient(client).with({ readToken: 'none' }).current())).toBe(
      'InvalidArgument',
    );
    expect(await getErrorCode(createClient(IDS, 'none'))).toBe('InvalidArgument');
  });

  it('of another group is rejected immediately', async () => {
    await start();
    const client = await createClient(IDS);
    const token = encodeToken({ cluster: 1, service: 1, index: 1 });
    expect(() => client.observeToken(token)).toThrow(expect.objectContaining({ code: 'ClusterMismatch' }));
    expect(await getErrorCode(createClient(IDS, token))).toBe('ClusterMismatch');
  });

  it('of another cluster is rejected by every call as soon as a node has replied', async () => {
    await start();
    const { service } = await ownToken();
    const token = encodeToken({ cluster: 12345, service, index: 1 });
    for (const consistency of LEVELS) {
      const counter = createCounterClient(await createClient(IDS, token)).with({ consistency });
      expect(await getErrorCode(counter.current())).toBe('ClusterMismatch');
    }
    expect(await getErrorCode(createCounterClient(await createClient(IDS, token)).add(1))).toBe(
      'ClusterMismatch',
    );
    const client = await createClient(IDS);
    expect(await cluster.during(createCounterClient(client).current())).toBe(0);
    expect(() => client.observeToken(token)).toThrow(expect.objectContaining({ code: 'ClusterMismatch' }));
  });

  it.each(['session', 'lease', 'linearizable'] as const)(
    'of data that the cluster has lost is rejected without waiting (%s)',
    async (consistency) => {
      await start();
      const { cluster: own, service } = await ownToken();
      const token = encodeToken({ cluster: own, service, index: 1_000_000 });
      for (const id of IDS) {
        const counter = createCounterClient(await createClient([id])).with({
          readToken: token,
          consistency,
          timeoutMs: 60_000,
        });
        const beganMs = cluster.clock.monotonicMs();
        expect(await getErrorCode(counter.current())).toBe('ClusterMismatch');
        expect(cluster.clock.monotonicMs() - beganMs).toBeLessThan(5_000);
        expect(await cluster.during(counter.with({ consistency: 'local' }).current())).toBe(0);
      }
    },
  );
});

/** The cluster and group in a token of this cluster. */
async function ownToken(): Promise<{ readonly cluster: number; readonly service: number }> {
  const client = await createClient(IDS);
  await cluster.during(createCounterClient(client).current());
  return decodeToken(client.readToken());
}
