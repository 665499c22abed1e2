import { expect, it } from 'vitest';
import { DecoraftError, EventEmitter, systemClock } from '../../../src/toolkit/base/index.js';
import type { Cluster } from '../../../src/toolkit/client/index.js';
import { Restorer } from '../../../src/toolkit/client/restorer.js';
import {
  type MembershipChanges,
  type MembershipView,
  Observer,
} from '../../../src/features/membership/index.js';

const groupCreated = (version: number, group: string): MembershipChanges => ({
  version,
  changes: [{ kind: 'group-created', version, group }],
});

const createView = (...names: readonly string[]): MembershipView => ({
  version: names.length,
  members: [],
  groups: names.map((name, at) => ({ name, members: [], createdVersion: at + 1 })),
});

/**
 * A cluster with scripted subscriptions. Each has its events, its end, and the view that queries return
 * meanwhile.
 */
class ScriptedCluster {
  readonly cluster: Cluster;
  #at = -1;

  constructor(
    subscriptions: readonly {
      readonly view: MembershipView;
      readonly events: readonly MembershipChanges[];
      readonly end: DecoraftError | undefined;
    }[],
  ) {
    const subscribe = () => {
      const subscription = subscriptions[++this.#at];
      const { promise: closed, resolve: close } = Promise.withResolvers<void>();
      return {
        ready: Promise.resolve(),
        status: { kind: 'live' },
        onStatusChanged: () => undefined,
        close: () => Promise.resolve(close()),
        async *[Symbol.asyncIterator]() {
          yield* subscription?.events ?? [];
          if (subscription?.end) throw subscription.end;
          await closed;
        },
      };
    };
    const query = (): Promise<unknown> => Promise.resolve(subscriptions[this.#at]?.view);
    const restorer = new Restorer({
      clock: systemClock,
      random: () => 0,
      runAsUser: (attempt) => attempt(),
      warn: () => undefined,
    });
    const declare = restorer.declare.bind(restorer);
    this.cluster = Object.assign(new EventEmitter(), {
      subscribe,
      query,
      declare,
      clusterId: 1,
    }) as unknown as Cluster;
  }
}

it('a reader that changes its records changes them for no other reader', async () => {
  const events = [groupCreated(2, 'b')];
  const { cluster } = new ScriptedCluster([{ view: createView('a'), events, end: undefined }]);
  const observer = await Observer.open(cluster);
  const received: number[] = [];
  observer.onChange((change) => Object.assign(change, { version: 0 }));
  observer.onChange(({ version }) => received.push(version));
  await observer.reached(2);
  for (const group of [observer.group('a')!, ...observer.groups])
    (group.members as string[]).push('stranger');
  expect([received, observer.view()]).toEqual([[2], createView('a', 'b')]);
  await observer.close();
});

it('listeners only receive changes that are newer than the loaded view', async () => {
  const events = [groupCreated(1, 'a'), groupCreated(2, 'b'), groupCreated(3, 'c')];
  const { cluster } = new ScriptedCluster([{ view: createView('a', 'b'), events, end: undefined }]);
  const observer = await Observer.open(cluster);
  const received: number[] = [];
  observer.onChange(({ version }) => received.push(version));
  await observer.reached(3);
  expect(received).toEqual([3]);
  expect(observer.groups.map(({ name }) => name)).toEqual(['a', 'b', 'c']);
  await observer.close();
});

it.each([
  [
    'the cluster ended the subscription',
    [groupCreated(2, 'b')],
    new DecoraftError('SubscriptionOverflow', 'too slow'),
  ],
  ['a version is missing', [groupCreated(2, 'b'), groupCreated(4, 'd')], undefined],
])(
  'when %s, the view is loaded again, reset listeners are called and loops throw',
  async (_title, events, end) => {
    const after = createView('a', 'b', 'c', 'd', 'e');
    const { cluster } = new ScriptedCluster([
      { view: createView('a'), events, end },
      { view: after, events: [groupCreated(6, 'f')], end: undefined },
    ]);
    const observer = await Observer.open(cluster);
    const [received, resets]: [number[], unknown[]] = [[], []];
    observer.onChange(({ version }) => received.push(version));
    observer.onReset((reset) => resets.push(reset));
    const loop = (async () => {
      const seen: number[] = [];
      try {
        for await (const { version } of observer) seen.push(version);
      } catch (thrown) {
        return { seen, code: DecoraftError.from(thrown).code };
      }
      return { seen };
    })();
    await observer.reached(6);
    expect(await loop).toEqual({ seen: [2], code: 'SubscriptionOverflow' });
    expect(resets).toEqual([{ from: 2, view: after }]);
    expect(received).toEqual([2, 6]);
    await observer.close();
  },
);
