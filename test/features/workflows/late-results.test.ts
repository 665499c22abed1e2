/** An attempt of a service step that has timed out may still succeed. */
import { expect, it } from 'vitest';
import { withoutVersionsAfter } from '../../semantics/next-version.js';
import { type Code, startFlow } from './flows.js';
import type { Gateway } from './gateway.service.js';

const charge: Code = function* () {
  return yield* this.service<Gateway>('gateway').charge(1, 'silent');
};

it.each([
  ['during the backoff', 30_050, 1],
  ['during the next attempt', 32_000, 2],
  ['after a further timeout', 100_000, 3],
])(
  'the first attempt completes the step %s, and the others are aborted',
  async (_, delayMs, attemptCount) => {
    const { gateway, run, test } = await startFlow(charge);
    const respondToFirst = gateway.respond;
    await test.$advanceAsync(delayMs);
    respondToFirst('first');
    await test.$advanceAsync();
    expect(run.status()).toMatchObject({ state: 'completed', result: 'first' });
    expect(gateway.attempts.filter(({ signal }) => !signal.aborted)).toEqual([]);

    gateway.respond('last');
    await test.$advanceAsync(600_000);
    expect(run.status()).toMatchObject({ result: 'first' });
    expect(gateway.attempts).toHaveLength(attemptCount);
  },
);

it('a late result changes neither a step that has ended, nor the next step', async () => {
  const { gateway, run, test } = await startFlow(function* () {
    return [yield* charge.call(this, 0), yield* charge.call(this, 0)];
  });
  const respondToFirst = gateway.respond;
  await test.$advanceAsync(32_000);
  gateway.respond('second');
  await test.$advanceAsync();
  respondToFirst('first');
  await test.$advanceAsync();
  expect(gateway.attempts.at(-1)!.signal.aborted).toBe(false);
  gateway.respond('next');
  await test.$advanceAsync();
  expect(run.status()).toMatchObject({ result: ['second', 'next'] });
});

it.each([
  ['error', () => Promise.reject(new Error('aborted'))],
  ['result of another type', () => 7],
  ['result above the limit', () => 'x'.repeat(3_000_000)],
])('a late %s leaves the step to the next attempt', async (_, createOutcome) => {
  const { gateway, run, test } = await startFlow(charge);
  const respondToFirst = gateway.respond;
  await test.$advanceAsync(32_000);
  respondToFirst(createOutcome() as string);
  await test.$advanceAsync();
  expect(gateway.attempts.map(({ signal }) => signal.aborted)).toEqual([true, false]);
  gateway.respond('second');
  await test.$advanceAsync();
  expect(run.status()).toMatchObject({ result: 'second' });
});

const chargeOnce: Code = function* () {
  const gateway = this.service<Gateway>('gateway', { maxAttempts: 1 });
  return yield* gateway.charge(1, 'silent').withUndo(() => gateway.charge(-1, 'visa'));
};

it('a late result continues a run that has paused after maxAttempts', async () => {
  const { gateway, run, test } = await startFlow(chargeOnce);
  await test.$advanceAsync(32_000);
  expect(run.status()).toMatchObject({ state: 'paused' });
  gateway.respond('paid');
  await test.$advanceAsync();
  expect(run.status()).toMatchObject({ state: 'completed', result: 'paid' });
});

it('under version 3 of the semantics, that run keeps the result and stays paused', async () => {
  using _ = withoutVersionsAfter(3);
  const { gateway, run, test } = await startFlow(chargeOnce);
  await test.$advanceAsync(32_000);
  gateway.respond('paid');
  await test.$advanceAsync();
  expect(run.status()).toMatchObject({ state: 'paused' });
  run.manage('resume');
  await test.$advanceAsync();
  expect([run.status(), gateway.attempts.length]).toMatchObject([{ result: 'paid' }, 1]);
});

it('a late result is kept, but does not end the pause of an operator', async () => {
  const { gateway, run, test } = await startFlow(chargeOnce);
  await test.$advanceAsync(32_000);
  run.manage('pause');
  gateway.respond('paid');
  await test.$advanceAsync();
  expect(run.status()).toMatchObject({ state: 'paused' });
  run.manage('resume');
  await test.$advanceAsync();
  expect([run.status(), gateway.attempts.length]).toMatchObject([{ result: 'paid' }, 1]);
});
