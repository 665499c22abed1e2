import { expect, it } from 'vitest';
import { sleep } from '../src/support/calls.js';
import { Barrier, LeaderElection, Lock, ReplicatedMapClient, Semaphore } from '../src/client.js';
import { ReplicatedMapClient as MapCalls } from '../src/map/generated/replicated-map.client.js';
import { ReplicatedMap } from '../src/index.js';
import { MachineLog } from './support/machine-log.js';
import { runScenario } from './support/scenario.js';

const never = (): Promise<never> => new Promise(() => undefined);

it('a signal in the options ends waits, but keeps no holder from releasing', () =>
  runScenario(async ({ client }) => {
    const controller = new AbortController();
    const { signal } = controller;
    const lock = new Lock(client, 'locks', 'a', { signal });
    const held = await lock.acquire();
    const permit = await new Semaphore(client, 'semaphores', 'a', { permits: 1, signal }).acquire();
    const leadership = await new LeaderElection(client, 'elections', 'a', { signal }).campaign();
    const waiting = lock.acquire().catch(String);
    await sleep(500);
    controller.abort(new Error('left'));
    expect(await waiting).toContain('left');
    expect([await held.release(), await permit.release(), await leadership.resign()]).toEqual([
      true,
      true,
      true,
    ]);
    expect(await new Lock(client, 'locks', 'a').tryAcquire()).toBeDefined();
  }));

it('maxHoldMs takes the lock from work that hangs', () =>
  runScenario(async ({ client }) => {
    const lock = new Lock(client, 'locks', 'a');
    let signal: AbortSignal | undefined;
    const hanging = lock
      .using((held) => ((signal = held.signal), never()), { maxHoldMs: 1_000 })
      .catch(String);
    expect(
      await lock.using(() => signal?.reason as unknown, { waitMs: 2_000, maxHoldMs: 100 }),
    ).toMatchObject({
      code: 'DeadlineExceeded',
    });
    expect(await hanging).toContain('lock a: the work has not ended within 1000 ms');
    await expect(lock.using(never, { maxHoldMs: 0 })).rejects.toThrow('maxHoldMs must be an integer');
  }));

it('a barrier with waitMs: 0 does not wait, and withdraws its party', () =>
  runScenario(async ({ client }) => {
    const barrier = new Barrier(client, 'barriers', 'a', { parties: 2 });
    await expect(barrier.wait({ waitMs: 0 })).rejects.toThrow('barrier a is not open');
    await sleep(500);
    expect(await barrier.state()).toBeUndefined();
  }));

it.each(['leaves with an aborted signal', 'is disposed'])('no party waits for one that %s', (how) =>
  runScenario(async ({ client }) => {
    const barrier = new Barrier(client, 'barriers', 'a', { parties: 2 });
    const [one, other] = await Promise.all([barrier.enter(), barrier.enter()]);
    if (how === 'is disposed') await one[Symbol.asyncDispose]();
    else await expect(one.leave({ signal: AbortSignal.abort(new Error('left')) })).rejects.toThrow('left');
    await other.leave({ waitMs: 1_000 });
    await other.leave();
    expect(await barrier.state()).toBeUndefined();
  }),
);

it('the watch of a prefix ends with the signal of its subscription', () =>
  runScenario(async ({ client }) => {
    const controller = new AbortController();
    const map = new ReplicatedMapClient(client, 'map', { signal: controller.signal });
    await map.onPrefixChanged('a', () => undefined);
    await map.onPrefixChanged('b').ready;
    controller.abort();
    await sleep(500);
    const calls = new MapCalls(client, 'map');
    expect([await calls.watch('c'), await calls.unwatch(1), await calls.unwatch(2)]).toEqual([
      3,
      false,
      false,
    ]);
  }));

it(
  'a session that has taken all prefix watches does not keep another from watching',
  { tags: 'slow' },
  () => {
    const log = new MachineLog(() => new ReplicatedMap());
    const [greedy, modest] = [log.open(), log.open()];
    for (let count = 0; count < 10_000; count++) log.command(greedy, 'watch', 'a');
    expect(log.command(modest, 'watch', 'b')).toBe(10_001);
    expect(() => log.command(greedy, 'watch', 'a')).toThrow('too many prefix subscriptions');
  },
);

it('a drain waits for work under a lock, which may take another one', () =>
  runScenario(async ({ client, spawn }) => {
    let result: Promise<unknown> | undefined;
    const child = spawn(async (own) => {
      result = new Lock(own, 'locks', 'a').using(async ({ signal, stopping }) => {
        void own.drain();
        await sleep(2_000);
        return new Lock(own, 'locks', 'b').using(() => [stopping.aborted, signal.aborted]);
      });
      await result;
    });
    await sleep(4_000);
    expect(await result).toEqual([true, false]);
    expect(await new Lock(client, 'locks', ['a', 'b']).holder()).toBeUndefined();
    child.kill();
  }));

it('3,000 locks and 500 waiters of one client take turns', { tags: 'long' }, () => {
  return runScenario(async ({ client }) => {
    const names = Array.from({ length: 3_000 }, (_, at) => `lock ${at}`);
    const held = await Promise.all(names.map((name) => new Lock(client, 'locks', name).acquire()));
    const first = new Lock(client, 'locks', 'lock 0');
    const turns = names.slice(0, 500).map(() => first.using(({ token }) => token));
    expect(await Promise.all(held.map((one) => one.release()))).not.toContain(false);
    const tokens = await Promise.all(turns);
    expect(tokens).toEqual(tokens.toSorted((left, right) => left - right));
  });
});
