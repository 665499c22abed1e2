/** The commands of a holder that has lost its lock fail. `stalled-holders.process.test.ts` freezes a real one. */
/* oxlint-disable no-underscore-dangle -- A variable of `await using` that is never read needs this prefix. */
import {
  Barrier,
  Cache,
  CounterClient,
  Cron,
  LeaderElection,
  Lock,
  Queue,
  ReplicatedMapClient,
  type UsingOptions,
  type WorkSignals,
  Semaphore,
} from '@decoraft/collections/client';
import type { Cluster, ConnectOptions, Interceptor } from 'decoraft/client';
import { Member, Observer } from 'decoraft/membership';
import { expect, it } from 'vitest';
import { catchError } from '../site.js';
import { SESSION_MS, World } from './world.js';

async function start(options?: ConnectOptions) {
  const world = await World.start();
  const own = await world.connect(options);
  const counter = new CounterClient(own, 'count');
  const expire = async (): Promise<void> => {
    await world.expire();
    await world.pass(2_000);
  };
  return {
    world,
    own,
    counter,
    expire,
    read: () => world.run(new CounterClient(world.other, 'count').get()),
  };
}

const fenced = (lost: string) => ({ code: 'SessionExpired', mayHaveHappened: false, data: { lost } });

const HOLDERS: Record<string, (own: Cluster) => Promise<AsyncDisposable>> = {
  'lock a': (own) => new Lock(own, 'locks', 'a').acquire(),
  'semaphore a': (own) => new Semaphore(own, 'semaphores', 'a', { permits: 1 }).acquire(),
  'the leadership of a': (own) => new LeaderElection(own, 'elections', 'a').campaign(),
};

it.each(Object.entries(HOLDERS))(
  'all commands fail after the loss of %s, until its release',
  async (what, hold) => {
    const { counter, expire, own, world } = await start();
    const held = await world.run(hold(own));
    await expire();
    const inOtherGroup = new CounterClient(own.group('other'), 'count');
    for (const client of [counter, counter, counter.with({ actAs: { id: 'dan' } }), inOtherGroup])
      expect(await world.run(catchError(client.increment(1)))).toMatchObject(fenced(what));
    expect(await world.run(counter.get())).toBe(0);
    await held[Symbol.asyncDispose]();
    expect(await world.run(counter.increment(1))).toBe(1);
  },
);

it('work that hangs after its loss stays fenced, but blocks its connection for only 10 s', async () => {
  const { counter, expire, own, world } = await start();
  const stall = Promise.withResolvers<void>();
  const failures: unknown[] = [];
  const using = catchError(
    new Lock(own, 'locks', 'a').using(async () => {
      await stall.promise;
      for (const amount of [10, 20]) failures.push(await catchError(counter.increment(amount)));
    }),
  );
  await world.pass(500);
  await expire();
  expect(await world.run(catchError(counter.increment(1)))).toMatchObject(fenced('lock a'));
  await world.pass(10_000);
  expect(await world.run(counter.increment(1))).toBe(1);
  stall.resolve();
  expect(await world.run(using)).toMatchObject({ code: 'SessionExpired' });
  expect(failures).toMatchObject([fenced('lock a'), fenced('lock a')]);
  expect(await world.run(counter.increment(1))).toBe(2);
});

it('a branch that outlives the work of a lost lock stays fenced', async () => {
  const { counter, expire, own, world } = await start();
  const [first, second] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let straggler: Promise<unknown> | undefined;
  const using = catchError(
    new Lock(own, 'locks', 'a').using(() => {
      straggler = catchError(second.promise.then(() => counter.increment(10)));
      return Promise.all([straggler, first.promise.then(() => counter.increment(20))]);
    }),
  );
  await world.pass(500);
  await expire();
  first.resolve();
  expect(await world.run(using)).toMatchObject(fenced('lock a'));
  second.resolve();
  expect(await world.run(straggler!)).toMatchObject(fenced('lock a'));
  expect(await world.run(counter.increment(1))).toBe(1);
});

it('the commands of work that has exceeded maxHoldMs fail', async () => {
  const { counter, own, world } = await start();
  const stall = Promise.withResolvers<void>();
  let late: Promise<unknown> | undefined;
  const work = () => (late = catchError(stall.promise.then(() => counter.increment(10))));
  const using = catchError(new Lock(own, 'locks', 'a').using(work, { maxHoldMs: 1_000 }));
  expect(await world.run(using)).toMatchObject({ code: 'DeadlineExceeded' });
  await world.run(new Lock(world.other, 'locks', 'a').acquire());
  stall.resolve();
  expect(await world.run(late!)).toMatchObject(fenced('lock a'));
  expect(await world.run(counter.increment(1))).toBe(1);
});

