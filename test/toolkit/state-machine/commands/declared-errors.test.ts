import { connect, DecoraftError, type RejectedError } from 'decoraft/client';
import { type Logger, startNode } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { afterEach, describe, expect, expectTypeOf, test } from 'vitest';
import { freePeers } from '../../../support/node-process.js';
import { BoxOfficeClient, isBoxOfficeError } from './declared-errors/generated/box-office.client.js';
import { isSeatsError, SeatsClient, type SeatsErrors } from './declared-errors/generated/seats.client.js';
import { BoxOffice } from './declared-errors/generated/operations.js';
import { Seats } from './declared-errors/seats.machine.js';
import { closeAll, later } from '../../../support/later.js';

afterEach(closeAll);

async function openSeats(): Promise<SeatsClient> {
  const peers = await freePeers(['a']);
  const node = later(
    await startNode({ id: 'a', dataDir: ':memory:', peers, machines: { seats: new Seats() } }),
  );
  return new SeatsClient(later(await connect([node.address])), 'seats');
}

const thrownBy = (call: Promise<unknown>): Promise<unknown> =>
  call.then(
    () => 'nothing',
    (error: unknown) => error,
  );

describe('an error declared with @throws', () => {
  test('reaches the caller with its code and typed data', async () => {
    const seats = await openSeats();
    await seats.take(1, 'ada');
    const error = await thrownBy(seats.take(1, 'grace'));
    if (!isSeatsError(error, 'take')) throw error;
    expectTypeOf(error.code).toEqualTypeOf<'CommandRejected'>();
    expectTypeOf(error.data.code).toEqualTypeOf<'Taken' | 'Full'>();
    if (error.data.code !== 'Taken') throw error;
    expectTypeOf(error.data.data).toEqualTypeOf<{ readonly by: string; readonly since: Date }>();
    expect(error.data).toMatchObject({
      code: 'Taken',
      message: 'taken by ada',
      data: { by: 'ada', since: expect.any(Date) as Date },
    });
    expect(error).toBeInstanceOf(DecoraftError);
    expectTypeOf(error).toExtend<RejectedError<SeatsErrors['take']>>();
  });

  test('is specific to the method: errors declared by others are not included', async () => {
    const seats = await openSeats();
    await seats.take(1, 'ada');
    const taken = await thrownBy(seats.take(1, 'grace'));
    await seats.take(2, 'grace');
    const full = await thrownBy(seats.free());
    expect([isSeatsError(taken, 'take'), isSeatsError(taken, 'free')]).toEqual([true, false]);
    expect([isSeatsError(full, 'take'), isSeatsError(full, 'free')]).toEqual([true, true]);
    expect(await thrownBy(seats.take(3, 'mary'))).toMatchObject({ data: { code: 'Full' } });
  });

  test('is distinct from errors without a code, errors of the call, and undeclared errors', async () => {
    const seats = await openSeats();
    const others = [
      await thrownBy(seats.take(-1, 'ada')),
      await thrownBy(seats.take('1' as never, 'ada')),
      new DecoraftError('CommandRejected', 'without data'),
      new DecoraftError('NotFound', 'of that code', { data: { code: 'Taken' } }),
      Object.assign(new Error('taken'), { code: 'Taken' }),
      { code: 'CommandRejected', data: { code: 'Taken' } },
      undefined,
    ];
    expect(others[0]).toMatchObject({ code: 'CommandRejected', data: { message: 'no seat -1' } });
    expect(others[1]).toMatchObject({ code: 'InvalidArgument' });
    expect(others.filter((error) => isSeatsError(error, 'take'))).toEqual([]);
  });
});

test('the guard recognises an error of testMachine', async () => {
  const seats = testMachine(new Seats());
  seats.take(1, 'ada');
  const error = await thrownBy(Promise.resolve().then(() => seats.take(1, 'grace')));
  expect(isSeatsError(error, 'take')).toBe(true);
});

async function openOffice(logger: Logger = { log: () => undefined }): Promise<BoxOfficeClient> {
  const peers = await freePeers(['a']);
  const services = { office: new BoxOffice() };
  const node = later(
    await startNode({ id: 'a', dataDir: ':memory:', peers, machines: {}, services, logger }),
  );
  return new BoxOfficeClient(later(await connect([node.address])), 'office');
}

describe('an error of a service', () => {
  test('is typed if it is declared: thrown, rejected or in a stream', async () => {
    const office = await openOffice();
    const error = await thrownBy(office.reserve(1));
    if (!isBoxOfficeError(error, 'reserve')) throw error;
    expectTypeOf(error.data.data).toEqualTypeOf<{ readonly by: string; readonly since: Date }>();
    expect(error.data).toEqual({
      code: 'Taken',
      message: 'taken by ada',
      data: { by: 'ada', since: new Date(5) },
      isFromApplication: true,
    });
    expect(error.plainMessage).toBe('taken by ada');
    expect(isBoxOfficeError(await thrownBy(office.buy()), 'buy')).toBe(true);
    const offers = office.offers()[Symbol.asyncIterator]();
    expect((await offers.next()).value).toBe(7);
    expect(isBoxOfficeError(await thrownBy(offers.next()), 'offers')).toBe(true);
  });

  test('is hidden if only other methods declare it, and logged in the field that pino prints', async () => {
    const logged: unknown[] = [];
    const office = await openOffice({ log: (_level, _message, fields) => void logged.push(fields?.['err']) });
    const error = await thrownBy(office.reserve(2));
    expect(error).toMatchObject({ code: 'Internal' });
    expect(String(error)).not.toContain('secret');
    expect(logged.filter((field) => field instanceof Error)).toMatchObject([{ message: 'a secret' }]);
  });
});
