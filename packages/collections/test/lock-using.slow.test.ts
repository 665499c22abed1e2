import { expect, it } from 'vitest';
import { sleep } from '../src/support/calls.js';
import { Lock } from '../src/client.js';
import { MORTAL, runScenario } from './support/scenario.js';

it('using() holds a lock beyond the session timeout, releases it after an error, and reports its loss', () =>
  runScenario(async ({ client, spawn }) => {
    let error: unknown;
    const child = spawn(
      (own) =>
        new Lock(own, 'locks', 'a')
          .using(() => sleep(15_000).then(() => own.close()))
          .catch((thrown: unknown) => (error = thrown)),
      MORTAL,
    );
    const lock = new Lock(client, 'locks', 'a');
    await sleep(14_000);
    expect(await lock.tryAcquire()).toBeUndefined();
    await expect(lock.using(() => Promise.reject(new Error('jam')))).rejects.toThrow('jam');
    expect(await lock.using(() => 7, { waitMs: 0 })).toBe(7);
    expect(String(error)).toContain('lock a was lost');
    child.kill();
  }));

it('a lock of several names is granted as a whole, in order of arrival, and without deadlock', () =>
  runScenario(async ({ client }) => {
    const lock = (...names: string[]) => new Lock(client, 'locks', names);
    const held = await lock('b').acquire();
    expect(await lock('a', 'b').tryAcquire()).toBeUndefined();
    const impatient = lock('a', 'b').acquire({ waitMs: 500 }).catch(String);
    await lock('a').using(async () => expect(await impatient).toContain('lock a, b: timed out'));

    const alsoHeld = await lock('a').acquire();
    const order: string[] = [];
    const locks = [lock('a', 'b'), lock('b', 'a', 'a'), lock('a')];
    const used = Promise.all(locks.map((each) => each.using(() => order.push(each.name))));
    await sleep(500);
    await alsoHeld.release();
    expect([order, await lock('a').holder(), await lock('a', 'b').waiting()]).toEqual([[], undefined, 3]);
    await held.release();
    await used;
    expect(order).toEqual(['a, b', 'b, a, a', 'a']);
    await expect(lock().acquire()).rejects.toThrow('1 to 100 names, got 0');
  }));

it('an unknown option is refused, instead of waiting without a limit', () =>
  runScenario(async ({ client }) => {
    const lock = new Lock(client, 'locks', 'a');
    await lock.acquire();
    const acquired = lock.acquire({ timeoutMs: 200 } as never);
    await expect(acquired).rejects.toThrow('lock a: unknown option timeoutMs; use waitMs, signal');
  }));

it('work that first reads its signals after the loss of the lock, through a spread, sees the loss', () =>
  runScenario(async ({ client, spawn }) => {
    let copy: unknown;
    const child = spawn((own) =>
      new Lock(own, 'locks', 'a').using((held) => own.close().then(() => (copy = { ...held }))).catch(String),
    );
    await sleep(3_000);
    expect(await new Lock(client, 'locks', 'a').holder()).toBeUndefined();
    expect(copy).toMatchObject({ signal: { aborted: true }, stopping: { aborted: false } });
    child.kill();
  }));
