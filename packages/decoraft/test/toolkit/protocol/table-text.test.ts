import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { seededRandom, stableHash } from '../../../src/toolkit/base/index.js';
import {
  argumentsText,
  formatTable,
  type OperationTable,
  parseTable,
  type ServiceTable,
} from '../../../src/toolkit/protocol/index.js';
import { randomOperation } from './support/random-values.js';
import { array, literal, number, object, reference, string, tuple, union, VOID } from './support/schemas.js';

const parameter = { name: 'value', schema: number, optional: false };

const machine: OperationTable = {
  format: 1,
  machine: 'Shop',
  version: 3,
  operations: [
    { id: stableHash('first'), name: 'renamed', kind: 'cmd', parameters: [], result: VOID },
    { id: stableHash('odd-name'), name: 'odd-name', kind: 'qry', parameters: [parameter], result: string },
    {
      id: stableHash('old'),
      name: 'old',
      kind: 'sub',
      internal: true,
      parameters: [{ ...parameter, optional: true }],
      rest: { name: 'others', schema: union(number, string), optional: false },
      result: array(array(reference('Page<Item>'))),
    },
  ],
  types: {
    Page: object({ 'odd | name': literal('a "b" | c;\n'), 'next?': union(reference('Page'), VOID) }),
    'Page<Item>': tuple([number, string], { optionalFrom: 1, rest: union(literal(-1.5), literal(7n)) }),
    All: {
      kind: 'map',
      key: { kind: 'date' },
      value: { kind: 'record', value: { kind: 'set', element: { kind: 'bytes' } } },
    },
  },
};

const streams: ServiceTable = {
  format: 1,
  service: 'Feed',
  methods: (['unary', 'stream', 'client-stream', 'bidirectional-stream'] as const).map((kind) => ({
    id: stableHash(kind),
    name: kind,
    kind,
    parameters: [parameter],
    ...(kind.endsWith('t-stream') || kind.startsWith('bi')
      ? { source: { name: 'items', at: 1, item: string } }
      : {}),
    result: number,
  })),
  types: {},
};

test.each([machine, streams])('a table survives its text', (table) => {
  expect(parseTable(formatTable(table).join('\n'))).toEqual(table);
});

test('line breaks within a statement do not count', () => {
  const lines = formatTable(machine).map((statement) => statement.replaceAll('; ', ';\n  '));
  expect(parseTable(`\n${lines.join('\n')}\n`)).toEqual(machine);
});

test('random types mean the same after formatting and parsing', async () => {
  await fc.assert(
    fc.property(fc.integer(), (seed) => {
      const { operation, types } = randomOperation(seededRandom(seed));
      const table: OperationTable = {
        format: 1,
        machine: 'Random',
        operations: [{ ...operation, id: stableHash('run'), kind: 'cmd', result: VOID }],
        types,
      };
      const parsed = parseTable(formatTable(table).join('\n')) as OperationTable;
      expect(argumentsText(parsed.operations[0] ?? operation, parsed.types)).toBe(
        argumentsText(operation, types),
      );
    }),
    // In these examples, the only option of a union is another union, whose parentheses were once lost.
    { numRuns: 300, examples: [[910], [2818]] },
  );
});

test('a damaged table is reported with the position', () => {
  expect(() => parseTable('machine Shop\ncmd put(value number): void')).toThrow('damaged at column 15');
});

test.each([
  'machine Shop\ncmd put(value: Missing): void',
  'machine Shop\ncmd put(): numbern',
  'machine Shop\ncmd put(): void void',
  'machine Shop\ntype Item = string string',
  'service Feed\nrpc watch(): AsyncIterable<string',
  'service Feed\nrpc watch(): string>',
])('a damaged table is rejected: %j', (text) => {
  expect(() => parseTable(text)).toThrow(/^Internal: a generated table is damaged at column \d+ /);
});
