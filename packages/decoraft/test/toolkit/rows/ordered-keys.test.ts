import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { KeyPart, KeyRange } from '../../../src/toolkit/base/index.js';
import { compareKeys, formatRowKey, parseRowKey } from '../../../src/toolkit/protocol/index.js';
import { decodeKey, encodeKey, Intervals, toRowRange } from '../../../src/toolkit/rows/index.js';

type Key = readonly KeyPart[];

const text = fc.string({ unit: fc.constantFrom('\0', '\x01', '\x02', 'a', '\uffff', '😀'), maxLength: 3 });
const number = fc.oneof(
  fc.integer({ min: -1, max: 1 }),
  fc.double({ noNaN: true }).map((each) => each + 0),
);
const bigint = fc.oneof(fc.bigInt(-17n, 17n), fc.bigInt());
const date = fc.date({ noInvalidDate: true });
const key = fc.array(fc.oneof(fc.boolean(), number, text, bigint, date, fc.constant(null)), { maxLength: 3 });
const maybe = <Value>(value: fc.Arbitrary<Value>) => fc.option(value, { nil: undefined, freq: 2 });

const TYPES = ['boolean', 'number', 'string', 'bigint', 'object', 'null'];
const rankType = (part: KeyPart): number => TYPES.indexOf(part === null ? 'null' : typeof part);

function compare([one, ...rest]: Key, [other, ...otherRest]: Key): number {
  if (one === undefined || other === undefined)
    return Number(other === undefined) - Number(one === undefined);
  if (rankType(one) !== rankType(other)) return rankType(one) - rankType(other);
  if (one?.valueOf() === other?.valueOf()) return compare(rest, otherRest);
  if (typeof one === 'string') return compareKeys(one, other as string);
  return one! < other! ? -1 : 1;
}

it('bigints keep their order where their length changes', () => {
  const encoded = Array.from({ length: 601 }, (_, at) => encodeKey(BigInt(at - 300), 'here'));
  expect([...new Set(encoded)].toSorted()).toEqual(encoded);
});

it('the console reads the keys that it writes, and takes other texts for no key', async () => {
  const property = fc.property(key, fc.string(), (parts, more) => {
    for (const each of [[...parts, more], ...parts]) expect(parseRowKey(formatRowKey(each))).toEqual(each);
  });
  await fc.assert(property);
  for (const other of ['', 'Tom', '2030-01-31', '[1', '"a', '1 2'])
    expect(parseRowKey(other)).toBeUndefined();
});

it('keys keep their order and their value', async () => {
  const property = fc.property(key, key, (one, other) => {
    const encoded = encodeKey(one, 'here');
    expect(encoded < encodeKey(other, 'here')).toBe(compare(one, other) < 0);
    expect(decodeKey(`${encoded}more`, 0)).toEqual([one, encoded.length]);
  });
  await fc.assert(property, { numRuns: 1_000 });
  expect(decodeKey(encodeKey(-0, 'here'), 0)[0]).toBe(0);
});

it.each([[NaN], [undefined], [new Date(NaN)], [1n << 1_600n], [[[1]]], ['\ud800'], ['é'.repeat(200)]])(
  'an invalid key is refused: %#',
  (invalid) => {
    expect(() => encodeKey(invalid, 'here')).toThrow('InvalidArgument: here');
  },
);

it('the key of an index takes any string, and keeps the order of its first 400 bytes', async () => {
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
  await fc.assert(property, { numRuns: 500 });
  expect(new Set(['\ud800', '\ud801', '\ufffd'].map((each) => encodeKey(each, 'here', 'index'))).size).toBe(
    3,
  );
});

it('a range selects the keys that meet all its options', async () => {
  const bounds = { min: maybe(key), max: maybe(key), after: maybe(key) };
  const ranges = fc.record({ ...bounds, prefix: maybe(key), startsWith: maybe(text), reverse: fc.boolean() });
  const property = fc.property(ranges, key, (drawn, end) => {
    const inPrefix = (bound: typeof drawn.min) => bound && [...(drawn.prefix ?? []), ...bound];
    const range = { ...drawn, min: inPrefix(drawn.min), max: inPrefix(drawn.max) };
    const { after, max = [], min = [], prefix = [], reverse, startsWith } = range;
    const { from, to } = toRowRange(
      { base: 'base', kind: 'table', place: 'here' },
      { ...range, limit: 1 } as KeyRange,
      { after: after && encodeKey(after, 'here') },
    );
    for (const each of [prefix, min, max, after ?? []].flatMap((start) => [start, [...start, ...end]])) {
      const [row, next] = [`base${encodeKey(each, 'here')}`, each[prefix.length]];
      const parent = min.slice(0, -1);
      const endsWithParent = [...(startsWith === undefined ? [prefix] : []), max].some(
        (bound) => compare(bound, parent) === 0,
      );
      const namesNull = [prefix, min, max].some(
        (bound) => compare(bound.slice(0, min.length), [...parent, null]) === 0,
      );
      const conditions = [
        min.length === 0 ||
          !endsWithParent ||
          namesNull ||
          compare(each.slice(0, min.length), [...parent, null]) !== 0,
        compare(each.slice(0, prefix.length), prefix) === 0,
        startsWith === undefined || (typeof next === 'string' && next.startsWith(startsWith)),
        compare(each, min) >= 0 && compare(each.slice(0, max.length), max) <= 0,
        !after || compare(each, after) * (reverse ? -1 : 1) > 0,
      ];
      expect(from <= row && row < to).toBe(conditions.every(Boolean));
    }
  });
  await fc.assert(property, { numRuns: 500 });
});

it('intervals find the ranges that contain a key', async () => {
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
  await fc.assert(property);
});
