import { describe, expect, it } from 'vitest';
import { type Code, createFlow, startFlow } from './flows.js';
import { Diary, Flow, type Gateway } from './generated/operations.js';

describe('child runs', () => {
  /** Run 0 has the children 1 to 3, each of which waits for a signal. */
  const family: Code = function* (input) {
    yield* this.take(`${input}`);
    if (input > 0) {
      if ((yield* this.receive(this.approve)) === 'fail')
        throw Object.assign(new Error('no'), { code: 'unwilling' });
      return input * 10;
    }
    const children = [1, 2, 3].map((id) => this.child(Flow, 'flows', `${id}`).run(id));
    return yield* this.all(children, { limit: 2 });
  };

  it('are awaited, with a limit on how many run at once', async () => {
    const { run, test } = await startFlow(family);
    expect(test.keys()).toEqual(['1', '2', 'run']);
    for (const id of '231') test.get(id).approve('');
    expect(run.status()).toMatchObject({ result: [10, 20, 30] });
  });

  it('throw their errors into the parent, which starts no further child', async () => {
    const { run, test } = await startFlow(family);
    test.get('1').approve('fail');
    test.get('2').approve('');
    expect(run.status()).toMatchObject({ state: 'failed', error: { data: { code: 'unwilling' } } });
    expect(test.get('3').status()).toBeUndefined();
  });

  it('are cancelled with their parent, and run their undos first', async () => {
    const { diary, run, test } = await startFlow(family);
    run.cancel();
    test.$advance(0);
    expect(test.keys().map((id) => test.get(id).status()?.state)).toEqual(Array(3).fill('cancelled'));
    expect(diary.read().slice(3)).toEqual(['undo 1', 'undo 2', 'undo 0']);
  });

  it('are terminated with their parent', async () => {
    const { diary, run, test } = await startFlow(family);
    run.terminate();
    expect(test.keys().map((id) => test.get(id).status()?.state)).toEqual(Array(3).fill('terminated'));
    expect(diary.read()).toHaveLength(3);
  });

  it('fail their parent if another caller stops them', async () => {
    const { run, test } = await startFlow(family);
    test.get('1').cancel();
    test.get('2').terminate();
    expect(run.status()).toMatchObject({ state: 'failed', error: { data: { code: 'child-stopped' } } });
  });

  it('are cancelled if an operator fails their step', async () => {
    const { run, test } = await startFlow(family);
    run.resolveStep(1, 'fail');
    expect(test.get('1').status()?.state).toBe('cancelled');
  });

  it('do not take over another run with their ID', () => {
    const { run, test } = createFlow(family);
    test.get('1').start(7);
    run.start(0);
    run.cancel();
    test.$advance(0);
    expect(run.status()).toMatchObject({ error: { data: { code: 'run-exists' } } });
    expect(test.get('1').status()?.state).toBe('running');
  });

  it('get an ID each, also with equal arguments', async () => {
    const { run, test } = await startFlow(function* (depth) {
      if (depth === 2) return this.context.randomUUID();
      return (yield* this.all([0, 1].map(() => this.child(Flow, 'flows').run(depth + 1)))).flat();
    });
    expect([new Set(Object(run.status()).result).size, test.keys().length]).toEqual([4, 7]);
  });
});

it('a run keeps the signals of 150 others until it receives them', { tags: 'slow' }, async () => {
  const { run } = await startFlow(function* (count) {
    if (count === 0) return yield* this.call(Flow, 'flows', 'run').approve('x');
    let text = '';
    for (let id = 0; id < count; id++) yield* this.call(Flow, 'flows', `${id}`).start(0);
    while (text.length < count) text += yield* this.receive(this.approve);
    return text.length;
  }, 150);
  expect(run.status()).toMatchObject({ result: 150 });
});

