import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { DecoraftError } from '../../../src/toolkit/base/index.js';
import { decodeValue, encodeValue } from '../../../src/toolkit/rpc/index.js';
import { carried } from './support/random-data.js';
import { isSameValue } from './support/same-value.js';

const roundTrip = (value: unknown) => decodeValue(encodeValue(value));

describe('a value is unchanged after encoding and decoding', () => {
  test('for every supported type', async () => {
    await fc.assert(
      fc.property(carried.value, (value) => {
        expect(isSameValue(roundTrip(value), value)).toBe(true);
      }),
      { numRuns: 2_000 },
    );
  });

  test.each([
    ['undefined and null', [undefined, null, { a: undefined, b: null }]],
    ['negative zero and zero', [-0, 0, { a: -0 }, new Map([[1, -0]])]],
    [
      'numbers at the edges of 32 and 53 bits',
      [2 ** 31, 2 ** 32, -(2 ** 31) - 1, 2 ** 53, Number.MAX_VALUE, 5e-324],
    ],
    [
      'bigints at the edges of 64 bits',
      [2n ** 63n, 2n ** 64n, 2n ** 64n - 1n, -(2n ** 63n), -(2n ** 63n) - 1n],
    ],
    ['the largest bigints', [2n ** 8191n - 1n, -(2n ** 8191n)]],
    [
      'dates before 1970 and invalid ones',
      [new Date(-1), new Date(-8.64e15), new Date(8.64e15), new Date(NaN)],
    ],
    [
      'keys that every object inherits',
      JSON.parse('{"__proto__":{"a":1},"constructor":1,"toJSON":2,"then":3}'),
    ],
    ['maps in sets in maps', new Map([[new Set([new Map([['a', 1]])]), new Set(['__proto__'])]])],
    ['text beyond the first plane', '𝒟écoráft 🪵 '.repeat(40)],
    [
      'an empty string, array, object, map, set and bytes',
      ['', [], {}, new Map(), new Set(), new Uint8Array()],
    ],
  ])('%s', (_, value) => {
    expect(roundTrip(value)).toStrictEqual(value);
  });

  test('with more than 65,535 keys', () => {
    const object = Object.fromEntries(Array.from({ length: 70_000 }, (_, index) => [`k${index}`, index]));
    expect(roundTrip(object)).toEqual(object);
    const map = new Map(Object.entries(object));
    expect(roundTrip(map)).toEqual(map);
  });

  test('a Buffer becomes a Uint8Array', () => {
    const decoded = roundTrip(Buffer.from([1, 2, 3]));
    expect(decoded).toStrictEqual(new Uint8Array([1, 2, 3]));
  });

  test('__proto__ is an ordinary key and changes no prototype', () => {
    const decoded = roundTrip(JSON.parse('{"__proto__":{"polluted":true}}'));
    expect(Object.entries(decoded ?? {})).toEqual([['__proto__', { polluted: true }]]);
    expect(decoded).not.toHaveProperty('polluted');
    expect({}).not.toHaveProperty('polluted');
  });

  test.each([3, 10_000])('%i bytes in it share no memory with the input or with later output', (size) => {
    const value = { a: new Uint8Array(size).fill(7) };
    const bytes = encodeValue(value);
    const decoded = decodeValue(bytes);
    bytes.fill(0);
    decodeValue(encodeValue({ a: new Uint8Array(size).fill(9) }));
    expect(decoded).toStrictEqual(value);
    expect(Object.keys(bytes)).toHaveLength(bytes.length);
  });

  test('and encoding another value does not change it', () => {
    const first = encodeValue(['first', 1]);
    const copy = first.slice();
    encodeValue(['second', 2]);
    expect(first).toEqual(copy);
  });
});

describe('unsupported values are rejected with their path', () => {
  class Account {
    owner = 'a';
  }
  const cyclic: unknown[] = [];
  cyclic.push(cyclic);
  test.each([
    ['a function', { a: [1, { b: () => 1 }] }, 'value.a[1].b cannot be encoded: a function'],
    ['a symbol', [Symbol('s')], 'value[0] cannot be encoded: a symbol'],
    [
      'a class instance',
      { 'my account': new Account() },
      'value["my account"] cannot be encoded: an instance of Account',
    ],
    ['an error', new Error('x'), 'value cannot be encoded: an instance of Error'],
    ['a DataView', [new DataView(new ArrayBuffer(2))], 'value[0] cannot be encoded: an instance of DataView'],
    ['a promise', [Promise.resolve()], 'value[0] cannot be encoded: an instance of Promise'],
    ['a subclass of Map', new (class Own extends Map {})(), 'an instance of Own'],
    ['a function in a map', new Map([['a', () => 1]]), 'value[0] cannot be encoded: a function'],
    ['a symbol as a key', { a: { [Symbol('s')]: 1 } }, 'value.a cannot be encoded: a symbol as a key'],
    [
      'a bigint beyond its limit',
      [2n ** 8191n],
      'value[0] cannot be encoded: a bigint of more than 1024 bytes',
    ],
    ['a cycle', cyclic, 'more than 256 levels deep'],
    ['a million items and one', Array.from({ length: 1_000_000 }), 'more than 1000000 items'],
  ])('%s', (_, value, message) => {
    const attempt = () => encodeValue(value);
    expect(attempt).toThrow(DecoraftError);
    expect(attempt).toThrow(message);
    expect(roundTrip('and the next one is fine')).toBe('and the next one is fine');
  });

  test('256 levels are supported, 257 are not', () => {
    const nested = (depth: number): unknown => (depth === 0 ? [] : [nested(depth - 1)]);
    expect(roundTrip(nested(255))).toEqual(nested(255));
    expect(() => encodeValue(nested(256))).toThrow('more than 256 levels deep');
  });

  test('999,999 items in one array are supported', () => {
    const items = Array.from({ length: 999_999 }, () => null);
    expect(roundTrip(items)).toHaveLength(999_999);
  });
});

test('a kept value holds no large buffer, and no later value overwrites it', () => {
  const values = ['x'.repeat(1_000_000), { quota: 'keptBytes' }, 'y'.repeat(500), 'z'.repeat(5_000), 7];
  const encoded = values.map((value) => encodeValue(value));
  expect(encoded.filter(({ buffer, length }) => buffer.byteLength > Math.max(length, 8_192))).toEqual([]);
  expect(encoded.map((bytes) => decodeValue(bytes))).toEqual(values);
});
