import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../src/toolkit/base/index.js';
import { FairLimiter, type FairLimiterLimits } from '../../../src/toolkit/base/fair-limiter.js';

const LIMITS: FairLimiterLimits = {
  maxCount: 12,
  maxBytes: 1_200,
  maxClientCount: 100,
  maxClientBytes: 10_000,
};

/** Clients request in turn until all are rejected. @returns How much each of them holds. */
function fill(room: FairLimiter, clients: readonly number[], bytes = 1): readonly number[] {
  const held = clients.map(() => 0);
  for (let isAny = true; isAny;) {
    isAny = false;
    for (const [at, client] of clients.entries()) {
      if (!room.tryAcquire(client, bytes)) continue;
      held[at] = (held[at] ?? 0) + 1;
      isAny = true;
    }
  }
  return held;
}

describe('clients that request everything get', () => {
  it.each([
    ['one: half of it', 1, [6]],
    ['two: a third each', 2, [4, 4]],
    ['three: a quarter each', 3, [3, 3, 3]],
    ['five: a sixth each', 5, [2, 2, 2, 2, 2]],
    ['eleven: a twelfth each', 11, Array.from({ length: 11 }, () => 1)],
  ])('%s', (_, count, held) => {
    const clients = Array.from({ length: count }, (__, at) => at);
    expect(fill(new FairLimiter(LIMITS), clients)).toEqual(held);
    expect(fill(new FairLimiter({ ...LIMITS, maxCount: 10_000 }), clients, 100)).toEqual(held);
  });
});

describe('a later client', () => {
  it('finds room however many others have taken all they could, up to the limit of the node', () => {
    const room = new FairLimiter({ ...LIMITS, maxCount: 1_000 });
    for (let client = 0; client < 6; client++) {
      fill(room, [client]);
      expect(room.tryAcquire(100 + client, 1)).toBe(true);
    }
  });

  it('never exceeds its own limits, however much is free', () => {
    expect(fill(new FairLimiter({ ...LIMITS, maxClientCount: 2 }), [1, 2, 3])).toEqual([2, 2, 2]);
    expect(fill(new FairLimiter({ ...LIMITS, maxClientBytes: 300 }), [1], 100)).toEqual([3]);
  });

  it('has no limits of its own if it forwards requests of many clients', () => {
    const room = new FairLimiter({ ...LIMITS, maxClientCount: 2, maxClientBytes: 2 });
    let held = 0;
    while (room.tryAcquire(1, 1, { isForwarder: true })) held += 1;
    expect(held).toBe(6);
  });
});

it('less room is shared in the same way', () => {
  const room = new FairLimiter(LIMITS);
  const atMost = { count: 4, bytes: 1_000 };
  const held = [1, 2].map((client) => [1, 2, 3].filter(() => room.tryAcquire(client, 1, { atMost })).length);
  expect(held).toEqual([2, 1]);
  expect(room.tryAcquire(1, 1)).toBe(true);
});

it('a request of any size is accepted if no other is pending', () => {
  const room = new FairLimiter(LIMITS);
  expect(room.tryAcquire(1, 1_000_000)).toBe(true);
  expect(room.tryAcquire(2, 1)).toBe(false);
  room.release(1, 1_000_000);
  expect(room.tryAcquire(2, 1)).toBe(true);
  expect(room.tryAcquire(1, 1_000_000)).toBe(false);
});

it('released room is available again, and limits are never exceeded (random input)', () => {
  const random = seededRandom(5);
  const upTo = (max: number): number => Math.floor(random() * max);
  const room = new FairLimiter(LIMITS);
  const inside: { readonly client: number; readonly bytes: number }[] = [];
  const sum = (of: typeof inside): number => of.reduce((total, { bytes }) => total + bytes, 0);
  for (let step = 0; step < 5_000; step++) {
    const isLeaving = random() < 0.45;
    if (isLeaving) {
      const [left] = inside.splice(upTo(inside.length), 1);
      if (left) room.release(left.client, left.bytes);
    } else {
      const [client, bytes] = [upTo(5), upTo(300)];
      const own = inside.filter((one) => one.client === client);
      const free = { count: LIMITS.maxCount - inside.length, bytes: LIMITS.maxBytes - sum(inside) };
      const isWithinShare = own.length < free.count && sum(own) + bytes <= free.bytes;
      const isExpected = inside.length === 0 || isWithinShare;
      expect(room.tryAcquire(client, bytes)).toBe(isExpected);
      if (isExpected) inside.push({ client, bytes });
    }
    expect([room.count, room.bytes]).toEqual([inside.length, sum(inside)]);
  }
  for (const { bytes, client } of inside) room.release(client, bytes);
  expect([room.count, room.bytes]).toEqual([0, 0]);
});
