import { describe, expect, it } from 'vitest';
import { type Code, startFlow } from './flows.js';
import type { Gateway } from './generated/operations.js';

describe('undos', () => {
  const booking: Code = function* () {
    yield* this.take('seat');
    yield* this.take('meal');
    yield* this.take(yield* this.receive(this.approve));
  };

  it('run in reverse order when the run fails, only for the steps that have succeeded', async () => {
    const { diary, run } = await startFlow(booking);
    run.approve('rejected');
    expect([run.status()?.state, diary.read()]).toEqual([
      'failed',
      ['seat', 'meal', 'undo meal', 'undo seat'],
    ]);
  });

  it('run when the run is cancelled', async () => {
    const { diary, run } = await startFlow(booking);
    run.cancel();
    expect([run.status()?.state, diary.read().slice(2)]).toEqual(['cancelled', ['undo meal', 'undo seat']]);
  });

  it('do not run when the run completes', async () => {
    const { diary, run } = await startFlow(booking);
    run.approve('car');
    expect(diary.read()).toEqual(['seat', 'meal', 'car']);
  });

  it('cannot be cancelled', async () => {
    const { diary, run, test } = await startFlow(function* () {
      yield* this.write('seat').withUndo(() => this.inTurn(this.all([this.sleep(10)]), this.write('freed')));
      throw new Error('no');
    });
    run.cancel();
    test.$advance(10);
    expect([run.status()?.state, diary.read()]).toEqual(['failed', ['seat', 'freed']]);
  });

  it('run at the limit of steps, even if the code catches that error', async () => {
    const { diary, run } = await startFlow(function* () {
      yield* this.take('seat');
      for (;;) {
        try {
          yield* this.sleep(0);
        } catch {
          this.done += 1;
        }
      }
    });
    expect(run.status()).toMatchObject({ error: { message: expect.stringContaining('2000 steps') } });
    expect(diary.read()).toEqual(['seat', 'undo seat']);
  });

  it('wait for a call in flight when an operator aborts the run', async () => {
    const { diary, run, test } = await startFlow(function* () {
      yield* this.take('seat');
      const charge = this.service<Gateway>('gateway').charge(1, 'flaky');
      yield* this.all([
        charge.withUndo(() => this.write('refund')),
        this.sleep(1e9, { isCancellable: false }),
      ]);
    });
    run.manage('abort');
    await test.$advanceAsync(1_000);
    expect(run.status()).toMatchObject({ error: { data: { code: 'run-aborted' } } });
    expect(diary.read()).toEqual(['seat', 'refund', 'undo seat']);
  });

  it.each([
    ['abort', ['undo seat']],
    ['restart', ['rejected', 'undo seat']],
  ] as const)('pause the run if one throws, until %s', async (action, lines) => {
    const { diary, run } = await startFlow(function* () {
      yield* this.take('seat');
      yield* this.write('meal').withUndo(() => this.write('rejected'));
      throw new Error('sold out');
    });
    expect(run.status()).toMatchObject({
      reason: expect.stringContaining('the undo of diaries.write has failed'),
    });
    diary.repair();
    run.manage(action, { step: 2 });
    expect([run.status(), diary.read().slice(2)]).toMatchObject([
      { error: { data: { message: 'sold out' } } },
      lines,
    ]);
  });
});

describe.each([0, 1])('a charge with an unknown outcome and %d undos', (undos) => {
  const checkout: Code = function* () {
    yield* this.take('seat');
    const charge = this.service<Gateway>('gateway', { maxAttempts: 1 }).charge(1, 'down');
    yield* undos > 0 ? charge.withUndo(() => this.write('refund')) : charge;
    yield* this.write('sold');
  };

  it.each([
    ['complete', 'sold'],
    ['retry', 'sold'],
    ['reject', 'undo seat'],
    ['fail', 'undo seat'],
  ] as const)('waits for an operator, who chooses %s', async (action, line) => {
    const { diary, gateway, run, test } = await startFlow(checkout);
    run.cancel();
    expect([run.status(), diary.read()]).toMatchObject([
      { reason: expect.stringContaining('step 1') },
      ['seat'],
    ]);
    gateway.isRepaired = true;
    run.resolveStep(1, action, 'by hand');
    await test.$advanceAsync();
    expect(diary.read()).toEqual(['seat', line]);
    expect(new Set(gateway.attempts.map(({ key }) => key)).size).toBe(1);
  });
});

it('another error of all does not hide an unknown outcome', async () => {
  const { diary, run } = await startFlow(function* () {
    yield* this.take('seat');
    yield* this.all([
      this.write('rejected'),
      this.service<Gateway>('gateway', { maxAttempts: 1 }).charge(1, 'down'),
    ]);
  });
  expect([run.status()?.state, diary.read()]).toEqual(['paused', ['seat']]);
});
