import { describe, expect, test } from 'vitest';
import { DecoraftError } from '../../../src/toolkit/base/index.js';
import { argumentsHash, readArguments, type Schema } from '../../../src/toolkit/protocol/index.js';
import { decodeValue, encodeValue } from '../../../src/toolkit/rpc/index.js';
import type { RandomOperation } from './support/random-values.js';
import { decodePositional } from './support/reference-decoder.js';
import { encodePositional } from './support/reference-encoder.js';

const MEBIBYTE = 1_048_576;
const number: Schema = { kind: 'number' };
const string: Schema = { kind: 'string' };
const none: Schema = { kind: 'null' };
const array = (element: Schema): Schema => ({ kind: 'array', element });
const tuple = (...schemas: readonly Schema[]): Schema => ({
  kind: 'tuple',
  elements: schemas.map((schema) => ({ schema, optional: false })),
});
const union = (...options: readonly Schema[]): Schema => ({ kind: 'union', options });
const perhaps: Schema = {
  kind: 'object',
  properties: [{ name: 'id', schema: union(number, { kind: 'void' }), optional: true }],
};
const tree: Schema = { kind: 'reference', name: 'Tree' };
const types = {
  Tree: { kind: 'object', properties: [{ name: 'children', schema: array(tree), optional: false }] },
} as const satisfies RandomOperation['types'];

const takes = (schema: Schema, optional = false): RandomOperation => ({
  operation: { name: 'run', parameters: [{ name: 'value', schema, optional }] },
  types,
});
const parseBytes = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, 'hex'));
/** Arguments with the header that the operation expects. */
const getArguments = ({ operation }: RandomOperation, hex: string): Uint8Array =>
  parseBytes(`c1${argumentsHash(operation, types).toString(16).padStart(8, '0')}${hex}`);

/** Parameter type, sent bytes in hexadecimal, and the expected problem. */
const ROWS: readonly (readonly [claim: string, Schema, sent: string, problem: string])[] = [
  ['nothing', number, '', 'byte 5: 1 bytes declared, 0 left'],
  ['half a number', number, 'f9000f', 'byte 6: 4 bytes declared, 2 left'],
  ['a length of 2 GiB', string, 'f97fffffff61', 'byte 10: 2147483647 bytes declared, 1 left'],
  ['a length of 4 GiB', { kind: 'bytes' }, 'f9ffffffff', 'byte 10: 4294967295 bytes declared, 0 left'],
  ['a length of 48 bits', string, 'faffffffffffff', 'byte 5: a length of 281474976710655'],
  ['a count of 500 million', array(number), 'f91dcd650000', '500000000 items declared, 1 bytes left'],
  ['a Set of 500 million', { kind: 'set', element: number }, 'f91dcd650000', '500000000 items declared'],
  [
    'a Map of 500 million',
    { kind: 'map', key: none, value: none },
    'f91dcd650000',
    '500000000 items declared',
  ],
  ['a record of 500 million', { kind: 'record', value: none }, 'f91dcd650000', '500000000 items declared'],
  ['a count of values without bytes', array(none), '05000000', '5 items declared, 3 bytes left'],
  ['a value without bytes, with one', array(none), '0101', 'byte 6: a filler of 1'],
  ['too many levels', tree, '01'.repeat(40), 'more than 64 levels deep'],
  ['too many items', array(number), `f9000f4241${'00'.repeat(1_000_001)}`, 'more than 1000000 items'],
  [
    '100 items a byte',
    array(tuple(...Array.from({ length: 100 }, () => none))),
    `f82710${'00'.repeat(10_000)}`,
    'more than 1000000 items',
  ],
  ['a byte after the end', number, '0000', 'byte 6: 1 bytes too many'],
  ['a short string that is not UTF-8', string, '02c328', 'byte 6: a string that is not UTF-8'],
  ['a long string that is not UTF-8', string, `30${'61'.repeat(47)}ff`, 'byte 6: a string that is not UTF-8'],
  ['a lone surrogate', string, '03eda080', 'byte 6: a string that is not UTF-8'],
  ['an overlong character', string, '02c080', 'byte 6: a string that is not UTF-8'],
  [
    'a key that is not UTF-8',
    { kind: 'record', value: none },
    '0101ff',
    'byte 7: a string that is not UTF-8',
  ],
  ['a number in a longer form', number, 'f80001', 'byte 5: a number that has a shorter form'],
  ['a length in a longer form', string, 'f9000000016100', 'byte 5: a length that has a shorter form'],
  ['a whole number as a float', number, 'fb3ff0000000000000', 'byte 5: a number that has another form'],
  ['NaN', number, 'fb7ff8000000000000', 'byte 5: NaN'],
  ['an invalid Date', { kind: 'date' }, 'fb7ff8000000000000', 'byte 5: NaN'],
  ['an unknown form', number, 'fc', 'byte 5: a number that begins with 252'],
  ['a third boolean', { kind: 'boolean' }, '02', 'byte 5: a boolean of 2'],
  ['a bigint without bytes', { kind: 'bigint' }, '00', 'byte 5: a bigint that has a shorter form'],
  [
    'a bigint with a superfluous byte',
    { kind: 'bigint' },
    '020001',
    'byte 5: a bigint that has a shorter form',
  ],
  [
    'a bigint of 1,025 bytes',
    { kind: 'bigint' },
    `f80401${'01'.repeat(1_025)}`,
    'byte 5: a length of a bigint of 1025',
  ],
  [
    'a Date between milliseconds',
    { kind: 'date' },
    'fb3ff8000000000000',
    'byte 5: a Date with an invalid time',
  ],
  [
    'a Date after the last valid one',
    { kind: 'date' },
    'fb7e37e43c8800759c',
    'byte 5: a Date with an invalid time',
  ],
  ['an unknown union option', union(number, string), '02', 'byte 5: a option of 2'],
  ['an invalid presence flag', perhaps, '03', 'byte 5: a presence of 3'],
  ['a value that is present but undefined', perhaps, '0101', 'a value that is undefined'],
  ['a duplicate element', { kind: 'set', element: number }, '020202', 'a set with an element twice'],
  ['a duplicate key of a Map', { kind: 'map', key: number, value: none }, '020202', 'a map with a key twice'],
  ['a duplicate key of a record', { kind: 'record', value: none }, '0201610161', 'a record with a key twice'],
];

