import { matchesSchema, type Schema } from '../../../src/toolkit/protocol/index.js';
import { expect, it } from 'vitest';
import { parseValue, toApiJson, toJson } from '../../../src/toolkit/protocol/json-values.js';

const either: Schema = { kind: 'union', options: [{ kind: 'string' }, { kind: 'number' }] };

it.each<[string, Schema, unknown]>([
  ['"7"', { kind: 'string' }, '"7"'],
  ['"7"', either, '7'],
  ['7', either, 7],
  ['true', either, 'true'],
  ['9007199254740993', { kind: 'bigint' }, 9_007_199_254_740_993n],
  ['2030-01-31', { kind: 'date' }, new Date('2030-01-31')],
  ['Infinity', { kind: 'number' }, Infinity],
  ['{"a":null}', { kind: 'unknown' }, { a: null }],
])('reads %s by its type', (text, schema, value) => {
  expect(parseValue(text, schema, {})).toEqual(value);
});

it.each<[string, Schema]>([
  ['', { kind: 'number' }],
  ['7', { kind: 'date' }],
  ['not base64', { kind: 'bytes' }],
  ['[9007199254740993]', { kind: 'array', element: { kind: 'bigint' } }],
])('does not guess a value for "%s"', (text, schema) => {
  expect(matchesSchema(schema, {}, parseValue(text, schema, {}))).toBe(false);
});

it.each<[unknown, string]>([
  [Number.MAX_SAFE_INTEGER, '9007199254740991'],
  [2 ** 60, '1.152921504606847e+18'],
  [-0, '-0.0'],
  [Float64Array.of(Infinity, -Infinity), '[1e999,-1e999]'],
  [NaN, '"NaN"'],
  [{ at: new Date(NaN), none: null }, '{"at":"Invalid Date","none":null}'],
])('writes %o for HTTP as %s', (value, text) => {
  expect([toApiJson(value, 'reveal'), toApiJson(value, 'mask')]).toEqual([text, text]);
});

it('reads what it prints', () => {
  const Entry: Schema = {
    kind: 'object',
    properties: [
      { name: 'days', optional: false, schema: { kind: 'set', element: { kind: 'date' } } },
      { name: 'data', optional: true, schema: { kind: 'record', value: { kind: 'bytes' } } },
    ],
  };
  const schema: Schema = {
    kind: 'map',
    key: { kind: 'bigint' },
    value: { kind: 'reference', name: 'Entry' },
  };
  const value = new Map([[2n ** 70n, { days: new Set([new Date(0)]), data: { a: Uint8Array.of(1, 255) } }]]);
  expect(parseValue(toJson(value), schema, { Entry })).toEqual(value);
});
