/** `@sub` on a service. */
import { useEvent } from '@decoraft/react';
import { DecoraftError } from 'decoraft';
import { sleep } from 'decoraft/internal/base';
import { Member } from 'decoraft/membership';
import { testServices } from 'decoraft/testing';
import { describe, expect, it, vi } from 'vitest';
import { renderHook } from '../../support/render-hook.js';
import { createAppClient } from './generated/client.js';
import { Rooms } from './generated/operations.js';
import type { Move } from './rooms.service.js';
import { createFreezer, createSlowLink, getCode, startRooms } from './support.js';

const move = (x: number, note?: string): Move => ({ user: 'server', x, ...(note && { note }) });
const range = (length: number) => Array.from({ length }, (_, at) => at);

describe('delivery', () => {
  it('reaches the subscribers with equal parameters, in order, and only after they have subscribed', async () => {
    const { open, rooms, world } = await startRooms();
    const [ada, bob] = [await open('ada'), await open('bob')];
    const seen = { ada: [] as Move[], bob: [] as Move[], other: [] as Move[] };
    await world.during(ada.onMoved('a', (value) => seen.ada.push(value)));
    await world.during(ada.onMoved('b', (value) => seen.other.push(value)));
    rooms.onMoved('a').notify(move(1));
    await world.during(bob.onMoved('a', (value) => seen.bob.push(value)));
    await world.during(Promise.all([bob.move('a', 2), bob.move('a', 3)]));
    await world.pass(20);
    const later = [2, 3].map((x) => ({ user: 'bob', x }));
    expect(seen).toEqual({ ada: [move(1), ...later], bob: later, other: [] });
  });

  it('encodes an event once for all subscribers, at its notify, and not at all without any', async () => {
    const { open, rooms, world } = await startRooms();
    const read = vi.fn(() => 7);
    const value = Object.defineProperty({ user: 'a', x: 0 }, 'x', { enumerable: true, get: read });
    rooms.onMoved('a').notify(value);
    expect(read).not.toHaveBeenCalled();
    const seen: number[] = [];
    const subscribe = async (user: number) =>
      world.during((await open(`${user}`)).onMoved('a', ({ x }) => seen.push(x)));
    await subscribe(0);
    rooms.onMoved('a').notify(value);
    const readsForOne = read.mock.calls.length;
    for (const user of range(40)) await subscribe(user + 1);
    rooms.onMoved('a').notify(value);
    expect(read).toHaveBeenCalledTimes(2 * readsForOne);
    read.mockReturnValue(8);
    await world.pass(20);
    expect(seen).toEqual(range(42).map(() => 7));
  });

  it('drops undeclared properties of values and of parameters', async () => {
    const { open, rooms, world } = await startRooms();
    const ada = await open('ada');
    const seen: unknown[] = [];
    await world.during(ada.onMoved('a', (value) => seen.push(value)));
    await world.during(ada.onArea({ y: 2, x: 1 }, (value) => seen.push(value)));
    rooms.onMoved('a').notify({ ...move(1), password: 'x' } as Move);
    rooms.onArea({ x: 1, y: 2, z: 3 } as never).notify(5);
    await world.pass(20);
    expect(seen).toEqual([move(1), 5]);
  });

  it('passes a large burst to a fast loop without a gap', async () => {
    const { open, rooms, world } = await startRooms();
    const moves = (await open('ada')).onMoved('a');
    await world.during(moves.ready);
    for (const x of range(30_000)) rooms.onMoved('a').notify(move(x));
    const read = async () => {
      let next = 0;
      for await (const { x } of moves) if (x !== next++ || next === 30_000) break;
      return next;
    };
    expect(await world.during(read())).toBe(30_000);
  });

  it('reaches useEvent, whose components share one subscription', async () => {
    const { countStreams, open, rooms, world } = await startRooms();
    const ada = await open('ada');
    const seen: number[] = [];
    const hooks = range(2).map(() =>
      renderHook(() => useEvent(ada.onMoved, 'a', ({ x }) => seen.push(x)), {}),
    );
    await world.pass(50);
    rooms.onMoved('a').notify(move(4));
    await world.pass(20);
    expect([seen, countStreams()]).toEqual([[4, 4], 1]);
    for (const hook of hooks) hook.unmount();
    await world.pass(20);
    expect(countStreams()).toBe(0);
  });
});

