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
    let writes = 0;
    let finalVersion = 0;
    return {
      machines: { map: () => new ReplicatedMap() },
      checks: [linearizable(model)],
      use(context) {
        let watcher = new Watcher(context.client, fail);
        return {
          async round() {
            if (watcher.hasEnded) watcher = new Watcher(context.client, fail);
            const use = context.random() < 0.6 ? useLastingKey : useExpiringKey;
            await use(context, `${context.name}/${++writes}`);
            if (watcher.version > 0) note();
          },
          verify() {
            const { hasEnded, version } = watcher;
            const finding = `a subscriber of the map stays at version ${version} of ${finalVersion}`;
            check(hasEnded || version === 0 || version >= finalVersion, 'gapless-events', finding);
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

async function useLastingKey({ client, random, record }: WorkloadContext, value: string): Promise<void> {
  const map = open(client);
  const key = choose(random, LASTING_KEYS);
  const chance = random();
  if (chance < 0.2) await record({ kind: 'has', key }, () => map.has(key));
  else if (chance < 0.4) await record({ kind: 'set', key, value }, () => map.set(key, value));
  else if (chance < 0.55) await record({ kind: 'delete', key }, () => map.delete(key));
  else {
    const expected = await record({ kind: 'get', key }, () => map.get(key));
    await record({ kind: 'compareAndSet', key, expected, value }, () =>
      map.compareAndSet(key, expected, value),
    );
  }
}

async function useExpiringKey({ client, random }: WorkloadContext, value: string): Promise<void> {
  const map = open(client);
  const key = choose(random, EXPIRING_KEYS);
  const ttlMs = integerBetween(random, 1, 500);
  if (random() < 0.6) await map.set(key, value, { ttlMs });
  else if (random() < 0.7) await map.touch(key, ttlMs);
  else await map.delete(key);
}

/** Subscribes to all keys, and checks that the versions of their changes have no gaps. */
class Watcher {
  /** The version of the last change; 0 before the first. */
  version = 0;
  readonly #changes: Subscription<ChangeOf<string>>;

  constructor(client: Cluster, fail: Run['fail']) {
    this.#changes = open(client).onPrefixChanged('');
    // Faults and limits may end the subscription. The next round opens another one.
    this.#changes.ready.catch(() => undefined);
    this.#read(fail).catch(() => undefined);
  }

  get hasEnded(): boolean {
    return this.#changes.status.kind === 'ended';
  }

  async #read(fail: Run['fail']): Promise<void> {
    for await (const { version } of this.#changes) {
      if (this.version !== 0 && version !== this.version + 1)
        fail(
          createViolation('gapless-events', `version ${version} of the map arrived after ${this.version}`),
        );
      this.version = version;
    }
  }
}
