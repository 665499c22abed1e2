import { expect, it } from 'vitest';
import { sleep } from '../src/calls.js';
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
