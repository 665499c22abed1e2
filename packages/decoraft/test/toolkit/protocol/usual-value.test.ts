import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { dropUndeclared, getShape, isUsualValue, parseSchema } from '../../../src/toolkit/protocol/index.js';
import { encodeValue } from '../../../src/toolkit/rpc/index.js';
import { carried } from '../rpc/support/random-data.js';

const TYPES = { Row: parseSchema('{ id: number; tags?: string[]; hash?: void; parent?: Row }') };
const isUsual = (type: string, value: unknown) => isUsualValue(value, getShape([parseSchema(type)], TYPES));

it.each<[string, unknown]>([
  ['Row[]', [{ id: 1 }, { tags: ['a'], id: 2, parent: { id: 1, hash: undefined } }]],
  ['Record<string, Row> | undefined', { any: { id: 1 } }],
  [
    '{ at: Date; bytes: Uint8Array; more: unknown }',
    { at: new Date(0), bytes: Uint8Array.of(1), more: { a: [1] } },
  ],
])('accepts the usual %s', (type, value) => {
  expect(isUsual(type, value)).toBe(true);
});

const cycle: { id: number; parent?: object } = { id: 1 };
cycle.parent = cycle;

it.each<[string, string, unknown]>([
  ['an undeclared property', 'Row[]', [{ id: 1, parent: { id: 2, password: 'x' } }]],
  [
    'an undeclared getter, without running it,',
    'Row',
    Object.defineProperty({ id: 1 }, 'password', { enumerable: true, get: () => expect.unreachable() }),
  ],
  ['a forbidden property', 'Row', { id: 1, hash: 'x' }],
  ['a union of objects', '{ kind: 1; a: 1 } | { kind: 2; b: 1 }', { kind: 1, a: 1, b: 1 }],
  ['a tuple', '[Row, number]', [{ id: 1, password: 'x' }, 1]],
  ['a symbol as a key', 'Row', { id: 1, [Symbol('key')]: 1 }],
  ['a cycle', 'Row', cycle],
  ['too many items', 'unknown', Array.from({ length: 1_000_000 })],
  ['a long array of holes', 'unknown', Object.assign([], { length: 2 ** 32 - 1 })],
])('leaves %s to the general way', (_, type, value) => {
  expect(isUsual(type, value)).toBe(false);
});

it('only accepts values whose bytes are the same without trimming and checking', async () => {
  const part = fc.oneof(fc.integer(), carried.value);
  const row = fc.record({ id: part, tags: part, hash: part, other: part }, { requiredKeys: ['id'] });
  const values = fc.oneof(carried.value, row, fc.array(row, { maxLength: 2 }));
  const types = fc.constantFrom('unknown', 'Row', 'Row[]', 'Row | Row[]', 'Record<string, Row>');
  let acceptedCount = 0;
  await fc.assert(
    fc.property(types, values, (type, value) => {
      if (!isUsual(type, value)) return;
      acceptedCount += 1;
      const trimmed = dropUndeclared(parseSchema(type), TYPES, value, { takesNaN: true });
      expect(encodeValue(value, 'usual')).toEqual(encodeValue(trimmed));
    }),
    { numRuns: 1_500 },
  );
  expect(acceptedCount).toBeGreaterThan(200);
});