describe('the end of a subscription', () => {
  it('leaves nothing behind, so a user can subscribe any number of times', async () => {
    const { countStreams, open, rooms, server, world } = await startRooms({
      quotas: { calls: 2, subscriptions: 3 },
    });
    const ada = await open('ada');
    const cycle = async () => {
      for (const room of range(600)) await (await ada.onGuarded(`${room}`, () => undefined))();
    };
    await world.during(cycle());
    await world.pass(20);
    const account = server.getAccount({ id: 'ada', roles: [] })!;
    const held = (['calls', 'serviceSubscriptions', 'keptBytes'] as const).map((name) =>
      account.getHeld(name),
    );
    expect([countStreams(), rooms.present.size, ...held]).toEqual([0, 0, 0, 0, 0]);
  });

  it('comes with the connection; a callback subscribes again and reports the gap, and a loop throws', async () => {
    const { open, rooms, world } = await startRooms();
    const ada = await open('ada');
    const seen: unknown[] = [];
    const stop = await world.during(ada.onGuarded('a', (value) => seen.push(value)));
    stop.onGap(({ code }) => seen.push(code));
    const loop = ada.onMoved('a');
    await world.during(loop.ready);
    const looping = getCode(Array.fromAsync(loop));
    world.network.sever('rooms:1');
    await world.until('the server has noticed', () => rooms.present.size === 0);
    rooms.onGuarded('a').notify(1);
    await world.until('the gap is reported', () => seen.length > 0);
    rooms.onGuarded('a').notify(2);
    await world.pass(20);
    expect([seen, await looping, stop.status.kind]).toEqual([['Unavailable', 2], 'Unavailable', 'live']);
    await world.during(ada.connection.close());
    expect(await stop.ended).toBeUndefined();
    await world.until('the server has noticed', () => rooms.present.size === 0);
  });

  it('may precede the registration', async () => {
    const { countStreams, open, rooms, world } = await startRooms();
    const verdict = Promise.withResolvers<boolean>();
    rooms.decide = () => verdict.promise;
    const events = (await open('ada')).onGuarded('a');
    const looping = Array.fromAsync(events);
    await world.until('the check runs', () => rooms.present.size === 1);
    await world.during(events.close());
    expect(await looping).toEqual([]);
    verdict.resolve(true);
    await world.pass(20);
    expect([countStreams(), rooms.present.size]).toEqual([0, 0]);
  });

  it('follows a signal, and timeoutMs only limits the registration', async () => {
    const { countStreams, open, rooms, world } = await startRooms();
    const leave = new AbortController();
    const ada = (await open('ada')).with({ signal: leave.signal, timeoutMs: 100 });
    const stop = await world.during(ada.onMoved('a', () => undefined));
    await world.pass(1_000);
    expect(stop.status.kind).toBe('live');
    rooms.decide = () => new Promise(() => undefined);
    await expect(world.during(ada.onGuarded('a').ready)).rejects.toThrow(
      'no server confirmed it within 100 ms',
    );
    leave.abort();
    await world.pass(20);
    // The check that hangs still counts.
    expect([stop.status.kind, countStreams()]).toEqual(['ended', 1]);
  });
});