interface Usable {
  using<Result>(
    work: (signals: WorkSignals) => Result | Promise<Result>,
    options?: UsingOptions,
  ): Promise<Result>;
}

const USABLES: Record<string, (own: Cluster) => Usable> = {
  'lock a': (own) => new Lock(own, 'locks', 'a'),
  'semaphore a': (own) => new Semaphore(own, 'semaphores', 'a', { permits: 1 }),
  'the leadership of a': (own) => new LeaderElection(own, 'elections', 'a'),
};

/** Runs `first` under a resource, and `late` in the same work after `maxHoldMs`. Returns the result of `late`. */
async function overrun<Result>(
  world: World,
  resource: Usable,
  late: () => Promise<Result>,
  first?: () => Promise<unknown>,
): Promise<Result> {
  const stall = Promise.withResolvers<void>();
  let result: Promise<Result> | undefined;
  const work = async (): Promise<Result> => {
    await first?.();
    result = stall.promise.then(late);
    return result;
  };
  expect(await world.run(catchError(resource.using(work, { maxHoldMs: 1_000 })))).toMatchObject({
    code: 'DeadlineExceeded',
  });
  stall.resolve();
  return world.run(result!);
}

it.each(Object.entries(USABLES))(
  'a slow round under %s stays fenced, but not the rounds that it starts',
  async (what, create) => {
    const { counter, own, world } = await start();
    const outcomes = await overrun(world, create(own), async () => [
      await create(own).using(() => counter.increment(1)),
      await catchError(counter.increment(10)),
      await catchError(new Lock(own, 'locks', 'b').using(() => counter.increment(10))),
      await own.leaveFences(() => counter.increment(1)),
    ]);
    expect(outcomes).toMatchObject([1, fenced(what), fenced(what), 2]);
  },
);

it('a round under two nested locks recovers from the loss of the inner one', async () => {
  const { counter, own, world } = await start();
  const [outer, inner] = [new Lock(own, 'locks', 'a'), new Lock(own, 'locks', 'b')];
  const nested: Usable = { using: (work, options) => outer.using(() => inner.using(work, options)) };
  const outcomes = await overrun(world, nested, async () => [
    await nested.using(() => counter.increment(1)),
    await catchError(counter.increment(10)),
  ]);
  expect(outcomes).toMatchObject([1, fenced('lock b')]);
});

it('lost work cannot join as a member, which would replace that of its successor', async () => {
  const { own, world } = await start();
  const join = () => catchError(Member.join(own, { id: 'coordinator', address: 'old' }));
  expect(await overrun(world, new Lock(own, 'locks', 'a'), join)).toMatchObject(fenced('lock a'));
});

it('the abort listener of a campaign without a block can campaign again, and write', async () => {
  const { counter, expire, own, world } = await start();
  const election = new LeaderElection(own, 'elections', 'a');
  const first = await world.run(election.campaign());
  const online = Promise.withResolvers<void>();
  const leadAgain = async (): Promise<number> => {
    await online.promise;
    await first.resign();
    await election.campaign();
    return counter.increment(1);
  };
  const written = new Promise((resolve) =>
    first.signal.addEventListener('abort', () => resolve(leadAgain())),
  );
  await expire();
  online.resolve();
  expect(await world.run(written)).toBe(1);
});

it('workers, members and caches that lost work has started continue, but its callbacks are fenced', async () => {
  const { counter, own, world } = await start();
  const queue = new Queue<number>(own, 'queues', 'jobs');
  const cache = new Cache<number>(own, 'store');
  const [fromQueue, fromCron, fromCallback, loaded] = [
    Promise.withResolvers<unknown>(),
    Promise.withResolvers<unknown>(),
    Promise.withResolvers<unknown>(),
    Promise.withResolvers<number>(),
  ];
  let member: Member | undefined;
  const startAll = async (): Promise<void> => {
    queue.consume(() => fromQueue.resolve(counter.increment(1))).catch(() => undefined);
    await new Cron(own, 'cron').schedule('yearly', '0 0 1 1 *', () => fromCron.resolve(counter.increment(1)))
      .ready;
    member = await Member.join(own, { address: 'ada', timeoutMs: 2_000 });
    void cache.getOrLoad('key', () => loaded.promise);
    await new ReplicatedMapClient(own, 'map').onPrefixChanged('key', () =>
      fromCallback.resolve(catchError(counter.increment(10))),
    );
  };
  await overrun(world, new Lock(own, 'locks', 'a'), async () => loaded.resolve(7), startAll);
  await world.run(queue.enqueue(1));
  expect(await world.run(fromQueue.promise)).toBe(1);
  await world.run(new Cron(own, 'cron').trigger('yearly'));
  expect(await world.run(fromCron.promise)).toBe(2);
  await world.run(new ReplicatedMapClient(own, 'map').set('key', 1));
  expect(await world.run(fromCallback.promise)).toMatchObject(fenced('lock a'));
  await world.pass(5_000);
  expect([member!.lease.isValid, await world.run(cache.get('key'))]).toEqual([true, 7]);
});

