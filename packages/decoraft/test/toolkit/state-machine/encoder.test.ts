import { runInNewContext } from 'node:vm';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { scaled } from '../../../../../test/support/seeds.js';
import { concatBytes, DecoraftError, hash128 } from '../../../src/toolkit/base/index.js';
import { decodeState } from '../../../src/toolkit/state-machine/fields/decoder.js';
import {
  encodeRowValue,
  encodeState,
  StateEncoder,
} from '../../../src/toolkit/state-machine/fields/encoder.js';
import { assertCopiesAlike } from '../../../src/toolkit/state-machine/fields/initial-state.js';
import { copyState } from '../../../src/toolkit/state-machine/fields/intake.js';
import { findReachable, getKind } from '../../../src/toolkit/state-machine/fields/object-graph.js';
import { graph, isSameGraph } from './graphs.js';

const encode = (state: unknown): Uint8Array => encodeState(state, 'things');
const copy = <State>(state: State): State => decodeState(encode(state)) as State;

describe('a state can be decoded from its bytes', () => {
  it('for every supported kind, with shared references and cycles', { tags: 'sampled' }, async () => {
    await fc.assert(
      fc.property(graph, (state) => {
        expect(isSameGraph(state, copy(state))).toBe(true);
      }),
      { numRuns: scaled(2_000) },
    );
  });

  it('and encodes to the same bytes again', { tags: 'sampled' }, async () => {
    await fc.assert(
      fc.property(graph, (state) => {
        expect(encode(copy(state))).toEqual(encode(state));
      }),
      { numRuns: scaled(500) },
    );
  });

  it('with 70,000 keys, in objects, maps and sets', { tags: 'slow' }, () => {
    const keys = Array.from({ length: 70_000 }, (_, at) => `key ${at}`);
    const state = {
      object: Object.fromEntries(keys.map((key, at) => [key, at])),
      map: new Map(keys.map((key) => [key, { key }])),
      set: new Set(keys),
      array: keys.map((key) => ({ key })),
    };
    expect(isSameGraph(state, copy(state))).toBe(true);
  });

  it('with a linked list of 100,000 nodes', () => {
    interface Link {
      next: Link | undefined;
    }
    let first: Link = { next: undefined };
    for (let left = 100_000; left > 0; left--) first = { next: first };
    let count = 0;
    for (let link: Link | undefined = copy(first); link; link = link.next) count++;
    expect(count).toBe(100_001);
  });

  it('with strings of every length and any last character', () => {
    const ends = ['x', 'é', '€', '😀', '\ud83d', '\udc00', '\uFEFF', '\0'];
    const texts = Array.from({ length: 140 }, (_, at) => ends.map((end) => 'x'.repeat(at) + end)).flat();
    expect(copy(texts)).toEqual(texts);
    const object = Object.fromEntries(texts.map((text) => [text, 0]));
    expect(copy([object, { ...object }]).map(Object.keys)).toEqual([texts, texts]);
  });

  it('without sharing memory with the input', () => {
    const bytes = encode({ data: Uint8Array.of(1, 2, 3) });
    const state = decodeState(bytes) as { data: Uint8Array };
    bytes.fill(0xff);
    expect(state).toEqual({ data: Uint8Array.of(1, 2, 3) });
    expect(state.data.buffer.byteLength).toBe(3);
  });

  // An index or a key from a client is enough to make these: `list[at] = value`, `object[key] = value`.
  it.each<[string, object]>([
    ['a hole', Object.assign([], { 0: 'a', 2: 'c' })],
    ['the largest index', Object.assign([], { [2 ** 32 - 2]: 'last' })],
    ['a negative and a fractional index', Object.assign(['a'], { '-1': 'b', 0.5: 'c' })],
    ['a hole hidden by a property', Object.assign([], { 1: 'b', x: 1 })],
    ['bytes as a prototype', Object.setPrototypeOf({ 7: 'seven' }, new Uint8Array(3))],
    ['data as a prototype', Object.assign({}, JSON.parse('{"__proto__": {"polluted": true}, "own": 1}'))],
  ])('with %s', (_, state) => {
    const restored = copy(state);
    expect(Object.getOwnPropertyDescriptors(restored)).toEqual(Object.getOwnPropertyDescriptors(state));
    expect(Object.getPrototypeOf(restored)).toEqual(Object.getPrototypeOf(state));
  });

  it('with __proto__ as an ordinary key', () => {
    const state = copy(JSON.parse('{"__proto__": {"polluted": true}}') as Record<string, unknown>);
    expect(Object.keys(state)).toEqual(['__proto__']);
    expect(state['polluted']).toBeUndefined();
  });
});