/** Runs a function, and returns the error and the memory it used. */
function measureError(run: () => unknown): { readonly error: string; readonly usedBytes: number } {
  const before = process.memoryUsage();
  let error = 'no error';
  try {
    run();
  } catch (thrown) {
    error = thrown instanceof DecoraftError ? `${thrown.code} ${thrown.message}` : String(thrown);
  }
  const after = process.memoryUsage();
  const usedBytes = after.heapUsed - before.heapUsed + after.arrayBuffers - before.arrayBuffers;
  return { error, usedBytes };
}

describe('forged bytes are rejected with their offset, as by the reference', () => {
  test.each(ROWS)('%s', (_, schema, sent, problem) => {
    const one = takes(schema);
    const bytes = getArguments(one, sent);
    const runs = [
      () => readArguments({ ...one, where: 'users.run' }, bytes, { decode: decodeValue }),
      () => decodePositional(one.operation, types, bytes, 'users.run'),
    ];
    for (const run of runs) {
      const { error, usedBytes } = measureError(run);
      expect(error).toMatch(/^InvalidArgument .*users\.run: encoded arguments, byte \d+: /);
      expect(error).toContain(problem);
      // A million real items may take more memory; false lengths must not.
      expect(usedBytes).toBeLessThan(100 * MEBIBYTE);
    }
  });

  test('a rest parameter with more items than bytes', () => {
    const rest = { name: 'others', schema: number, optional: false };
    const one: RandomOperation = { operation: { name: 'run', parameters: [], rest }, types };
    const bytes = getArguments(one, 'f91dcd650000');
    expect(() => readArguments({ ...one, where: 'users.run' }, bytes, { decode: decodeValue })).toThrow(
      '500000000 items declared, 1 bytes left',
    );
  });
});

describe('a call with another signature is rejected', () => {
  const one = takes(number);
  const called = { operation: one.operation, types, where: 'users.run' };
  const getErrorCode = (run: () => unknown): string => measureError(run).error.split(' ')[0] ?? '';

  test('with an unknown hash', () => {
    const bytes = encodePositional(one.operation, types, [5])!;
    expect(readArguments(called, bytes, { decode: decodeValue })).toEqual([5]);
    bytes.set([(bytes.at(4) ?? 0) ^ 1], 4);
    expect(getErrorCode(() => readArguments(called, bytes, { decode: decodeValue }))).toBe('SchemaMismatch');
  });

  test('with positional arguments for an operation without positional encoding', () => {
    const untyped = { ...called, operation: takes({ kind: 'unknown' }).operation };
    const bytes = encodePositional(one.operation, types, [5])!;
    expect(getErrorCode(() => readArguments(untyped, bytes, { decode: decodeValue }))).toBe('SchemaMismatch');
    expect(readArguments(untyped, encodeValue([5]), { decode: decodeValue })).toEqual([5]);
  });

  test('with a marker but no hash', () => {
    expect(() => readArguments(called, parseBytes('c10000'), { decode: decodeValue })).toThrow(
      'unknown type 0xc1',
    );
  });
});
