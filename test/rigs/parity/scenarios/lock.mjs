import { Lock } from '@decoraft/collections/client';
import { Gate, sleep, until } from '../observe.mjs';

export const pages = ['docs/coordination/locks.md'];

/** `isFree` tries a lock from another client, without waiting. */
export const setUp = {
  async theirs(world) {
    const { default: Redlock } = await import('redlock');
    const connect = () => Promise.all(['a', 'b', 'c'].map((name) => world.connectRedis(name)));
    const other = new Redlock(await connect(), { retryCount: 0 });
    const isFree = (name = 'printer') =>
      other
        .acquire([name], 5_000)
        .then((held) => held.release())
        .then(
          () => true,
          () => false,
        );
    return { Redlock, redlock: new Redlock(await connect()), isFree };
  },
  async ours(world) {
    const [cluster, other] = [await world.connect({ sessionTimeoutMs: 5_000 }), await world.connect()];
    const isFree = async (name = 'printer') =>
      (await (await new Lock(other, 'locks', name).tryAcquire())?.release()) ?? false;
    return { cluster, lock: new Lock(cluster, 'locks', 'printer'), isFree };
  },
};

export const scenarios = [
  {
    rows: [
      "redlock.acquire(['printer'], 5000) | lock.acquire()",
      "new Redlock([a, b, c]) | const lock = new Lock(cluster, 'locks', 'printer')",
      'held.release() | held.release(), or await using',
      '{ retryCount: 0 } | lock.tryAcquire()',
    ],
    async theirs({ isFree, redlock }) {
      const held = await redlock.acquire(['printer'], 5_000);
      return [await isFree(), await held.release().then(() => isFree())];
    },
    async ours({ isFree, lock }) {
      await (await lock.acquire()).release();
      const held = await lock.acquire();
      return [await isFree(), await held[Symbol.asyncDispose]().then(() => isFree())];
    },
    both: [false, true],
  },
  {
    rows: [
      'held.extend(5000) | automatic',
      "redlock.using(['printer'], 5000, (signal) => …) | lock.using(({ signal, token }) => …)",
    ],
    async theirs({ isFree, redlock }) {
      await redlock.acquire(['plain'], 2_000);
      await (await redlock.acquire(['extended'], 2_000)).extend(60_000);
      const check = () => Promise.all(['printer', 'extended', 'plain'].map(isFree));
      const [using, extended, plain] = await redlock.using(
        ['printer'],
        2_000,
        { automaticExtensionThreshold: 1_500 },
        () => sleep(3_000).then(check),
      );
      return { isFree: { using, extended, plain, afterUsing: await isFree() } };
    },
    async ours({ cluster, isFree, lock }) {
      await new Lock(cluster, 'locks', 'plain').acquire();
      // Longer than the session timeout.
      const [using, plain] = await lock.using(() =>
        sleep(7_000).then(() => Promise.all(['printer', 'plain'].map(isFree))),
      );
      return { isFree: { using, plain, afterUsing: await isFree() } };
    },
    differ: [
      { isFree: { using: false, extended: false, plain: true, afterUsing: true } },
      { isFree: { using: false, plain: false, afterUsing: true } },
    ],
  },
  {
    rows: ["a lock's duration | maxHoldMs of using"],
    async theirs({ isFree, redlock }) {
      await redlock.acquire(['printer'], 2_000);
      return [await isFree(), await until(isFree)];
    },
    async ours({ isFree, lock, world }) {
      const hanging = new Gate();
      world.defer(hanging.open);
      lock.using(hanging.pass, { maxHoldMs: 2_000 }).catch(() => undefined);
      await hanging.reached();
      return [await isFree(), await until(isFree)];
    },
    both: [false, true],
  },
  {
    rows: ['aborts when an extension fails | aborts before the lock can pass on'],
    // Both holders are cut off in silence. An extension that has no response does not fail.
    async theirs({ isFree, Redlock, world }) {
      const proxies = await Promise.all(['a', 'b', 'c'].map((name) => world.connectRedisThroughProxy(name)));
      const gate = new Gate();
      world.defer(gate.open);
      new Redlock(proxies.map(({ redis }) => redis))
        .using(['printer'], 2_000, gate.pass)
        .catch(() => undefined);
      const signal = await gate.reached();
      for (const { cut } of proxies) cut();
      const abortsBeforeFree = await until(isFree).then(() => signal.aborted);
      for (const { heal } of proxies) heal();
      return { abortsBeforeFree, abortsAtLast: await until(() => signal.aborted) };
    },
    async ours({ isFree, world }) {
      const { cluster, cut, heal } = await world.connectThroughProxy();
      const { signal } = await new Lock(cluster, 'locks', 'printer').acquire();
      cut();
      const abortsBeforeFree = await until(isFree).then(() => signal.aborted);
      heal();
      return { abortsBeforeFree, abortsAtLast: await until(() => signal.aborted) };
    },
    differ: [
      { abortsBeforeFree: false, abortsAtLast: true },
      { abortsBeforeFree: true, abortsAtLast: true },
    ],
  },
  {
    rows: ['no fencing token | token'],
    async theirs({ redlock }) {
      const getValue = () =>
        redlock.acquire(['printer'], 5_000).then((held) => held.release().then(() => held.value));
      const [first, second] = [await getValue(), await getValue()];
      return { grows: Number(second) > Number(first) };
    },
    async ours({ lock }) {
      const [first, second] = [
        await lock.using(({ token }) => token),
        await lock.using(({ token }) => token),
      ];
      return { grows: second > first };
    },
    differ: [{ grows: false }, { grows: true }],
  },
  {
    rows: ['waits by retrying | waits in order of arrival'],
    async theirs({ redlock }) {
      const [held, order] = [await redlock.acquire(['printer'], 60_000), []];
      const wait = (name, retryDelay) =>
        redlock.using(['printer'], 5_000, { retryDelay, retryCount: -1 }, async () => order.push(name));
      await Promise.all([
        wait('early', 2_000),
        sleep(200).then(() => wait('late', 50)),
        sleep(400).then(() => held.release()),
      ]);
      return order;
    },
    async ours({ lock }) {
      const [held, order] = [await lock.acquire(), []];
      const wait = (name) => lock.using(() => order.push(name));
      await Promise.all([
        wait('early'),
        sleep(200).then(() => wait('late')),
        sleep(400).then(() => held.release()),
      ]);
      return order;
    },
    differ: [
      ['late', 'early'],
      ['early', 'late'],
    ],
  },
  {
    rows: ['{ retryCount: 10, retryDelay: 200 } | { waitMs: 2_000 }'],
    async theirs({ redlock }) {
      const acquire = () => redlock.acquire(['printer'], 60_000, { retryCount: 10, retryDelay: 200 });
      return waitTwice(acquire);
    },
    ours: ({ lock }) => waitTwice(() => lock.acquire({ waitMs: 2_000 })),
    both: { releasedInTime: 'acquired', neverReleased: 'refused' },
  },
  {
    rows: ["redlock.acquire(['a', 'b'], 5000) | new Lock(cluster, 'locks', ['a', 'b']).acquire()"],
    async theirs({ isFree, redlock }) {
      await redlock.acquire(['a', 'b'], 60_000);
      const overlapping = await redlock.acquire(['c', 'b'], 60_000, { retryCount: 0 }).catch(() => undefined);
      return { overlapping, isFree: [await isFree('a'), await isFree('b'), await isFree('c')] };
    },
    async ours({ cluster, isFree }) {
      await new Lock(cluster, 'locks', ['a', 'b']).acquire();
      const overlapping = await new Lock(cluster, 'locks', ['c', 'b']).tryAcquire();
      return { overlapping, isFree: [await isFree('a'), await isFree('b'), await isFree('c')] };
    },
    both: { overlapping: undefined, isFree: [false, false, true] },
  },
];

async function waitTwice(acquire) {
  const wait = () =>
    acquire().then(
      () => 'acquired',
      () => 'refused',
    );
  const held = await acquire();
  const [releasedInTime] = await Promise.all([wait(), sleep(500).then(() => held.release())]);
  return { releasedInTime, neverReleased: await wait() };
}
