import { test } from 'node:test';
import { keyValueModel, linearizable, simulate } from 'decoraft/testing';
import { createAppClient } from './generated/client.js';
import { machines } from './generated/server.js';

/** A seed determines all faults: the same seed repeats the same run on every computer. */
const SEEDS = [1, 2, 3];

for (const seed of SEEDS) {
  void test(`stays linearizable under faults, seed ${seed}`, async () => {
    await simulate({
      seed,
      machines,
      checks: [linearizable(keyValueModel())],
      workload: async ({ client, name, random, record, round }) => {
        const { store } = createAppClient(client);
        const key = `key-${Math.floor(random() * 3)}`;
        const value = `${name}, round ${round}`;
        if (random() < 0.5) await record({ kind: 'set', key, value }, () => store.get(key).set(value));
        else await record({ kind: 'get', key }, () => store.get(key).read());
      },
    });
  });
}
