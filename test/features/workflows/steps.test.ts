import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { describe, expect, it, vi } from 'vitest';
import { Gateway, Hall, Purchase, Script } from './generated/operations.js';
import type { Instruction } from './shop.machine.js';

const [ANN, BOB, ADMIN] = [
  { id: 'ann', roles: [] },
  { id: 'bob', roles: [] },
  { id: 'root', roles: ['decoraft:admin'] },
];

function createShop() {
  const gateway = new Gateway();
  const test = testMachine(entities(Script), {
    receivers: { halls: entities(Hall), purchases: entities(Purchase) },
    services: { gateway },
  });
  const { halls, purchases } = test.$receivers;
  return { test, gateway, purchases, hall: halls.get('main'), run: test.get('run') };
}

async function start(...instructions: readonly Instruction[]) {
  const shop = createShop();
  shop.run.start(...instructions);
  await shop.test.$advanceAsync();
  return shop;
}

const completed = (...result: unknown[]) => ({ state: 'completed', result });

describe('a purchase', () => {
  it('reserves, charges and sells, in the name of its buyer', async () => {
    const { gateway, hall, purchases, test } = createShop();
    test.$principal = ANN;
    purchases.get('1').start('main', 'A1', 'visa');
    expect(purchases.get('1').status()).toMatchObject({ state: 'running', step: 'gateway.charge' });
    await test.$advanceAsync();
    expect(purchases.get('1').status()).toMatchObject({ state: 'completed', result: 40 });
    test.$principal = ADMIN;
    expect([hall.get('A1'), gateway.attempts]).toMatchObject(['sold to ann', [{ user: 'ann' }]]);
  });

  it.each([
    ['empty', { code: 'CommandRejected', data: { code: 'declined', data: { reason: 'no funds' } } }],
    ['', { code: 'CommandRejected', data: { code: 'InvalidArgument' } }],
  ])('compensates for the final error of the card %j', async (card, error) => {
    const { hall, purchases, test } = createShop();
    purchases.get('1').start('main', 'A1', card);
    await test.$advanceAsync();
    expect([purchases.get('1').status(), hall.get('A1')]).toMatchObject([
      { state: 'failed', error },
      undefined,
    ]);
  });

  it('fails with the error of a command', () => {
    const { purchases } = createShop();
    for (const id of '12') purchases.get(id).start('main', 'A1', 'visa');
    expect(purchases.get('2').status()).toMatchObject({
      error: { data: { code: 'seat-taken', message: 'A1 is taken' } },
    });
    expect(purchases.byState({ prefix: ['failed'], limit: 9 }).items).toMatchObject([{ entity: '2' }]);
  });

  it('starts once, and refuses other arguments and other users', async () => {
    const { gateway, purchases, test } = createShop();
    const run = purchases.get('1');
    test.$principal = ANN;
    for (const _ of '12') run.start('main', 'A1', 'visa');
    expect(() => run.start('main', 'A2', 'visa')).toThrow('choose a new ID');
    expect(() => run.resolveStep(1, 'fail')).toThrow('PermissionDenied');
    test.$principal = BOB;
    for (const call of [run.status, run.cancel, () => run.start('main', 'A1', 'visa')])
      expect(call).toThrow('PermissionDenied');
    await test.$advanceAsync();
    expect(gateway.attempts).toHaveLength(1);
  });

  it('starts from a command, and takes a fake service', async () => {
    const { gateway, hall, test } = createShop();
    const charge = vi.spyOn(gateway, 'charge').mockResolvedValue('paid');
    hall.giveAway('1', 'A1');
    await test.$advanceAsync();
    expect([charge.mock.calls, hall.get('A1')]).toEqual([[[40, 'house']], 'sold to decoraft:anonymous']);
  });
});

