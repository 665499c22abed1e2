import type { Steps } from 'decoraft/workflows';
import { expect, it } from 'vitest';
import { type Code, startFlow } from './flows.js';
import { Diary, type Gateway } from './generated/operations.js';

const MISTAKES: Record<string, Code> = {
  'the group runs no machine diary'() {
    return this.call(Diary, 'diary', 'main').write('');
  },
  'diaries.write has failed with TypeError'() {
    return this.write('buggy');
  },
  'diaries.write cannot run'() {
    return this.write(Number.NaN as never);
  },
  'the arguments of diaries.write'() {
    return this.write(new URL('http://a') as never);
  },
  'above the limit of 262144'() {
    return this.write('x'.repeat(300_000));
  },
  'the duration of sleep'() {
    return this.sleep(Number.NaN);
  },
  'race cannot stop gateway.charge'() {
    return this.race([this.service<Gateway>('gateway').charge(1, 'visa'), this.sleep(1)]);
  },
  'continueAsNew cannot run within'() {
    return this.all([this.continueAsNew(1)]);
  },
  *'a step runs only once'() {
    const helper = this.inTurn(this.sleep(0));
    return [yield* helper, yield* helper];
  },
  'the step diaries.write was created, but never ran'() {
    void this.take('forgotten');
    return this.sleep(0);
  },
  *'the step gateway.charge was created, but never ran'() {
    yield* this.sleep(0);
    void this.service<Gateway>('gateway').charge(-1, 'visa');
    throw new Error('refunded');
  },
  *'not with `yield`'() {
    yield this.sleep(0) as never;
  },
  *'the result of run'() {
    yield* this.sleep(0);
    return () => undefined;
  },
  'has thrown a SyntaxError'() {
    return this.all([this.sleep(1e6), parse(this.sleep(0))]);
  },
};

function* parse(first: Steps<void>): Steps<unknown> {
  yield* first;
  return JSON.parse('{');
}

it.each(Object.entries(MISTAKES))('a bug pauses the run in spite of a catch: %s', async (reason, mistake) => {
  const { diary, run } = await startFlow(function* () {
    yield* this.take('paid');
    try {
      return yield* mistake.call(this, 0);
    } catch {
      return 'caught';
    }
  });
  const paused = { state: 'paused', reason: expect.stringContaining(reason) };
  expect(run.status()).toMatchObject(paused);
  run.manage('resume');
  expect([run.status(), diary.read()]).toMatchObject([paused, ['paid']]);
  run.manage('abort');
  expect([run.status()?.state, diary.read()]).toEqual(['failed', ['paid', 'undo paid']]);
});

it('a step with a misspelt machine keeps the charge, and an operator can make it throw', async () => {
  const { gateway, run, test } = await startFlow(function* () {
    const receipt = yield* this.service<Gateway>('gateway').charge(1, 'visa');
    try {
      return yield* this.call(Diary, 'diary', 'main').write('sold');
    } catch {
      return `refunded ${receipt}`;
    }
  });
  await test.$advanceAsync(60_000);
  run.resolveStep(1, 'fail');
  expect([run.status(), gateway.attempts.length]).toMatchObject([{ result: 'refunded 1 from visa' }, 1]);
});

it('a run repeats its steps after the bug of their receiver is gone', async () => {
  const { diary, run } = await startFlow(function* () {
    return yield* this.all(['buggy', 'sound', 'buggy'].map((line) => this.write(line)));
  });
  diary.repair();
  run.manage('resume');
  expect([run.status()?.state, diary.read()]).toEqual(['completed', ['sound', 'buggy', 'buggy']]);
});

it('the error of a step may skip the steps that were created with it', async () => {
  const { run } = await startFlow(function* () {
    for (const step of [this.write('rejected'), this.write('skipped')]) yield* step;
  });
  expect(run.status()?.state).toBe('failed');
});
