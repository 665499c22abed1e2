import fc from 'fast-check';
import { expect, it } from 'vitest';
import type { KeyPart, KeyRange } from '../../src/base/index.js';
import { compareKeys } from '../../src/protocol/index.js';
import { decodeKey, encodeKey, Intervals, toRowRange } from '../../src/rows/index.js';

type Key = readonly KeyPart[];

const text = fc.string({ unit: fc.constantFrom('\0', '\x01', '\x02', 'a', '\uffff', '😀'), maxLength: 3 });
const number = fc.oneof(
  fc.integer({ min: -1, max: 1 }),
  fc.double({ noNaN: true }).map((each) => each + 0),
);
const key = fc.array(fc.oneof(fc.boolean(), number, text), { maxLength: 3 });
const maybe = <Value>(value: fc.Arbitrary<Value>) => fc.option(value, { nil: undefined, freq: 2 });

function compare([one, ...rest]: Key, [other, ...otherRest]: Key): number {
  if (one === undefined || other === undefined)
    return Number(other === undefined) - Number(one === undefined);
  if (one === other) return compare(rest, otherRest);
  if (typeof one !== typeof other) return compareKeys(typeof one, typeof other);
  return typeof one === 'string' ? compareKeys(one, other as string) : Number(one) - Number(other);
}

it('keys keep their order and their value', () => {
  const property = fc.property(key, key, (one, other) => {
    const encoded = encodeKey(one, 'here');
    expect(encoded < encodeKey(other, 'here')).toBe(compare(one, other) < 0);
    expect(decodeKey(`${encoded}more`, 0)).toEqual([one, encoded.length]);
  });
  fc.assert(property, { numRuns: 1_000 });
  expect(decodeKey(encodeKey(-0, 'here'), 0)[0]).toBe(0);
});

it.each([[NaN], [null], [[[1]]], ['\ud800'], ['é'.repeat(200)]])(
  'an invalid key is refused: %#',
  (invalid) => {
    expect(() => encodeKey(invalid, 'here')).toThrow('InvalidArgument: here');
  },
);

it('the key of an index takes any string, and keeps the order of its first 400 bytes', () => {
  const long = fc
    .tuple(fc.integer({ min: 394, max: 401 }), text)
    .map(([length, end]) => 'a'.repeat(length) + end);
  const property = fc.property(long, long, (one, other) => {
    const encoded = encodeKey([one, 7], 'here', 'index');
    const otherEncoded = encodeKey([other, 7], 'here', 'index');
    const [[start, last], end] = decodeKey(encoded, 0) as [[string, number], number];
    expect([one.startsWith(start), start.length >= 394, last, end]).toEqual([true, true, 7, encoded.length]);
    expect(encoded === otherEncoded).toBe(one === other);
    if (start === one || !other.startsWith(start))
      expect(encoded < otherEncoded).toBe(compareKeys(one, other) < 0);
  });
  fc.assert(property, { numRuns: 500 });
  expect(new Set(['\ud800', '\ud801', '\ufffd'].map((each) => encodeKey(each, 'here', 'index'))).size).toBe(
    3,
  );
});

it('a range selects the keys that meet all its options', () => {
  const bounds = { min: maybe(key), max: maybe(key), after: maybe(key) };
  const ranges = fc.record({ ...bounds, prefix: maybe(key), startsWith: maybe(text), reverse: fc.boolean() });
  const property = fc.property(ranges, key, (range, end) => {
    const { after, max = [], min = [], prefix = [], reverse, startsWith } = range;
    const { from, to } = toRowRange(
      { base: 'base', kind: 'table', place: 'here' },
      { ...range, limit: 1 } as KeyRange,
      { after: after && encodeKey(after, 'here') },
    );
    for (const each of [prefix, min, max, after ?? []].flatMap((start) => [start, [...start, ...end]])) {
      const [row, next] = [`base${encodeKey(each, 'here')}`, each[prefix.length]];
      const conditions = [
        compare(each.slice(0, prefix.length), prefix) === 0,
        startsWith === undefined || (typeof next === 'string' && next.startsWith(startsWith)),
        compare(each, min) >= 0 && compare(each.slice(0, max.length), max) <= 0,
        !after || compare(each, after) * (reverse ? -1 : 1) > 0,
      ];
      expect(from <= row && row < to).toBe(conditions.every(Boolean));
    }
  });
  fc.assert(property, { numRuns: 500 });
});

it('intervals find the ranges that contain a key', () => {
  const ranges = fc.array(fc.record({ from: text, to: text, stays: fc.boolean() }), {
    maxLength: 40,
    size: 'max',
  });
  const property = fc.property(ranges, text, (all, row) => {
    const intervals = new Intervals<number>();
    const removals = all.map((range, at) => intervals.add(range, at));
    for (const [at, remove] of removals.entries()) if (!all.at(at)!.stays) remove();
    const expected = all.flatMap(({ from, stays, to }, at) => (stays && from <= row && row < to ? at : []));
    expect(intervals.find(row).toSorted((one, other) => one - other)).toEqual(expected);
  });
  fc.assert(property);
});
