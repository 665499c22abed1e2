/** `npm run stacks -- keyv` runs cache-manager, and Keyv's own test suite, which needs Keyv 5. */
import { ReplicatedMap } from '@decoraft/collections';
import { ReplicatedMapClient } from '@decoraft/collections/client';
import { KeyvStore } from '@decoraft/collections/keyv';
import type { Cluster } from 'decoraft/client';
import { Keyv, type KeyvOptions } from 'keyv';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { FaultyLinks } from '../support/faulty-links.js';
import { VirtualCluster } from '../support/virtual-cluster.js';

let cluster: VirtualCluster;
let connection: Cluster;

beforeEach(async () => {
  cluster = await VirtualCluster.start(undefined, { machines: () => ({ cache: new ReplicatedMap() }) });
  connection = await cluster.connect({ window: { maxOpen: 1_000, maxOpenBytes: 1 << 20 } });
});

afterEach(() => cluster.close());

const createKeyv = (options: KeyvOptions = {}, client = connection): Keyv =>
  new Keyv({ store: new KeyvStore(client, 'cache'), ...options });

async function listKeys(keyv: Keyv): Promise<unknown[]> {
  const keys: unknown[] = [];
  for await (const [key] of keyv.iterator()) keys.push(key);
  return keys;
}

it('similar namespaces stay apart', async () => {
  const [first, ...others] = ['a', 'ab', 'a/b', 'a:b'].map((namespace) => createKeyv({ namespace }));
  for (const keyv of [first!, ...others]) await cluster.during(keyv.set('key', keyv.namespace));
  expect(await cluster.during(listKeys(first!))).toEqual(['key']);
  await cluster.during(first!.clear());
  const values = await cluster.during(Promise.all([first!, ...others].map((keyv) => keyv.get('key'))));
  expect(values).toEqual([undefined, 'ab', 'a/b', 'a:b']);
});

it('the cluster removes expired entries that are never read', async () => {
  const keyv = createKeyv();
  const ttls = [1_000, 0, Infinity, -1, undefined];
  await cluster.during(Promise.all(ttls.map((ttl) => keyv.set(String(ttl), 1, ttl))));
  const map = new ReplicatedMapClient(connection, 'cache');
  expect(await cluster.during(map.size())).toBe(3);
  await cluster.pass(2_000);
  expect(await cluster.during(listKeys(keyv))).toEqual(['Infinity', 'undefined']);
});

it(
  'batch methods, iterator and clear take more than the connection may have pending',
  { tags: 'long' },
  async () => {
    const keyv = createKeyv();
    const keys = Array.from({ length: 2_500 }, (_, index) => String(10_000 + index));
    const entries = keys.map((key, index) => ({ key, value: index < 20 ? key.repeat(20_000) : key }));
    expect(await cluster.during(keyv.setMany(entries))).toEqual(keys.map(() => true));
    expect(await cluster.during(keyv.getMany([...keys, 'x']))).toEqual([
      ...entries.map(({ value }) => value),
      undefined,
    ]);
    expect(await cluster.during(listKeys(keyv))).toEqual(keys);
    expect(await cluster.during(keyv.deleteMany(keys.slice(1_300)))).toEqual(
      keys.slice(1_300).map(() => true),
    );
    expect(await cluster.during(keyv.hasMany(keys))).toEqual(keys.map((_, index) => index < 1_300));
    await cluster.during(keyv.clear());
    expect(await cluster.during(listKeys(keyv))).toEqual([]);
  },
);

it('a key that is too long is refused, and is a miss', async () => {
  const keyv = createKeyv();
  const key = 'k'.repeat(1_024);
  await expect(cluster.during(keyv.set(key, 1))).rejects.toMatchObject({ code: 'InvalidArgument' });
  expect(await cluster.during(keyv.get(key))).toBeUndefined();
});

it('a write renews an expired session', async () => {
  const transport = new FaultyLinks(cluster.network, cluster.clock);
  const keyv = createKeyv({}, await cluster.connect({ transport, sessionTimeoutMs: 5_000 }));
  await cluster.during(keyv.set('key', 1));
  transport.silence(...['a', 'b', 'c'].map((id) => cluster.address(id)));
  await cluster.pass(15_000, 50);
  transport.heal();
  expect(await cluster.during(keyv.set('key', 2))).toBe(true);
});

it('without a majority, only reads with session consistency succeed', async () => {
  await cluster.during(createKeyv().set('key', 1));
  await cluster.pass(500);
  for (const id of ['a', 'b']) await cluster.stopNode(id);
  const relaxed = createKeyv({ store: new KeyvStore(connection, 'cache', { consistency: 'session' }) });
  expect(await cluster.during(relaxed.get('key'))).toBe(1);
  await expect(cluster.during(createKeyv().get('key'))).rejects.toMatchObject({ nextStep: 'try later' });
});
