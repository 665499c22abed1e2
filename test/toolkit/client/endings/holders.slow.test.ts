/** The commands of a holder that has lost its lock fail. `stalled-holders.process.test.ts` freezes a real one. */
import {
  CounterClient,
  LeaderElection,
  Lock,
  ReplicatedMapClient,
  Semaphore,
} from '@decoraft/collections/client';
import type { Cluster, ConnectOptions, Interceptor } from 'decoraft/client';
import { createDeferred } from 'decoraft/internal/base';
import { Member } from 'decoraft/membership';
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

it('only the commands of the work fail after Lock.using has lost its lock', async () => {
  const { counter, expire, own, world } = await start();
  const stall = createDeferred<void>();
  const failures: unknown[] = [];
  const using = catchError(
    new Lock(own, 'locks', 'a').using(async () => {
      await stall.promise;
      for (const amount of [10, 20]) failures.push(await catchError(counter.increment(amount)));
    }),
  );
  await world.pass(500);
  await expire();
  expect(await world.run(counter.increment(1))).toBe(1);
  stall.resolve();
  expect(await world.run(using)).toMatchObject({ code: 'SessionExpired' });
  expect(failures).toMatchObject([fenced('lock a'), fenced('lock a')]);
  expect(await world.run(counter.increment(1))).toBe(2);
});

it('a branch that outlives the work of a lost lock stays fenced', async () => {
  const { counter, expire, own, world } = await start();
  const [first, second] = [createDeferred<void>(), createDeferred<void>()];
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
  const stall = createDeferred<void>();
  let late: Promise<unknown> | undefined;
  const work = () => (late = catchError(stall.promise.then(() => counter.increment(10))));
  const using = catchError(new Lock(own, 'locks', 'a').using(work, { maxHoldMs: 1_000 }));
  expect(await world.run(using)).toMatchObject({ code: 'DeadlineExceeded' });
  await world.run(new Lock(world.other, 'locks', 'a').acquire());
  stall.resolve();
  expect(await world.run(late!)).toMatchObject(fenced('lock a'));
  expect(await world.run(counter.increment(1))).toBe(1);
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
