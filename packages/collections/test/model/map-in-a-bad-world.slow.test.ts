import type { Subscription } from 'decoraft/client';
import { linearizable, sequentialModel, simulate, type WorkloadContext } from 'decoraft/testing';
import { expect, it } from 'vitest';
import { type ChangeOf, ReplicatedMapClient } from '../../src/client.js';
import { ReplicatedMap } from '../../src/index.js';
import { seeds } from '../../../../test/support/seeds.js';

type Input = { readonly key: string } & (
  | { readonly kind: 'get' | 'has' | 'delete' }
  | { readonly kind: 'set'; readonly value: string }
  | { readonly kind: 'compareAndSet'; readonly expected: string | undefined; readonly value: string }
);

/** A single key of a map: keys are independent. */
const model = sequentialModel<string | undefined, Input, unknown>({
  name: 'map',
  initial: () => undefined,
  apply: (state, input) => {
    switch (input.kind) {
      case 'get':
        return { state, output: state };
      case 'has':
        return { state, output: state !== undefined };
      case 'delete':
        return { state: undefined, output: state };
      case 'set':
        return { state: input.value, output: state };
      default:
        return state === input.expected ? { state: input.value, output: true } : { state, output: false };
    }
  },
  key: (state) => (state === undefined ? 'nothing' : `=${state}`),
  changesNothing: ({ kind }, output) => kind === 'get' || kind === 'has' || output === false,
  partOf: ({ key }) => key,
});

const createMapClient = (client: WorkloadContext['client']): ReplicatedMapClient<string> =>
  new ReplicatedMapClient<string>(client, 'map').with({ consistency: 'linearizable' });

async function useMap({ client, name, random, record, round }: WorkloadContext): Promise<void> {
  const map = createMapClient(client);
  const key = `key/${Math.floor(random() * 3)}`;
  const value = `${name}/${round}`;
  const chance = random();
  if (chance < 0.2) await record({ kind: 'has', key }, () => map.has(key));
  else if (chance < 0.4) await record({ kind: 'set', key, value }, () => map.set(key, value));
  else if (chance < 0.55) await record({ kind: 'delete', key }, () => map.delete(key));
  else {
    const expected = await record({ kind: 'get', key }, () => map.get(key));
    const input = { kind: 'compareAndSet', key, expected, value } as const;
    await record(input, () => map.compareAndSet(key, expected, value));
  }
}

it('a map is linearizable under faults', async () => {
  let returned = 0;
  for (const seed of seeds(3, 21)) {
    const report = await simulate({
      seed,
      machines: { map: () => new ReplicatedMap() },
      workload: useMap,
      checks: [linearizable(model)],
      durationMs: 5_000,
      faultEveryMs: 1_000,
      settings: { snapshotEntries: 50, snapshotTailEntries: 10 },
    });
    returned += report.operations.returned;
  }
  expect(returned).toBeGreaterThan(100);
});

/** Receives all changes while subscribed and checks that versions have no gaps. */
class Watcher {
  last = 0;
  received = 0;
  readonly #changes: Subscription<ChangeOf<string>>;

  constructor(map: ReplicatedMapClient<string>) {
    this.#changes = map.onPrefixChanged('');
    this.#changes.ready.catch(() => undefined);
  }

  get hasEnded(): boolean {
    return this.#changes.status.kind === 'ended';
  }

  async run(onResult: (wrong: string) => void): Promise<void> {
    try {
      for await (const { version } of this.#changes) {
        if (this.last !== 0 && version !== this.last + 1) onResult(`${version} arrived after ${this.last}`);
        this.last = version;
        this.received += 1;
      }
    } catch {
      // The subscription has ended with an error; no change before it is missing.
    }
  }
}

it('a prefix subscription receives every change once and in order, and entries expire in time', async () => {
  let received = 0;
  let compared = 0;
  for (const seed of seeds(4, 31)) {
    const wrong: string[] = [];
    const watchers = new Map<string, Watcher>();
    await simulate({
      seed,
      machines: { map: () => new ReplicatedMap() },
      workload: async ({ client, name, random, record }) => {
        const map = createMapClient(client);
        const known = watchers.get(name);
        if (!known || known.hasEnded) {
          received += known?.received ?? 0;
          const watcher = new Watcher(map);
          watchers.set(name, watcher);
          void watcher.run((what) => wrong.push(what));
        }
        const key = `key/${Math.floor(random() * 5)}`;
        const ttlMs = 1 + Math.floor(random() * 500);
        if (random() < 0.6) await record({ key }, () => map.set(key, name, { ttlMs }));
        else if (random() < 0.7) await record({ key }, () => map.touch(key, ttlMs));
        else await record({ key }, () => map.delete(key));
      },
      lastRound: async ({ client, name, sleep }) => {
        const map = createMapClient(client);
        await sleep(1_500);
        // No command runs: expired entries disappear on their own.
        expect((await map.keysPage({ prefix: 'key/' })).keys).toEqual([]);
        const watcher = watchers.get(name);
        const version = await map.setIfVersion(`last/${name}`, 0, name);
        // A client that was disconnected for long retries with growing delays.
        for (let round = 0; round < 30; round++) {
          if (!watcher || watcher.last >= (version ?? 0)) break;
          await sleep(1_000);
        }
        if (!watcher || watcher.hasEnded || watcher.last === 0) return;
        expect(watcher.last).toBeGreaterThanOrEqual(version ?? Infinity);
        compared += 1;
      },
      durationMs: 10_000,
      faultEveryMs: 1_000,
      settings: { snapshotEntries: 50, snapshotTailEntries: 10 },
    });
    expect(wrong).toEqual([]);
    for (const watcher of watchers.values()) received += watcher.received;
  }
  expect(received).toBeGreaterThan(300);
  expect(compared).toBeGreaterThan(2);
});
