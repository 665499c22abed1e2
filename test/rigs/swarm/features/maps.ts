import { ReplicatedMap } from '@decoraft/collections';
import { type ChangeOf, ReplicatedMapClient } from '@decoraft/collections/client';
import type { Cluster, Subscription } from 'decoraft/client';
import { choose, integerBetween, type WorkloadContext } from 'decoraft/internal/testing';
import { linearizable, sequentialModel } from 'decoraft/testing';
import { check, createViolation, type Feature, type Run } from '../feature.js';

const LASTING_KEYS = ['lasting/0', 'lasting/1', 'lasting/2'];
const EXPIRING_KEYS = ['expiring/0', 'expiring/1', 'expiring/2', 'expiring/3', 'expiring/4'];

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

const open = (client: Cluster) => new ReplicatedMapClient<string>(client, 'map');

/** A map is linearizable, its entries expire by themselves, and a subscriber receives each change once. */
export const maps: Feature = {
  name: 'maps',
  create({ fail, note }) {
    const writes = new Writes();
    let valueCount = 0;
    let finalVersion = 0;
    return {
      machines: { map: () => new ReplicatedMap() },
      checks: [linearizable(model)],
      use(context) {
        let watcher = new Watcher(context.client, writes, fail);
        return {
          async round() {
            if (watcher.hasEnded) watcher = new Watcher(context.client, writes, fail);
            const use = context.random() < 0.6 ? useLastingKey : useExpiringKey;
            await use(context, `${context.name}/${++valueCount}`, writes);
            if (watcher.version > 0) note();
          },
          verify() {
            const { hasEnded, version } = watcher;
            const finding = `a subscriber of the map stays at version ${version} of ${finalVersion}`;
            check(hasEnded || version === 0 || version >= finalVersion, 'gapless-events', finding);
            if (version >= finalVersion) watcher.assertNoRemovedEntry(writes);
          },
        };
      },
      async audit(client) {
        // This read comes first: expired entries must disappear without any command of a client.
        const { keys } = await open(client).keysPage({ prefix: 'expiring/' });
        check(keys.length === 0, 'entries-expire', `the map still has ${keys.join()}`);
        await open(client).set('last', '');
        finalVersion = (await open(client).getEntry('last'))?.version ?? Infinity;
      },
    };
  },
};

async function useLastingKey(
  { client, random, record }: WorkloadContext,
  value: string,
  writes: Writes,
): Promise<void> {
  const map = open(client);
  const key = choose(random, LASTING_KEYS);
  const chance = random();
  if (chance < 0.2) await record({ kind: 'has', key }, () => map.has(key));
  else if (chance < 0.4)
    await record({ kind: 'set', key, value }, () => writes.trackSet(value, () => map.set(key, value)));
  else if (chance < 0.55) await record({ kind: 'delete', key }, () => writes.trackDelete(map.delete(key)));
  else {
    const expected = await record({ kind: 'get', key }, () => map.get(key));
    await record({ kind: 'compareAndSet', key, expected, value }, () =>
      writes.track(
        value,
        () => map.compareAndSet(key, expected, value),
        () => expected,
      ),
    );
  }
}

async function useExpiringKey(
  { client, random }: WorkloadContext,
  value: string,
  writes: Writes,
): Promise<void> {
  const map = open(client);
  const key = choose(random, EXPIRING_KEYS);
  const ttlMs = integerBetween(random, 1, 500);
  if (random() < 0.6) await writes.trackSet(value, () => map.set(key, value, { ttlMs }));
  else if (random() < 0.7) await map.touch(key, ttlMs);
  else await writes.trackDelete(map.delete(key));
}

interface StoredWrite {
  readonly value: string;
  /** The value that the write has replaced; `undefined` if the key had none. */
  readonly previous: string | undefined;
  readonly begun: number;
  readonly returned: number;
}

/** The order in which the writes of all clients begin and return. Each has a value of its own. */
class Writes {
  /** The number of beginnings and returns so far. */
  step = 0;
  readonly beginnings = new Map<string, number>();
  /** The writes that have stored their value, in the order of their return. */
  readonly stored: StoredWrite[] = [];
  /** The values that a `delete` has returned. */
  readonly deleted = new Set<string | undefined>();

  trackSet(value: string, write: () => Promise<string | undefined>): Promise<string | undefined> {
    return this.track(value, write, (previous) => previous);
  }

  async trackDelete(deletion: Promise<string | undefined>): Promise<string | undefined> {
    const value = await deletion;
    this.deleted.add(value);
    return value;
  }

  async track<Result>(
    value: string,
    write: () => Promise<Result>,
    getPrevious: (result: Result) => string | undefined,
  ): Promise<Result> {
    const begun = ++this.step;
    this.beginnings.set(value, begun);
    const result = await write();
    if (result !== false)
      this.stored.push({ value, previous: getPrevious(result), begun, returned: ++this.step });
    return result;
  }
}

/** Subscribes to all keys. Checks that the versions rise, and that no write or removal is missing before a later write. */
class Watcher {
  /** The version of the last change; 0 before the first. */
  version = 0;
  readonly #changes: Subscription<ChangeOf<string>>;
  /** The values of the keys that have had a change; `undefined` after a removal. */
  readonly #values = new Map<string, string | undefined>();

  constructor(client: Cluster, writes: Writes, fail: Run['fail']) {
    this.#changes = open(client).onPrefixChanged('');
    // Faults and limits may end the subscription. The next round opens another one.
    this.#changes.ready.catch(() => undefined);
    this.#read(writes, fail).catch(() => undefined);
  }

  get hasEnded(): boolean {
    return this.#changes.status.kind === 'ended';
  }

  /** Finds a missing removal that no write has followed. Call it after the last change, when all entries have expired. */
  assertNoRemovedEntry({ deleted }: Writes): void {
    for (const [key, value] of this.#values) {
      const isKept = value !== undefined && (deleted.has(value) || EXPIRING_KEYS.includes(key));
      check(!isKept, 'gapless-events', `a subscriber of the map has not received the removal of ${value}`);
    }
  }

  async #read(writes: Writes, fail: Run['fail']): Promise<void> {
    const report = (finding: string): void => fail(createViolation('gapless-events', finding));
    const received = new Set<string>();
    /** For each received value, the earlier value of its key, if the key has had a change before. */
    const replaced = new Map<string, string | undefined>();
    let firstStep: number | undefined;
    let checkedCount = 0;
    for await (const change of this.#changes) {
      if (change.version <= this.version)
        report(`version ${change.version} of the map arrived after ${this.version}`);
      this.version = change.version;
      firstStep ??= writes.step;
      if (change.kind === 'set' && this.#values.has(change.key))
        replaced.set(change.value, this.#values.get(change.key));
      this.#values.set(change.key, change.kind === 'set' ? change.value : undefined);
      if (change.kind !== 'set') continue;
      received.add(change.value);
      const beginning = writes.beginnings.get(change.value) ?? 0;
      for (const { begun, previous, returned, value } of writes.stored.slice(checkedCount)) {
        if (returned > beginning) break;
        checkedCount += 1;
        if (begun > firstStep && !received.has(value))
          report(`a subscriber of the map has received ${change.value}, but not the earlier ${value}`);
        if (replaced.has(value) && replaced.get(value) !== previous)
          report(`${value} has replaced ${previous}, but ${replaced.get(value)} for a subscriber of the map`);
      }
    }
  }
}
