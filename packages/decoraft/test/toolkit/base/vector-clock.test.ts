import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type ClockRelation, type VectorClock, vectorClock } from '../../../src/toolkit/base/index.js';

const { compare, decode, encode, increment, merge } = vectorClock;

/** Few names, so that clocks overlap. Includes built-in property names and counts of zero. */
const NODES = ['a', 'b', 'c', '__proto__', 'constructor', ''];
const clocks: fc.Arbitrary<VectorClock> = fc
  .uniqueArray(fc.constantFrom(...NODES), { maxLength: NODES.length })
  .chain((nodes) => fc.tuple(...nodes.map((node) => fc.tuple(fc.constant(node), fc.nat({ max: 3 })))))
  .map((entries) => new Map(entries));

/** The set of events that a clock summarises. */
const getHistory = (clock: VectorClock): ReadonlySet<string> =>
  new Set([...clock].flatMap(([node, count]) => Array.from({ length: count }, (_, at) => `${at}:${node}`)));

function naiveCompare(one: VectorClock, other: VectorClock): ClockRelation {
  const [mine, theirs] = [getHistory(one), getHistory(other)];
  const isWithin = [...mine].every((event) => theirs.has(event));
  const contains = [...theirs].every((event) => mine.has(event));
  if (isWithin && contains) return 'equal';
  if (isWithin) return 'before';
  return contains ? 'after' : 'concurrent';
}

const same = (one: VectorClock, other: VectorClock): void => expect(encode(one)).toEqual(encode(other));

describe('a vector clock', () => {
  it('merges commutatively, associatively and idempotently', async () => {
    await fc.assert(
      fc.property(clocks, clocks, clocks, (one, two, three) => {
        same(merge(one, two), merge(two, one));
        same(merge(merge(one, two), three), merge(one, merge(two, three)));
        same(merge(one, one), one);
        same(merge(one, vectorClock.zero), one);
      }),
    );
  });

  it('merges and compares like the set of events in its history', async () => {
    await fc.assert(
      fc.property(clocks, clocks, (one, two) => {
        expect(getHistory(merge(one, two))).toEqual(new Set([...getHistory(one), ...getHistory(two)]));
        expect(compare(one, two)).toBe(naiveCompare(one, two));
      }),
    );
  });

  it('has exactly one relation to another clock, consistent in both directions', async () => {
    const seenFromTheOther = { equal: 'equal', before: 'after', after: 'before', concurrent: 'concurrent' };
    await fc.assert(
      fc.property(clocks, clocks, (one, two) => {
        expect(compare(two, one)).toBe(seenFromTheOther[compare(one, two)]);
        expect(compare(one, merge(one, two))).toMatch(/^(?:equal|before)$/);
      }),
    );
  });

  it('precedes a copy with one more event of any node', async () => {
    await fc.assert(
      fc.property(clocks, fc.constantFrom(...NODES), (clock, node) => {
        const next = increment(clock, node);
        expect(next.get(node)).toBe((clock.get(node) ?? 0) + 1);
        expect(compare(clock, next)).toBe('before');
        expect(getHistory(next).size).toBe(getHistory(clock).size + 1);
      }),
    );
  });

  it('treats a missing node as a count of zero', () => {
    expect(compare(new Map([['a', 0]]), vectorClock.zero)).toBe('equal');
    same(
      new Map([
        ['a', 0],
        ['b', 1],
      ]),
      new Map([['b', 1]]),
    );
  });

  it('does not modify its arguments', () => {
    const one = Object.freeze(new Map([['a', 1]]));
    const other = new Map([['b', 2]]);
    merge(one, other);
    increment(one, 'a');
    expect([[...one], [...other]]).toEqual([[['a', 1]], [['b', 2]]]);
    expect(vectorClock.zero).not.toBe(vectorClock.zero);
  });

  it('has the same encoding exactly when it is equal, and survives a round trip', async () => {
    await fc.assert(
      fc.property(clocks, clocks, (one, two) => {
        const isAlike = JSON.stringify(encode(one)) === JSON.stringify(encode(two));
        expect(isAlike).toBe(compare(one, two) === 'equal');
        expect(compare(decode(JSON.parse(JSON.stringify(encode(one)))), one)).toBe('equal');
      }),
    );
  });

  it('treats a node named __proto__ like any other', () => {
    const clock = increment(increment(vectorClock.zero, '__proto__'), '__proto__');
    expect(encode(clock)).toEqual([['__proto__', 2]]);
    expect(Object.getPrototypeOf(clock)).toBe(Map.prototype);
  });

  it.each<readonly [string, () => unknown, RegExp]>([
    [
      'a record',
      () => merge({ a: 1 } as never, vectorClock.zero),
      /must be a Map of counts by node, got {"a":1}/,
    ],
    [
      'nothing',
      () => compare(vectorClock.zero, undefined as never),
      /must be a Map of counts by node, got undefined/,
    ],
    ['a negative count', () => encode(new Map([['a', -1]])), /count of node a must be an integer .*, got -1/],
    ['a fraction', () => decode([['a', 0.5]]), /count of node a must be an integer .*, got 0.5/],
    [
      'a count that is not a safe integer',
      () => increment(new Map([['a', 2 ** 53 - 1]]), 'a'),
      /count of node a must be an integer/,
    ],
    ['a number for a node', () => increment(vectorClock.zero, 1 as never), /name must be a string, got 1/],
    ['a key that is not a name', () => encode(new Map([[1, 1]]) as never), /name must be a string, got 1/],
    [
      'a duplicate node',
      () =>
        decode([
          ['a', 1],
          ['a', 2],
        ]),
      /duplicate node a/,
    ],
    ['a triple', () => decode([['a', 1, 2]]), /must be \[node, count\], got \["a",1,2\]/],
    ['an object to decode', () => decode({ a: 1 }), /must be an array/],
  ])('rejects %s with a specific message', (_what, call, message) => {
    expect(call).toThrow(message);
    expect(call).toThrow(/^InvalidArgument: /);
  });
});