describe('a service step', () => {
  it('has one idempotency key for all attempts, and a pause between them', async () => {
    const { gateway, run, test } = await start(['charge', 'flaky'], ['charge', 'visa']);
    await test.$advanceAsync(99);
    expect(gateway.attempts).toHaveLength(1);
    await test.$advanceAsync(510);
    const keys = gateway.attempts.map(({ key }) => key);
    expect(keys.map((key) => keys.indexOf(key))).toEqual([0, 0, 0, 3]);
    expect(run.status()).toMatchObject(completed('1 from flaky', '1 from visa'));
  });

  it('aborts an attempt that never returns, and ends after maxAttempts', async () => {
    const { gateway, run, test } = await start(['try', [['chargeTwice', 'silent']]]);
    await test.$advanceAsync(1_201);
    expect(gateway.attempts.map(({ signal }) => signal.aborted)).toEqual([true, true]);
    expect(run.status()).toMatchObject(completed('Indeterminate'));
  });

  it('gives a method that needs more than the time limit enough time in a later attempt', async () => {
    const { gateway, run, test } = await start(['charge', 'silent']);
    const listAborted = () => gateway.attempts.map(({ signal }) => signal.aborted);
    // The attempts begin after about 0, 30 and 90 s, and the third may take two minutes.
    await test.$advanceAsync(89_000);
    expect(listAborted()).toEqual([true, false]);
    await test.$advanceAsync(120_000);
    expect(listAborted()).toEqual([true, true, false]);
    gateway.respond('paid');
    await test.$advanceAsync();
    expect(run.status()).toMatchObject(completed('paid'));
  });

  it('adds at most an hour to the time limit after a long outage', async () => {
    const { gateway, test } = await start(['charge', 'silent']);
    await test.$advanceAsync(10 * 3_600_000);
    const before = gateway.attempts.length;
    await test.$advanceAsync(5 * (3_600_000 + 90_000));
    expect(gateway.attempts.length - before).toBeGreaterThanOrEqual(5);
  });

  it('shows no undeclared error to its caller', async () => {
    const { run, test } = await start(['chargeTwice', 'down']);
    await test.$advanceAsync(1_000);
    expect(JSON.stringify(run.status())).toMatch(/^(?!.*secret).*has failed 2 times/);
  });

  it.each([
    ['retry', ['1 from down']],
    ['fail', 'Indeterminate'],
    ['complete', ['by hand']],
    ['reject', 'CommandRejected'],
  ] as const)('lets an operator %s it', async (action, result) => {
    const { gateway, run, test } = await start(['try', [['charge', 'down']]]);
    gateway.isRepaired = true;
    run.resolveStep(0, action, 'by hand');
    await test.$advanceAsync();
    expect(run.status()).toMatchObject(completed(result));
  });

  it('waits in the queue while 256 are in flight', { tags: 'slow' }, async () => {
    const { gateway, run, test } = await start([
      'all',
      Array.from({ length: 260 }, () => ['charge', 'silent']),
    ]);
    expect([gateway.attempts.length, run.status()?.state]).toEqual([256, 'running']);
    test.get('next').start(['charge', 'visa']);
    gateway.isRepaired = true;
    await test.$advanceAsync(30_000);
    expect(test.get('next').status()).toMatchObject(completed('1 from visa'));
  });
});

describe('signals', () => {
  it('are kept in order, from before the start', () => {
    const { run, test } = createShop();
    run.note('first');
    run.start(['sleep', 10], ['receive', 5], ['receive', 5], ['try', [['receive', 5]]]);
    expect(() => run.note('')).toThrow('the note is empty');
    run.note('second');
    test.$advance(15);
    expect(run.status()).toMatchObject(completed(undefined, 'first', 'second', 'DeadlineExceeded'));
    expect(() => run.note('late')).toThrow('the run has ended');
  });

  it('do not lend their sender to later steps', () => {
    const { hall, run, test } = createShop();
    test.$principal = ANN;
    run.start(['receive', Infinity], ['sell', 'main']);
    test.$principal = ADMIN;
    run.note('approved');
    expect(hall.get('A1')).toBe('sold to ann');
  });

  it('are limited, and expire without a run', () => {
    const { run, test } = createShop();
    for (let count = 0; count < 16; count++) run.note('x'.repeat(250_000));
    expect(() => run.note('x'.repeat(250_000))).toThrow('16 earlier signals');
    test.$advance(Script.retentionMs);
    expect(test.keys()).toEqual([]);
  });
});

it('all waits for every branch before it throws the first error', async () => {
  const { run, test } = await start(
    [
      'try',
      [
        [
          'all',
          [
            ['sleep', 50],
            ['charge', 'empty'],
            ['throw', 'later'],
          ],
        ],
      ],
    ],
    [
      'all',
      [
        [
          'sequence',
          [
            ['sleep', 1],
            ['print', 2],
          ],
        ],
        ['print', 1],
        ['all', []],
      ],
    ],
  );
  expect(run.status()).toMatchObject({ step: 'sleep' });
  test.$advance(51);
  expect(run.status()).toMatchObject(completed('no funds', [[undefined, 2], 1, []]));
});