const DISPOSABLES: Record<string, (own: Cluster, world: World) => Promise<AsyncDisposable>> = {
  'a callback': (own) => new ReplicatedMapClient(own, 'map').onPrefixChanged('key', () => undefined),
  'a subscription to a prefix': async (own) => new ReplicatedMapClient(own, 'map').onPrefixChanged('key'),
  'a barrier': (own) => new Barrier(own, 'barriers', 'a', { parties: 1 }).enter(),
  'a member': (own) => Member.join(own, { address: 'ada' }),
  'an observer': (own) => Observer.open(own),
  'a connection': (_own, world) => world.connect(),
  'another lock': (own) => new Lock(own, 'locks', 'b').acquire(),
};

it.each(Object.entries(DISPOSABLES))(
  'the code after a lost block that also has %s is not fenced',
  async (_what, open) => {
    const { counter, expire, own, world } = await start();
    const stall = Promise.withResolvers<void>();
    const run = async (): Promise<number> => {
      {
        await using _held = await new Lock(own, 'locks', 'a').acquire();
        await using _first = await open(own, world);
        await using _second = new LeaderElection(own, 'elections', 'a').onLeaderChanged();
        await stall.promise;
      }
      return counter.increment(1);
    };
    const running = run();
    await world.pass(1_000);
    await expire();
    stall.resolve();
    expect(await world.run(running)).toBe(1);
  },
);

it('the end of an inner block does not free a branch of a lost block', async () => {
  const { counter, expire, own, world } = await start();
  const [stall, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let straggler: Promise<unknown> | undefined;
  const run = async (): Promise<void> => {
    await using _held = await new Lock(own, 'locks', 'a').acquire();
    {
      await using _events = new LeaderElection(own, 'elections', 'a').onLeaderChanged();
      await stall.promise;
    }
    straggler = catchError(released.promise.then(() => counter.increment(10)));
  };
  const running = run();
  await world.pass(1_000);
  await expire();
  stall.resolve();
  await world.run(running);
  released.resolve();
  expect(await world.run(straggler!)).toMatchObject(fenced('lock a'));
});

it('members and ephemeral entries return while a lost lock is not released', async () => {
  const { own, world } = await start();
  const member = await world.run(Member.join(own, { address: 'ada', timeoutMs: 2_000 }));
  await world.run(new ReplicatedMapClient(own, 'map').set('api', 'ada', { ephemeral: true }));
  await world.run(new Lock(own, 'locks', 'a').acquire());
  await world.expire();
  await world.pass(5_000);
  const value = await world.run(new ReplicatedMapClient(world.other, 'map').get('api'));
  expect([member.lease.isValid, value]).toEqual([true, 'ada']);
});

it("an interceptor cannot repeat a holder's command in the next session", async () => {
  const repeat: Interceptor = (send) => (request) => send(request).catch(() => send(request));
  const { counter, own, read, world } = await start({ interceptors: [repeat] });
  await world.run(new Lock(own, 'locks', 'a').acquire());
  let adding: Promise<unknown> | undefined;
  await world.expire({
    before: async () => void (adding = catchError(counter.with({ timeoutMs: 60_000 }).increment(1))),
  });
  expect([await world.run(adding!), await read()]).toMatchObject([fenced('lock a'), 0]);
});

it("a holder's command in another session fails if it runs before the timer that ends the lock", async () => {
  const world = await World.start();
  const { clock } = world.cluster;
  let frozenMs = 0;
  const own = await world.connect({
    clock: {
      now: () => clock.now(),
      after: clock.after.bind(clock),
      monotonicMs: () => clock.monotonicMs() + frozenMs,
    },
  });
  await world.run(new Lock(own, 'locks', 'a').acquire());
  frozenMs = SESSION_MS;
  const asUser = new CounterClient(own, 'count', { actAs: { id: 'dan' } });
  expect(await world.run(catchError(asUser.increment(1)))).toMatchObject(fenced('lock a'));
});

it('a holder in doubt can release one lock while another is still lost', async () => {
  const { own, world } = await start({ sessionTimeoutMs: 30_000 });
  const [first] = await world.run(
    Promise.all(['a', 'b'].map((name) => new Lock(own, 'locks', name).acquire())),
  );
  await world.whileOffline(() => world.cluster.until('the doubt', () => first!.signal.aborted));
  expect(await world.run(first!.release())).toBe(true);
});
