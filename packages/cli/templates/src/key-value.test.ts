import { test } from 'node:test';
import { entities } from 'decoraft/server';
import { keyValueModel, linearizable, simulate } from 'decoraft/testing';
import { KeyValueClient } from './generated/key-value.client.js';
import { KeyValue } from './generated/operations.js';

/** A seed determines all faults: the same seed repeats the same run on every computer. */
const SEEDS = [1, 2, 3];

for (const seed of SEEDS) {
  void test(`stays linearizable under faults, seed ${seed}`, async () => {
    await simulate({
      seed,
      machines: { store: () => entities(KeyValue) },
      checks: [linearizable(keyValueModel())],
      workload: async ({ client, name, random, record, round }) => {
        const store = KeyValueClient.entities(client, 'store', { consistency: 'linearizable' });
        const key = `key-${Math.floor(random() * 3)}`;
        const value = `${name}, round ${round}`;
        if (random() < 0.5) await record({ kind: 'set', key, value }, () => store.get(key).set(value));
        else await record({ kind: 'get', key }, () => store.get(key).read());
      },
    });
  });
}
