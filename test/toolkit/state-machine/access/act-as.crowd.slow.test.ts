import type { Cluster } from 'decoraft/client';
import type { NodeDescription } from 'decoraft/internal/node';
import { encodeValue, type Service } from 'decoraft/internal/rpc';
import { entities } from 'decoraft/server';
import { afterEach, describe, expect, it } from 'vitest';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { Pouch } from './generated/operations.js';
import { PouchClient } from './generated/pouch.client.js';

let cluster: VirtualCluster;
let backend: Cluster;
afterEach(() => cluster.close());

const MEGABYTE = encodeValue(new Uint8Array(1_000_000));
const files: Service = {
  methods: [
    { kind: 'unary', name: 'download', access: ['*'], handle: async () => MEGABYTE },
    { kind: 'unary', name: 'ping', access: ['*'], handle: async () => encodeValue('pong') },
  ],
};

function startNode(options: Partial<NodeDescription> = {}): Promise<void> {
  return cluster.startNode('a', {
    peers: { a: cluster.address('a') },
    machines: { pouches: entities(Pouch) },
    services: { files },
    auth: () => ({ id: 'web', roles: ['decoraft:backend'] }),
    ...options,
  });
}

async function start(options?: Partial<NodeDescription>): Promise<void> {
  cluster = new VirtualCluster();
  await startNode(options);
  await cluster.pass(2_000);
  backend = await cluster.connect({ token: 'web' }, [cluster.address('a')]);
}

const getPouch = (id: string) => PouchClient.entities(backend, 'pouches', { actAs: { id } }).get(id);
const callFiles = (id: string, method: string) =>
  backend.service('files').call(method, [], { actAs: { id } });
const countSessions = (): number => cluster.node('a').replica.sessions.size;
const repeat = <Result>(length: number, call: (at: number) => Result): Result[] =>
  Array.from({ length }, (_, at) => call(at));

async function serveUsers(count: number): Promise<void> {
  await start();
  for (let served = 0; served < count; served += 100) {
    await cluster.during(Promise.all(repeat(100, (at) => getPouch(`user ${served + at}`).pay('shop'))));
    expect(countSessions()).toBeLessThanOrEqual(256 + 100);
  }
  await cluster.pass(11_000);
  expect(countSessions()).toBe(0);
}

describe('the users of one backend', () => {
  it('need few sessions, and none when they are idle', () => serveUsers(600));

  it('can be 100,000', { tags: 'long', timeout: 900_000 }, () => serveUsers(100_000));

  it('keep their subscriptions and live queries, beyond the streams of an ordinary connection', async () => {
    await start();
    const pouches = repeat(1_100, (at) => getPouch(`user ${at}`));
    const balances = pouches.map(({ live }) => live.get());
    for (const balance of balances) balance.subscribe(() => undefined);
    const credits: number[] = [];
    await cluster.during(getPouch('shop').onCredit((amount) => credits.push(amount)));
    await cluster.pass(11_000);
    expect(balances.filter(({ current }) => current !== 10)).toHaveLength(0);
    await cluster.during(pouches[0]!.pay('shop'));
    await cluster.pass(1_000);
    expect([balances[0]!.current, credits]).toEqual([9, [1]]);
    await cluster.during(backend.close());
    expect(countSessions()).toBe(0);
  });

  it('do not wait for a user who is above its quota of work', async () => {
    await start({ quotas: ({ id }) => (id === 'eve' ? { workMs: 1 } : undefined) });
    // Its bytes cost about 10 ms, so Eve must wait for more than four seconds.
    await cluster.during(callFiles('eve', 'download'));
    const startMs = cluster.clock.monotonicMs();
    const paying = getPouch('eve').with({ timeoutMs: 100_000 }).pay('shop');
    const flood = Promise.allSettled(repeat(5_000, () => callFiles('eve', 'ping')));
    await cluster.during(Promise.all([getPouch('ada').pay('shop'), callFiles('ada', 'ping')]));
    expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(100);
    const [first] = await cluster.during(flood);
    expect(first).toMatchObject({ reason: { data: { quota: 'workMs' }, mayHaveHappened: false } });
    await cluster.during(paying);
    expect(cluster.clock.monotonicMs() - startMs).toBeGreaterThan(4_000);
  });

  it("keep their connection when one user's results would overflow it", async () => {
    // All results become ready in one turn. Otherwise the connection would drain between them.
    const ready = Promise.withResolvers<Uint8Array>();
    const late = { kind: 'unary', name: 'late', access: ['*'], handle: () => ready.promise } as const;
    await start({ services: { files: { methods: [...files.methods, late] } } });
    const statuses: string[] = [];
    backend.on('statusChanged', ({ status }) => statuses.push(status));
    const flood = Promise.allSettled(repeat(100, () => callFiles('eve', 'late')));
    await cluster.pass(100);
    ready.resolve(MEGABYTE);
    expect(await cluster.during(callFiles('ada', 'ping'))).toBe('pong');
    const codes = (await cluster.during(flood)).map((result) => 'reason' in result && result.reason.code);
    expect(new Set(codes)).toEqual(new Set([false, 'Indeterminate']));
    expect(statuses).toEqual([]);
  });

  it('continue in a new cluster', async () => {
    await start();
    const ada = getPouch('ada');
    const balance = ada.live.get();
    balance.subscribe(() => undefined);
    await cluster.during(ada.pay('shop'));
    await cluster.until('the payment shows', () => balance.current === 9);
    await cluster.stopNode('a');
    cluster.loseDisk('a');
    await startNode();
    await cluster.until('the new cluster shows', () => balance.current === 10);
    await cluster.during(ada.pay('shop'));
    await cluster.until('the next payment shows', () => balance.current === 9);
  });

  it('are refused by a node without authentication', async () => {
    await start({ auth: undefined });
    await expect(cluster.during(getPouch('ada').get())).rejects.toThrow('has no authentication');
  });
});