describe('a slow subscriber', () => {
  it('loses its unread events above 1,024, and delays no other', async () => {
    const { open, rooms, world } = await startRooms();
    const slow = (await open('ada')).onMoved('a');
    let count = 0;
    const bob = await open('bob');
    await world.during(Promise.all([slow.ready, bob.onMoved('a', () => void count++)]));
    for (const x of range(1_100)) rooms.onMoved('a').notify(move(x));
    await world.pass(50);
    await expect(slow[Symbol.asyncIterator]().next()).rejects.toMatchObject({ code: 'SubscriptionOverflow' });
    expect(count).toBe(1_100);
  });

  it('receives no event that has waited for its loop for 2 s', async () => {
    const { open, rooms, world } = await startRooms();
    const moves = (await open('ada')).onMoved('a');
    await world.during(moves.ready);
    const iterator = moves[Symbol.asyncIterator]();
    for (const x of [1, 2]) rooms.onMoved('a').notify(move(x));
    await world.pass(1_900);
    expect((await iterator.next()).value).toEqual(move(1));
    await world.pass(200);
    expect(await getCode(iterator.next())).toBe('SubscriptionOverflow');
  });

  it('gets a gap in place of the events that have waited in its socket', async () => {
    const { open, rooms, world } = await startRooms();
    const { freeze, thaw, transport } = createFreezer(world.network);
    const seen: unknown[] = [];
    const stop = await world.during(
      (await open('backend', { transport })).onMoved('a', ({ x }) => seen.push(x)),
    );
    stop.onGap(({ code }) => seen.push(code));
    freeze();
    for (const x of range(100)) rooms.onMoved('a').notify(move(x));
    await world.pass(3_000);
    thaw();
    await world.pass(100);
    rooms.onMoved('a').notify(move(100));
    await world.pass(20);
    expect(seen).toEqual(['SubscriptionOverflow', 100]);
  });

  it('gets a gap if it has stalled before it read the confirmation', async () => {
    const { open, rooms, world } = await startRooms();
    const { freeze, thaw, transport } = createFreezer(world.network);
    const client = await open('backend', { transport });
    freeze();
    const events = client.onMoved('a');
    await world.pass(100);
    rooms.onMoved('a').notify(move(1));
    await world.pass(4_000);
    thaw();
    expect(await world.during(getCode(events[Symbol.asyncIterator]().next()))).toBe('SubscriptionOverflow');
  });

  it('is not mistaken for a slow admit', async () => {
    const { open, rooms, world } = await startRooms();
    rooms.decide = () => sleep(world.clock, 5_000).then(() => true);
    const seen: number[] = [];
    await world.during((await open('ada')).onGuarded('a', (value) => seen.push(value)));
    rooms.onGuarded('a').notify(1);
    await world.pass(20);
    expect(seen).toEqual([1]);
  });

  it.each([
    { cause: 'their age', count: 10_000 * 10, waitMs: 4_100 },
    { cause: 'their size', count: 2_000_000, waitMs: 0 },
  ])('is dropped by the server, which then keeps no events, because of $cause', async ({ count, waitMs }) => {
    const { open, rooms, world } = await startRooms();
    const { freeze, transport } = createFreezer(world.network);
    await world.during((await open('backend', { transport })).onGuarded('a', () => undefined));
    freeze();
    for (let number = 0; number < count; number++) rooms.onGuarded('a').notify(number + 0.5);
    await world.pass(waitMs);
    expect(rooms.present.size).toBe(0);
  });

  it('is not mistaken for the transfer of a large event, which still precedes the gap of a later one', async () => {
    const { open, rooms, world } = await startRooms();
    const seen: unknown[] = [];
    const client = await open('backend', { transport: createSlowLink(world, 250) });
    const stop = await world.during(client.onMoved('a', ({ x }) => seen.push(x)));
    stop.onGap(({ code }) => seen.push(code));
    const image = 'x'.repeat(1_000_000);
    rooms.onMoved('a').notify(move(1, image));
    await world.until('the first image has arrived', () => seen.length === 1);
    rooms.onMoved('a').notify(move(2, image));
    rooms.onMoved('a').notify(move(3));
    await world.until('the gap is reported', () => seen.length === 3);
    expect(seen).toEqual([1, 2, 'SubscriptionOverflow']);
  });

  it.each([
    { events: 'one event', count: 1 },
    { events: 'several batches', count: 900 },
  ])('is not mistaken for a pause of the server after $events', async ({ count }) => {
    const { open, pause, rooms, world } = await startRooms();
    const seen: number[][] = [];
    for (const user of range(40)) {
      const own = (seen[user] = [] as number[]);
      await world.during((await open(`${user}`)).onMoved('a', ({ x }) => own.push(x)));
    }
    for (const x of range(count)) rooms.onMoved('a').notify(move(x, 'x'.repeat(200)));
    pause(3_000);
    await world.pass(100);
    expect(seen).toEqual(range(40).map(() => range(count)));
  });

  it('is not mistaken for a clock that drifts', async () => {
    const { open, rooms, world } = await startRooms();
    const { clock } = world;
    const fast = {
      now: () => clock.now(),
      after: clock.after.bind(clock),
      monotonicMs: () => clock.monotonicMs() * 1.0009,
    };
    const seen: number[] = [];
    await world.during((await open('backend', { clock: fast })).onMoved('a', ({ x }) => seen.push(x)));
    await world.pass(3_000_000, 4_000);
    rooms.onMoved('a').notify(move(1));
    await world.pass(20);
    expect(seen).toEqual([1]);
  });
});

