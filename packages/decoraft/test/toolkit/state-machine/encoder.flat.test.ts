import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { isFlat } from '../../../src/toolkit/base/index.js';
import { decodeState, StateDecoder } from '../../../src/toolkit/state-machine/fields/decoder.js';
import {
  encodeRowValue,
  encodeState,
  StateEncoder,
} from '../../../src/toolkit/state-machine/fields/encoder.js';

const text = fc.oneof(
  fc.string({ unit: 'binary' }),
  fc.constantFrom('__proto__', 'constructor', '0', 'x'.repeat(300), '\ud800'),
);
const primitive = fc.oneof(text, fc.double(), fc.constantFrom(undefined, null, true, false));
const locks = fc.constantFrom<(object: object) => object>(
  Object,
  Object.preventExtensions,
  Object.seal,
  Object.freeze,
);
const flat = fc
  .tuple(fc.array(fc.tuple(text, primitive)), locks)
  .map(([entries, lock]) => lock(Object.fromEntries(entries)));

it('a flat value has the same bytes on the short way as on the general one, and decodes alike', async () => {
  await fc.assert(
    fc.property(flat, (value) => {
      expect(isFlat(value)).toBe(true);
      const bytes = encodeState(value, 'things');
      expect(bytes).toEqual(new StateEncoder(value, 'things').next(Infinity));
      const general = new StateEncoder(value, 'things', 3);
      const row = general.next(Infinity)!;
      expect(encodeRowValue(value, 'things', 3)).toEqual({
        value: row,
        valueWeight: row.length,
        objects: general.objects,
      });
      const [short, long] = [decodeState(bytes), new StateDecoder().end(bytes)] as object[];
      expect(Object.entries(Object.getOwnPropertyDescriptors(short))).toEqual(
        Object.entries(Object.getOwnPropertyDescriptors(long)),
      );
      expect(Object.isExtensible(short)).toBe(Object.isExtensible(long));
    }),
    { numRuns: 500 },
  );
});

const fail = (): never => {
  throw new Error('code of the user has run');
};

it.each<[string, unknown]>([
  ['a getter', Object.defineProperty({}, 'a', { get: fail, enumerable: true })],
  ['a hidden property', Object.defineProperty({}, 'a', { value: 1 })],
  ['a symbol as a key', { [Symbol('a')]: 1 }],
  ['an object', { a: {} }],
  ['a bigint', { a: 1n }],
  ['no prototype', Object.create(null)],
  ['a proxy', new Proxy({}, { getPrototypeOf: fail, ownKeys: fail })],
])('a value with %s is not flat', (_, value) => {
  expect(isFlat(value)).toBe(false);
});
