import { expect, it } from 'vitest';
import {
  checkValue,
  describeSchema,
  findSchemaDifferences,
  fromJson,
  parseSchema,
  schemaText,
} from '../../../src/toolkit/protocol/index.js';

const toTyped = (text: string) => ({ schema: parseSchema(text), types: {} });

it.each([
  ['`a-${number}`', 'string'],
  ['`a-${number}`', '`a${string}`'],
  ['`${number}-${number}`', '`${string}-${number}`'],
  ['"a-1"', '`a-${number}`'],
  ['{ [key: number]: 1 }', 'Record<string, 1>'],
  ['{ [key: `x-${string}`]: 1 }', '{ [key: `x-${string}`]: number }'],
  ['({ a: 1 } & { [key: string]: 2 })', 'Record<string, 1 | 2>'],
  ['({ a: 1 } & { [key: string]: 2 })', '({ a: 1; b?: number } & { [key: string]: 2 })'],
  ['{ "x-a": 1 }', '{ [key: `x-${string}`]: 1 }'],
  ['{ a: 1; b?: never } | { b: 1; a?: never }', '{ a: 1 } | { b: 1 }'],
  ['[...string[], 1]', '[...string[], number]'],
  ['[...string[], 1]', '(string | 1)[]'],
])('%s may become %s, but not the reverse', (...texts) => {
  const [narrow, wide] = [toTyped(texts[0]), toTyped(texts[1])];
  expect([describeSchema(narrow.schema), describeSchema(wide.schema)]).toEqual(texts);
  expect(schemaText(narrow.schema, {})).not.toBe(schemaText(wide.schema, {}));
  expect([narrow, wide].flatMap((older) => findSchemaDifferences(older, wide))).toEqual([]);
  expect(findSchemaDifferences(wide, narrow)).not.toEqual([]);
});

it.each([
  { A: '{ next?: A; a: 1 } | { next?: A; b: 1 } | { next?: A; c: Date }' },
  { A: 'B | C', B: '{ next?: B; a: 1 }', C: '{ next?: C; b: 1 }' },
  { A: '{ next?: A } & { [key: `n${string}`]: A } & { [key: `${string}t`]: A }' },
])('the parts of a value are read equally often at any depth: $A', (texts) => {
  const types = Object.fromEntries(Object.entries(texts).map(([name, text]) => [name, parseSchema(text)]));
  const countReads = (depth: number): number => {
    let reads = 0;
    let value: object = new Proxy(
      { a: 1, b: 1, other: 1 },
      { ownKeys: (target) => (reads++, Object.keys(target)) },
    );
    for (let level = 0; level < depth; level++) value = { next: value, a: 1, b: 1, other: 1 };
    for (const given of [value, fromJson(value, parseSchema('A'), types)])
      expect(JSON.stringify(checkValue(parseSchema('A'), types, given, ''))).not.toContain('other');
    return reads;
  };
  expect(countReads(12)).toBe(countReads(4));
});

it.each(['kind', 'other'])(
  'a list in JSON is read equally often for any number of tags, with the property %s',
  (name) => {
    const countReads = (length: number): number => {
      let reads = 0;
      const schema = parseSchema(
        `(${Array.from({ length }, (_, at) => `{ kind: ${at}; at: Date }`).join(' | ')})[]`,
      );
      const element = { [name]: length - 1, at: '2030-01-01', excess: 1 };
      fromJson([element, new Proxy(element, { ownKeys: () => (reads++, Object.keys(element)) })], schema, {});
      return reads;
    };
    expect(countReads(50)).toBe(countReads(2));
  },
);
