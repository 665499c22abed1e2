/** Runs in the project of the page: Keyv's own tests, and cache-manager, on three nodes. */
import { ReplicatedMap } from '@decoraft/collections';
import { KeyvStore } from '@decoraft/collections/keyv';
import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite';
import { createCache } from 'cache-manager';
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { Keyv } from 'keyv';
import * as vitest from 'vitest';

const { afterAll, expect, it } = vitest;
const peers = JSON.parse(process.env.PEERS);
const nodes = await Promise.all(
  Object.keys(peers).map((id) =>
    startNode({ id, peers, dataDir: `data/suite-${id}`, machines: { cache: new ReplicatedMap() } }),
  ),
);
const [cluster, other] = [await connect(Object.values(peers)), await connect(Object.values(peers))];
const createStore = () => new KeyvStore(cluster, 'cache');

afterAll(async () => {
  await Promise.all([cluster.close(), other.close()]);
  await Promise.all(nodes.map((node) => node.close()));
});

keyvTestSuite(vitest, Keyv, createStore);
keyvIteratorTests(vitest, Keyv, createStore);

it('two cache-managers share their entries', async () => {
  const [first, second] = [cluster, other].map((connection) =>
    createCache({ stores: [new Keyv({ store: new KeyvStore(connection, 'cache') })] }),
  );
  await first.mset(['a', 'b', 'c'].map((key) => ({ key, value: { key }, ttl: 600_000 })));
  expect(await second.wrap('a', () => 'loaded')).toEqual({ key: 'a' });
  expect(await second.ttl('a')).toBeGreaterThan(Date.now());
  await second.mdel(['a']);
  expect(await first.mget(['a', 'b'])).toEqual([undefined, { key: 'b' }]);
  await first.clear();
  await first.disconnect();
  expect(await second.get('c')).toBeUndefined();
});