describe('permissions', () => {
  it('close an event without roles to users, as they do a method', async () => {
    const { open, world } = await startRooms();
    const codes = [
      getCode((await open('ada')).onClosed().ready),
      getCode((await open('backend')).onClosed().ready),
    ];
    expect(await world.during(Promise.all(codes))).toEqual(['PermissionDenied', 'ok']);
  });

  it.each([
    { verdict: () => true, code: 'ok' },
    { verdict: async () => true, code: 'ok' },
    { verdict: () => false, code: 'PermissionDenied' },
    { verdict: async () => 'yes', code: 'PermissionDenied' },
    { verdict: () => ({ until: undefined }), code: 'PermissionDenied' },
    { verdict: () => ({ until: AbortSignal.abort() }), code: 'Unavailable' },
    { verdict: () => Promise.reject(new Error('a secret')), code: 'Internal' },
    { verdict: () => Promise.reject(new DecoraftError('Unavailable', 'not mine')), code: 'Unavailable' },
  ])('leave the decision to admit: $code', async ({ code, verdict }) => {
    const { open, rooms, world } = await startRooms();
    const decide = vi.fn<() => unknown>(verdict);
    rooms.decide = decide as never;
    const backend = (await open('backend')).with({ actAs: { id: 'ada' } });
    expect(await world.during(getCode(backend.onGuarded('a').ready))).toBe(code);
    expect([decide.mock.calls, rooms.present.size]).toEqual([[['a', 'ada']], Number(code === 'ok')]);
  });

  it('are checked again when the signal of admit aborts', async () => {
    const { open, rooms, world } = await startRooms();
    const access = new AbortController();
    rooms.decide = () => !access.signal.aborted && { until: access.signal };
    const seen: number[] = [];
    const stop = await world.during((await open('ada')).onGuarded('a', (value) => seen.push(value)));
    access.abort();
    rooms.onGuarded('a').notify(1);
    expect([(await world.during(stop.ended))?.code, seen]).toEqual(['PermissionDenied', []]);
  });

  it('count subscriptions towards their own quota, and not as calls', async () => {
    const { open, world } = await startRooms({ quotas: { calls: 2, subscriptions: 5 } });
    const ada = await open('ada');
    for (const room of range(5)) await world.during(ada.onMoved(`${room}`).ready);
    await expect(world.during(ada.onMoved('a').ready)).rejects.toMatchObject({
      data: { quota: 'serviceSubscriptions' },
    });
    expect(await world.during(ada.move('a', 1))).toBe('ada');
  });

  it('name the decorator of an event without roles', async () => {
    const { open, world } = await startRooms();
    await expect(world.during((await open('ada')).onClosed().ready)).rejects.toThrow('write @sub({ roles');
  });

  it('refuse a large event, and keep its subscribers', async () => {
    const { open, rooms, world } = await startRooms();
    const stop = await world.during((await open('backend')).onClosed(() => undefined));
    expect(() => rooms.onClosed().notify('x'.repeat(9 << 20))).toThrow(/Rooms.onClosed: .* above the limit/);
    await world.pass(20);
    expect(stop.status.kind).toBe('live');
  });

  it('refuse large parameters', async () => {
    const { open, world } = await startRooms();
    const subscribing = (await open('ada')).onMoved('x'.repeat(17_000)).ready;
    await expect(world.during(subscribing)).rejects.toThrow('select by a shorter key');
  });
});

it('testServices runs a service with its context, roles and events', async () => {
  await using cluster = await testServices(
    { rooms: () => new Rooms() },
    { roles: { 'rooms.wait': ['staff'] } },
  );
  const { rooms } = createAppClient(cluster, { actAs: { id: 'ada' } });
  const moves = rooms.onMoved('a');
  await moves.ready;
  expect(await rooms.move('a', 1)).toBe('ada');
  expect((await moves[Symbol.asyncIterator]().next()).value).toEqual({ user: 'ada', x: 1 });
  expect(await getCode(rooms.wait())).toBe('PermissionDenied');
  expect(await rooms.with({ actAs: { id: 'sam', roles: ['staff'] } }).wait()).toBe('done');
});

it('a client of a server without a group stops asking it for members', async () => {
  const { open, server, world } = await startRooms();
  await world.during((await open('backend')).move('a', 1));
  await world.pass(60_000, 500);
  expect(server.statistics().errors.get('Unimplemented')).toBeLessThanOrEqual(2);
});

it('a client that takes a plain server for a node learns that', async () => {
  const { open, world } = await startRooms();
  const joining = Member.join((await open('backend')).connection, { address: 'x:1' });
  await expect(world.during(joining)).rejects.toThrow('is a plain server');
});