describe('equal states have equal bytes', () => {
  it('and equal hashes; different states have different hashes', { tags: 'sampled' }, async () => {
    await fc.assert(
      fc.property(graph, graph, (one, other) => {
        const hashes = [one, copy(one), other].map((state) => hash128(encode(state)));
        expect(hashes[1]).toBe(hashes[0]);
        expect(hashes[2] === hashes[0]).toBe(isSameGraph(one, other));
      }),
      { numRuns: scaled(1_000) },
    );
  });

  it('whatever the size of the encoded pieces', async () => {
    await fc.assert(
      fc.property(graph, fc.array(fc.integer({ min: 1, max: 60 }), { minLength: 1 }), (state, limits) => {
        const encoder = new StateEncoder(state, 'things');
        const pieces: Uint8Array[] = [];
        for (
          let piece = encoder.next(1);
          piece;
          piece = encoder.next(limits[pieces.length % limits.length] ?? 1)
        ) {
          pieces.push(piece);
        }
        expect(concatBytes(pieces)).toEqual(encode(state));
        expect(encoder.next(1)).toBeUndefined();
      }),
      { numRuns: scaled(500) },
    );
  });

  it('wherever the bytes of a typed array are in memory', () => {
    const pool = Uint8Array.of(9, 9, 1, 2, 3, 9);
    expect(encode([pool.subarray(2, 5), pool.subarray(0, 2)])).toEqual(
      encode([Uint8Array.of(1, 2, 3), Uint8Array.of(9, 9)]),
    );
  });

  it('whatever the bits of a NaN', () => {
    const strange = new Float64Array(new Uint8Array([1, 2, 3, 4, 5, 6, 0xf8, 0xff]).buffer);
    expect(encode(strange)).toEqual(encode(Float64Array.of(NaN)));
    expect(encode(strange[0])).toEqual(encode(NaN));
  });

  it.each<[string, unknown, unknown]>([
    ['the order of keys', { a: 1, b: 2 }, { b: 2, a: 1 }],
    [
      'the order of a map',
      new Map([
        [1, 1],
        [2, 2],
      ]),
      new Map([
        [2, 2],
        [1, 1],
      ]),
    ],
    ['the order of a set', new Set([1, 2]), new Set([2, 1])],
    ['the sign of zero', 0, -0],
    ['an undefined property', {}, { a: undefined }],
    ['the type of a value', '1', 1],
    ['a shared reference', ((one) => [one, one])({}), [{}, {}]],
    ['whether an object is frozen', {}, Object.freeze({})],
    ['the class of a typed array', Uint8Array.of(1), Int8Array.of(1)],
  ])('%s is part of the state', (_, left, right) => {
    expect(encode(left)).not.toEqual(encode(right));
  });
});

class Point {
  x = 1;
}

describe('a value that is not data is rejected with its path', () => {
  const shared = new Uint8Array(8);
  const cyclic: Record<string, unknown> = {};
  cyclic['self'] = { up: cyclic, bad: () => 1 };
  it.each<[string, unknown, string]>([
    [
      'a function',
      { cache: { items: [1, 2, { run: () => 1 }] } },
      'things.cache.items[2].run holds a function',
    ],
    ['a function inside a cycle', cyclic, 'things.self.bad holds a function'],
    ['a symbol', { kind: Symbol('x') }, 'things.kind holds a symbol'],
    ['an instance of a class', new Map([['a', new Point()]]), 'things.get("a") holds an instance of Point'],
    ['an instance as a key', new Map([[new Point(), 1]]), 'things (key 0) holds an instance of Point'],
    [
      'an instance in a set',
      { all: new Set([1, new Point()]) },
      'things.all (element 1) holds an instance of Point',
    ],
    ['a weak map', { cache: new WeakMap() }, 'things.cache holds an instance of WeakMap'],
    ['a promise', { later: Promise.resolve() }, 'things.later holds an instance of Promise'],
    ['an error', { last: new Error('x') }, 'things.last holds an instance of Error'],
    ['a subclass of Map', new (class Index extends Map {})(), 'things holds an instance of Index'],
    ['a key that needs quotes', { 'a b': Symbol('x') }, 'things["a b"] holds a symbol'],
  ])('%s', (_, state, message) => {
    expect(() => encode(state)).toThrow(message);
  });

  it.each<[string, unknown, string]>([
    [
      'a map with properties',
      { map: Object.assign(new Map(), { x: 1 }) },
      'belongs to a Map with an extra property x',
    ],
    [
      'an accessor',
      {
        get now() {
          throw new Error('called');
        },
      },
      'things.now is an accessor',
    ],
    [
      'a non-writable property',
      Object.defineProperty({}, 'a', { value: 1, enumerable: true, configurable: true }),
      'things.a is an accessor or read-only',
    ],
    [
      'a non-writable, non-configurable property',
      Object.defineProperty({}, 'a', { value: 1, enumerable: true }),
      'things.a is an accessor or read-only',
    ],
    [
      'two views of the same memory',
      { a: shared, b: new Float64Array(shared.buffer) },
      'things.b shares memory with another',
    ],
    [
      'shared memory',
      { a: new Uint8Array(new SharedArrayBuffer(1)) },
      'things.a holds shared or resizable memory',
    ],
    [
      'a symbol as a key',
      { inner: { [Symbol('x')]: 1 } },
      'things.inner["Symbol(x)"] has a symbol as its name',
    ],
    ['a subclass of Array', [new (class List extends Array {})()], 'things[0] holds an instance of List'],
  ])('%s in an initial state', (_, state, message) => {
    expect(() => assertCopiesAlike(state, 'things')).toThrow(message);
  });
});