describe('race', () => {
  const decision: Code = function* () {
    return yield* this.race({
      approved: this.receive(this.approve),
      rejected: this.receive(this.reject),
      late: this.sleep(100),
    });
  };

  it('returns the first of an approval, a rejection and a deadline', () => {
    const { test } = createFlow(decision);
    for (const id of 'abc') test.get(id).start(0);
    test.get('a').approve('yes');
    test.get('b').reject('no');
    test.$advance(100);
    expect(test.keys().map((id) => test.get(id).status())).toMatchObject([
      { result: { name: 'approved', value: 'yes' } },
      { result: { name: 'rejected', value: 'no' } },
      { result: { name: 'late' } },
    ]);
  });

  it.each([
    [99, 'rejected'],
    [101, 'late'],
  ])('has the same winner after a pause, with signals after %d ms', async (delayMs, name) => {
    const { run, test } = await startFlow(decision);
    run.manage('pause');
    test.$advance(delayMs);
    run.reject('');
    run.approve('');
    test.$advance(1_000);
    run.manage('resume');
    expect(run.status()).toMatchObject({ result: { name } });
  });

  it('leaves the signal of a loser for the next wait', async () => {
    const { run, test } = await startFlow(function* () {
      yield* this.sleep(1);
      const next = () => this.race([this.receive(this.approve), this.receive(this.reject)]);
      return [yield* next(), yield* next()];
    });
    run.reject('first');
    run.approve('second');
    test.$advance(1);
    expect(run.status()).toMatchObject({ result: ['first', 'second'] });
  });

  it('waits for the calls of its losers, and runs their undos', async () => {
    const { diary, run, test } = await startFlow(function* () {
      const charge = this.service<Gateway>('gateway').charge(1, 'flaky');
      yield* this.race([charge.withUndo(() => this.write('refund')), this.take('winner')]);
      yield* this.write('after');
    });
    await test.$advanceAsync(1_000);
    expect([run.status()?.state, diary.read()]).toEqual(['completed', ['winner', 'refund', 'after']]);
  });

  it('does not swallow a cancellation that only a loser has received', async () => {
    const { run, test } = await startFlow(function* () {
      const stubborn = this.inTurn(this.sleep(50, { isCancellable: false }), this.sleep(1e6));
      yield* this.race([this.sleep(10), stubborn]);
      yield* this.sleep(1e6);
    });
    test.$advance(20);
    run.cancel();
    test.$advance(30);
    expect(run.status()?.state).toBe('cancelled');
  });
});

it('a query of a workflow shows its progress', async () => {
  const { run, test } = await startFlow(function* () {
    for (; this.done < 20; this.done++) yield* this.sleep(10);
  });
  test.$advance(125);
  expect(run.progress()).toBe(12);
  test.$advance(1_000);
  expect(run.progress()).toBe(20);
});

describe('continueAsNew', () => {
  it('starts an empty journal, and keeps the ID, the parent and the signals', async () => {
    const { diary, gateway, run, test } = await startFlow(function* (round) {
      if (round === 0) return yield* this.child(Flow, 'flows', 'child').run(1);
      yield* this.service<Gateway>('gateway').charge(1, 'visa');
      yield* this.write(yield* this.receive(this.approve));
      return round === 3 ? 'done' : yield* this.continueAsNew(round + 1);
    });
    const child = test.get('child');
    for (const text of 'abc') child.approve(text);
    await test.$advanceAsync();
    child.start(1);
    expect([run.status(), child.args(), diary.read()]).toMatchObject([
      { result: 'done' },
      [3],
      ['a', 'b', 'c'],
    ]);
    expect(new Set(gateway.attempts.map(({ key }) => key)).size).toBe(3);
    expect(() => child.manage('restart', { step: 3 })).toThrow('no step 3');
  });

  it('passes a cancellation on', async () => {
    const { run, test } = await startFlow(function* (round) {
      yield* this.sleep(10, { isCancellable: round > 0 });
      return yield* this.continueAsNew(1);
    });
    run.cancel();
    test.$advance(10);
    expect(run.status()?.state).toBe('cancelled');
  });
});

it('terminate ends a loop that catches its cancellation', async () => {
  const { run } = await startFlow(function* () {
    for (;;) {
      try {
        yield* this.sleep(1_000);
      } catch {
        this.done += 1;
      }
    }
  });
  run.cancel();
  expect([run.status()?.state, run.progress()]).toEqual(['running', 1]);
  expect([run.terminate(), run.status()?.state, run.terminate()]).toEqual([true, 'terminated', false]);
});

it('a step takes its arguments when it is created', async () => {
  const { diary } = await startFlow(function* () {
    const letter = { to: '' };
    const steps = ['ada', 'grace'].map((to) => {
      letter.to = to;
      return this.call(Diary, 'diaries', 'main').post(letter);
    });
    yield* this.all(steps);
  });
  expect(diary.read()).toEqual(['ada', 'grace']);
});

it('an idempotency key belongs to one request, whatever has happened before it', async () => {
  /** Each test machine draws the same seed, like clusters that were restored from one backup. */
  async function getKey(...answers: readonly string[]) {
    const { gateway, run, test } = await startFlow(function* () {
      let card = '';
      while (card === '') card = yield* this.receive(this.approve);
      yield* this.service<Gateway>('gateway').charge(1, card);
    });
    for (const answer of answers) run.approve(answer);
    await test.$advanceAsync();
    return gateway.attempts[0]!.key;
  }
  const key = await getKey('seller');
  expect(await getKey('', '', 'seller')).toBe(key);
  expect(await getKey('buyer')).not.toBe(key);
});