describe('cancel', () => {
  it.each<Instruction>([
    ['sleep', 1e9],
    ['receive', Infinity],
    ['chargeCancellably', 'silent'],
  ])('interrupts %s', async (...step) => {
    const { run } = await start(step as Instruction);
    expect([run.cancel(), run.status()?.state, run.cancel()]).toEqual([true, 'cancelled', false]);
  });

  it('lets calls finish, reaches every branch, and spares the compensation', async () => {
    const slow: Instruction = [
      'sequence',
      [
        ['charge', 'flaky'],
        ['sell', 'main'],
        ['sleep', 1e9],
      ],
    ];
    const { hall, run, test } = await start(
      ['try', [['all', [['sleep', 1e9], slow, ['charge', 'flaky']]]]],
      ['sleep', 5_000],
    );
    run.cancel();
    await test.$advanceAsync(1_000);
    run.cancel();
    expect([hall.get('A1'), run.status()?.state]).toEqual(['sold to decoraft:anonymous', 'running']);
    test.$advance(5_000);
    expect(run.status()).toMatchObject(completed('Cancelled', undefined));
  });

  it('waits beyond branches that it cannot interrupt', async () => {
    const { run, test } = await start(
      [
        'all',
        [
          ['print', 1],
          ['charge', 'flaky'],
        ],
      ],
      ['sleep', 1e9],
    );
    run.cancel();
    await test.$advanceAsync(1_000);
    expect(run.status()?.state).toBe('cancelled');
  });

  it('passes a sleep that is not cancellable', async () => {
    const { hall, run, test } = await start(['insist', 10], ['print', 1], ['sleep', 10]);
    run.cancel();
    test.$advance(10);
    expect([hall.get('printer'), run.status()?.state]).toEqual(['used', 'cancelled']);
  });

  it('creates no run', () => {
    const { run, test } = createShop();
    expect([run.cancel(), test.keys()]).toEqual([false, []]);
  });
});

describe('a run', () => {
  it('repeats its time and random values in each replay', async () => {
    const [short, long] = [await start(['context']), await start(['context'], ['sleep', 70], ['context'])];
    long.test.$advance(70);
    const {
      result: [first],
    } = short.run.status() as { result: unknown[] };
    expect(long.run.status()).toMatchObject(
      completed(first, undefined, [long.test.$time, expect.any(String), 'decoraft:anonymous', 'run']),
    );
  });

  it('expires, and its ID then has new idempotency keys', async () => {
    const { gateway, run, test } = await start(['charge', 'visa']);
    test.$advance(Script.retentionMs - 1);
    expect(test.keys()).toEqual(['run']);
    test.$advance(1);
    expect(run.status()).toBeUndefined();
    run.start(['charge', 'visa']);
    await test.$advanceAsync();
    expect(new Set(gateway.attempts.map(({ key }) => key)).size).toBe(2);
  });

  it('can compensate at its limit of steps, but not continue forever', async () => {
    const endless: Instruction = ['try', [['loop', Infinity]]];
    expect((await start(['loop', 2_000])).run.status()).toMatchObject(completed(2_000));
    expect((await start(endless, ['print', 1])).run.status()).toMatchObject(completed('InvalidArgument', 1));
    expect((await start(endless, endless, endless)).run.status()).toMatchObject({ state: 'failed' });
  });

  it('keeps the texts of engine errors out of the state, and undoes a command whose result is too large', async () => {
    using stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
    const { hall, run } = await start(
      ['try', [['print', 300_000]]],
      ['try', [['sell', '']]],
      ['try', [['print', -1]]],
      ['crash'],
    );
    for (const step of [0, 2]) run.resolveStep(step, 'fail');
    expect(hall.get('printer')).toBeUndefined();
    expect(run.status()).toMatchObject({
      reason: 'the workflow has thrown a SyntaxError',
    });
    expect(stderr.mock.calls.join()).toMatch(/above the limit[^]*Invalid count[^]*JSON/);
  });
});