describe('a row takes the same values as a field', () => {
  function expectFrozenCopy(value: unknown): void {
    const expected = copyState([value], 'things', 1) as object;
    for (const object of findReachable(expected)) if (getKind(object) === 'plain') Object.freeze(object);
    expect(isSameGraph(decodeState(encodeRowValue([value], 'things', 1).value), expected)).toBe(true);
  }

  it('of every supported kind', () => fc.assert(fc.property(graph, expectFrozenCopy)));

  it('with one size for all numbers, so that a user at its quota can change them', () => {
    const sizes = [0, -0.5, 2 ** 40].map((number) => encodeRowValue(number, 'things', 1).value.length);
    expect(new Set(sizes).size).toBe(1);
  });

  const bytes = Buffer.from('abc');
  it.each<[string, unknown]>([
    ['a getter', Object.defineProperty({}, 'now', { get: () => 1, enumerable: true })],
    ['two views of the same memory', [bytes, bytes.subarray(1)]],
    ['a map with properties', Object.assign(new Map(), { x: 1 })],
    ['objects of another realm', runInNewContext('({ list: [1], holes: [, 2] })')],
  ])('such as %s', (_, value) => expectFrozenCopy(value));

  it.each<[string, unknown]>([
    ['a function under "run"', { run: () => 1 }],
    ['an instance of Point', [new Point()]],
    ['a symbol as a key', Object.assign([], { [Symbol('x')]: 1 })],
    ['a bigint of more than', 1n << 9_000n],
    ['a prototype', Object.create({ admin: true })],
    ['an array with holes', Object.assign([], { 2_000_000: 1 })],
  ])('and refuses %s', (fault, value) => {
    for (const take of [copyState, encodeRowValue])
      for (const rules of [1, 2, 3])
        expect(() => take(value, 'things', rules)).toThrow(`things cannot store ${fault}`);
  });
});

describe('invalid bytes are rejected or harmless', () => {
  function decodeOrReject(bytes: Uint8Array): void {
    try {
      decodeState(bytes);
    } catch (thrown) {
      if (!(thrown instanceof DecoraftError)) throw thrown;
    }
  }

  it('every prefix is rejected', async () => {
    await fc.assert(
      fc.property(graph, (state) => {
        const bytes = encode(state);
        for (let length = 0; length < bytes.length; length++) {
          expect(() => decodeState(bytes.subarray(0, length))).toThrow(DecoraftError);
        }
      }),
      { numRuns: 50 },
    );
  });

  it('flipped bits and random bytes cause no other errors', { tags: 'sampled' }, async () => {
    await fc.assert(
      fc.property(graph, fc.array(fc.nat(), { minLength: 1, maxLength: 4 }), (state, flips) => {
        const bytes = encode(state).slice();
        for (const flip of flips) {
          const at = (flip >> 3) % bytes.length;
          bytes[at] = (bytes[at] ?? 0) ^ (1 << (flip & 7));
        }
        decodeOrReject(bytes);
      }),
      { numRuns: scaled(5_000) },
    );
    const tags = fc.array(fc.oneof(fc.nat(15), fc.nat(3), fc.nat(255)), { maxLength: 80 });
    await fc.assert(
      fc.property(tags, (bytes) => decodeOrReject(Uint8Array.from(bytes))),
      { numRuns: scaled(5_000) },
    );
  });

  it.each<[string, number[], string]>([
    ['a count larger than the input', [13, 0xff, 0xff, 0xff, 0xff], '0 left'],
    ['a length larger than the input', [6, 0xff, 0xff, 0xff, 0x7f], 'bytes declared'],
    ['an unknown tag', [99], 'tag 99'],
    ['a reference to a missing object', [8, 5, 0, 0, 0], 'reference to a missing object 5'],
    ['an unknown integrity', [12, 4, 0, 0, 0, 0], 'integrity'],
    ['an unknown memory class', [10, 77, 0, 0, 0, 0], 'unknown memory class'],
    ['an incomplete element', [10, 9, 1, 0, 0, 0, 7], 'not a whole number'],
    ['a duplicate key in a map', [13, 2, 0, 0, 0, 1, 1, 1, 1], 'a duplicate key'],
    ['a duplicate element in a set', [14, 2, 0, 0, 0, 1, 1], 'a duplicate element'],
    [
      'a duplicate key in an object',
      [11, 0, 2, 0, 0, 0, 6, 0, 0, 0, 0, 1, 15, 0, 0, 0, 0, 1],
      'a duplicate key',
    ],
    ['a number as a key', [11, 0, 1, 0, 0, 0, 4, 0], 'expected a string'],
    ['an invalid bigint', [5, 1, 0, 0, 0, 0x78], 'hexadecimal'],
    ['invalid UTF-8', [6, 1, 0, 0, 0, 0xff], 'UTF-8'],
    ['extra bytes at the end', [0, 0], '1 bytes too many'],
  ])('%s', (_, bytes, message) => {
    expect(() => decodeState(Uint8Array.from(bytes))).toThrow(message);
  });
});
