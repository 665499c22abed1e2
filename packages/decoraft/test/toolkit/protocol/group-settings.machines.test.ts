import { describe, expect, test } from 'vitest';
import {
  type OperationTable,
  decodeOperationTable,
  type Schema,
  encodeOperationTable,
} from '../../../src/toolkit/protocol/index.js';

const tableWith = (schema: Schema, types: OperationTable['types'] = {}): OperationTable => ({
  format: 1,
  machine: 'Ledger',
  types,
  operations: [
    {
      id: 7,
      name: 'add',
      kind: 'cmd',
      parameters: [{ name: 'amount', schema, optional: false }],
      result: { kind: 'void' },
    },
  ],
});

describe('the text of a table', () => {
  test.each<Schema>([
    { kind: 'literal', value: 12n },
    { kind: 'literal', value: -(2n ** 80n) },
    { kind: 'literal', value: Infinity },
    { kind: 'literal', value: 'bigint' },
    { kind: 'literal', value: false },
    {
      kind: 'union',
      options: [
        { kind: 'literal', value: 1n },
        { kind: 'map', key: { kind: 'string' }, value: { kind: 'bytes' } },
      ],
    },
    { kind: 'tuple', elements: [{ schema: { kind: 'date' }, optional: true }], rest: { kind: 'unknown' } },
    { kind: 'object', properties: [{ name: 'bigint', schema: { kind: 'string' }, optional: true }] },
    { kind: 'reference', name: 'bigint' },
  ])('survives a round trip: $kind $value', (schema) => {
    const table = tableWith(schema, {
      bigint: { kind: 'string' },
      number: { kind: 'array', element: schema },
    });
    expect(decodeOperationTable(encodeOperationTable(table), 'ledger')).toEqual(table);
  });

  test('does not depend on the order of properties and operations', () => {
    const { operations, types } = tableWith({ kind: 'string' });
    const second = { ...operations.at(0)!, id: 3, name: 'take' };
    const one: OperationTable = { format: 1, machine: 'Ledger', types, operations: [...operations, second] };
    const other: OperationTable = {
      types,
      operations: [second, ...operations],
      machine: 'Ledger',
      format: 1,
    };
    expect(encodeOperationTable(other)).toBe(encodeOperationTable(one));
  });

  test.each([
    ['no JSON', 'nonsense'],
    ['a newer format', JSON.stringify({ ...tableWith({ kind: 'null' }), format: 2 })],
    [
      'an unknown schema kind',
      encodeOperationTable(tableWith({ kind: 'set', element: { kind: 'decimal' } as never })),
    ],
    [
      'a named type of an unknown kind',
      encodeOperationTable(tableWith({ kind: 'null' }, { T: { kind: 'decimal' } as never })),
    ],
  ])('is refused: %s', (_what, text) => {
    expect(() => decodeOperationTable(text, 'ledger')).toThrow(
      expect.objectContaining({ code: 'SchemaMismatch' }),
    );
  });
});
