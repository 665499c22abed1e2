/** The values that only a result can have: those that do not match their type, and those that cannot be encoded. */
import { runInNewContext } from 'node:vm';
import { describe, expect, it } from 'vitest';
import { dropUndeclared, parseSchema } from '../../../src/toolkit/protocol/index.js';
import { encodeValue } from '../../../src/toolkit/rpc/index.js';

const TYPES = {
  Row: parseSchema('{ id: number }'),
  Tree: parseSchema('{ left?: Tree; right?: Tree }'),
  Either: parseSchema('{ left?: Either; right?: Either; a?: 1 } | { left?: Either; right?: Either; b?: 1 }'),
};
const STORED = Object.freeze({ id: 1, hash: 'x' });
const ROW = { id: 1 };

describe.each([false, true])('with copiesAll: %s', (copiesAll) => {
  const trim = (type: string, value: unknown): unknown =>
    dropUndeclared(parseSchema(type), TYPES, value, { takesNaN: true, copiesAll });

  it.each<[type: string, value: unknown, expected: unknown]>([
    ['Row | undefined', STORED, ROW],
    ['Row[]', [ROW, STORED, ROW], [ROW, ROW, ROW]],
    ['[Row, ...unknown[]]', [STORED, STORED], [ROW, STORED]],
    ['Set<Row>', new Set([STORED]), new Set([ROW])],
    ['Map<Row, Row>', new Map([[STORED, STORED]]), new Map([[ROW, ROW]])],
    ['Record<string, Row>', { any: STORED }, { any: ROW }],
    ['{ a: Row } & { [key: string]: unknown }', { a: STORED, b: STORED }, { a: ROW, b: STORED }],
    ['{ a: unknown; b: Row | unknown }', { a: STORED, b: STORED, c: 1 }, { a: STORED, b: STORED }],
    ['Tree', { left: { right: { hash: 'x' } } }, { left: { right: {} } }],
    ['{ kind: 1; a: 1 } | { kind: 2; b: 1 }', { kind: 1, a: 1, b: 1 }, { kind: 1, a: 1 }],
    ['{ a: 1 } | { b: 1 }', { a: 1, b: 1, hash: 'x' }, { a: 1, b: 1 }],
    ['Row', Object.assign(Object.create(null), STORED), ROW],
    ['Row', Object.assign(Object.create({ inherited: 1 }), STORED), ROW],
    ['Row | { other: 1 }', runInNewContext('({ id: 1, hash: "x" })'), ROW],
    ['Row', { id: 1, save: () => 1, owner: new URL('https://example.com') }, ROW],
  ])('trims %s', (type, value, expected) => {
    expect(trim(type, value)).toStrictEqual(expected);
  });

  it.each<[type: string, value: unknown, expected: unknown]>([
    ['Row', { id: Number.NaN, hash: 'x' }, { id: Number.NaN }],
    [
      'Row | { id: number; rank: number }',
      { id: 1, rank: Number.NaN, hash: 'x' },
      { id: 1, rank: Number.NaN },
    ],
    ['Row', { id: STORED, hash: 'x' }, { id: STORED }],
    ['Row', { hash: 'x' }, {}],
    ['{ id: number; hash?: undefined }', STORED, ROW],
    ['{ id: number; hash?: undefined }', { id: 1, hash: undefined }, { id: 1, hash: undefined }],
    ['Row[]', [null, [STORED], STORED], [null, [STORED], ROW]],
    ['[Row]', [STORED, STORED], [ROW, STORED]],
    ['{ a: Row } | { b: Row }', { a: { id: '1', hash: 'x' }, hash: 'x' }, { a: { id: '1' } }],
    ['{ kind: 1 | 2; a: 1 } | { kind: 3; hash: string }', { kind: 1, a: 2, hash: 'x' }, { kind: 1, a: 2 }],
    ['{ kind: 1; a: 1 } | { kind: 2; b: 1 }', { kind: 3, a: 1, hash: 'x' }, { kind: 3, a: 1 }],
  ])('keeps a part that does not match %s, and trims around it', (type, value, expected) => {
    expect(trim(type, value)).toStrictEqual(expected);
  });

  it('keeps a key named __proto__ as a property', () => {
    const trimmed = trim('Record<string, Row>', JSON.parse('{"__proto__":{"id":1},"a":{"id":1,"hash":"x"}}'));
    expect(JSON.stringify(trimmed)).toBe('{"__proto__":{"id":1},"a":{"id":1}}');
  });

  it('leaves an instance for the encoder to refuse', () => {
    const instance = Object.assign(new AbortController(), STORED);
    expect(() => encodeValue(trim('Row[]', [instance]))).toThrow('an instance of AbortController');
  });

  it.each(['Tree', 'Either'])('ends for a cycle and a long chain of the type %s', (type) => {
    const cycle: Record<string, unknown> = {};
    Object.assign(cycle, { left: cycle, right: cycle });
    let chain = {};
    for (let level = 0; level < 100_000; level++) chain = { left: chain };
    for (const value of [cycle, chain]) expect(() => encodeValue(trim(type, value))).toThrow('levels deep');
    expect(trim(type, { parent: cycle })).toStrictEqual({});
  });

  it('trims a value at the limits of the encoder to its end', { tags: 'slow' }, () => {
    let deepest: object = { hash: 'x' };
    for (let level = 1; level < 256; level++) deepest = { left: deepest };
    for (const type of ['Tree', 'Either']) expect(JSON.stringify(trim(type, deepest))).not.toContain('hash');
    const longest = trim(
      'Tree[]',
      Array.from({ length: 999_999 }, () => STORED),
    ) as object[];
    expect(longest.at(-1)).toStrictEqual({});
  });

  it('ends for objects that are shared 2^100 times', { tags: 'slow' }, () => {
    let shared = {};
    for (let level = 0; level < 100; level++) shared = { left: shared, right: shared };
    expect(() => encodeValue(trim('Tree', shared))).toThrow('items');
  });
});

it('returns a value without undeclared properties itself', () => {
  const type = parseSchema('{ list: Row[]; map: Map<string, Row>; set: Set<Row>; either: Either; at: Date }');
  const value = {
    list: [{ id: Number.NaN }],
    map: new Map([['a', ROW]]),
    set: new Set([ROW]),
    either: { left: { a: 1 } },
    at: new Date(0),
  };
  expect(dropUndeclared(type, TYPES, value)).toBe(value);
});
