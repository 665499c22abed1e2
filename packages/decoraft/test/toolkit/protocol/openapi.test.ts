/** The forms that generators need. `npm run stacks -- http` runs the generated clients themselves. */
import { expect, it } from 'vitest';
import { createOpenApi, parseSchema } from '../../../src/toolkit/protocol/index.js';

const NUMBER = { type: 'number', format: 'double' };
const DATE = { type: 'string', format: 'date-time' };
const types = {
  Point: parseSchema('{ x: number }'),
  MaybeText: parseSchema('string | null'),
  Deadline: parseSchema('Date | null'),
};

/** Describes a query that takes and returns the type, and an event that does the same. */
function describeType(type: string, name = 'shop') {
  const schema = parseSchema(type);
  const common = { parameters: [{ name: 'value', schema, optional: false }], result: schema };
  const operations = [
    { ...common, id: 1, name: 'get', kind: 'qry' },
    { ...common, id: 2, name: 'onSet', kind: 'sub' },
  ] as const;
  const text = JSON.stringify(createOpenApi([{ name, kind: 'machine', operations, types }]));
  const { components, paths } = JSON.parse(text);
  const result = paths[`/api/${name}/get`].get.responses[200].content['application/json'].schema;
  return { text, result, schemas: components.schemas };
}

it.each([
  'number',
  'bigint',
  '16777217',
  '1 | 16777217',
  '0.1 | 2',
  '{ tag: 16777217; point: Point }',
  '[number, ...number[]]',
  'Map<number, Set<number>>',
  'Record<string, number | null>',
])('each number of %s states its width', (type) => {
  const widths = new Set<string>();
  JSON.parse(describeType(type).text, (_key, part) => {
    if (part?.type === 'number' || part?.type === 'integer') widths.add(`${part.type} ${part.format}`);
    return part;
  });
  // The status of a problem has 32 bits.
  expect(widths).toEqual(new Set(['integer int32', type === 'bigint' ? 'integer int64' : 'number double']));
});

it.each([
  ['number | void', 'ShopGetResult', NUMBER],
  ['MaybeText', 'ShopGetResult', { type: 'string' }],
  ['Point | null', 'ShopPoint', { type: 'object' }],
])('the result %s is a pointer in Go, so that null is not zero', (type, name, value) => {
  const { result, schemas } = describeType(type);
  expect(result).toEqual({
    anyOf: [{ $ref: `#/components/schemas/${name}` }, { type: 'null' }],
    'x-go-type': `*${name}`,
  });
  expect(schemas[name]).toMatchObject({ ...value, 'x-go-name': name });
});

it('the name of a Go type starts with a letter', () => {
  expect(describeType('number | null', '2fa').result['x-go-type']).toBe('*N2faGetResult');
});

it('Go omits an optional property that was not set, and sends null for a required one', () => {
  const { properties } = describeType(
    '{ a?: string | null; b?: MaybeText; c: number | void; d: MaybeText }',
  ).result;
  const omitted = Object.keys(properties).filter((name) => properties[name]['x-omitempty']);
  expect(omitted).toEqual(['a', 'b', 'c']);
});

it('only a tag is a const, because Python refuses all other values of a union or a tuple with one', () => {
  const none = { type: 'string', enum: ['none'] };
  expect(describeType("'none' | number").result).toEqual({ anyOf: [none, NUMBER] });
  expect(describeType("['none', number]").result.prefixItems).toEqual([none, NUMBER]);
  expect(describeType("{ kind: 'none' }").result.properties.kind).toEqual({ type: 'string', const: 'none' });
});

it('fractions are not an enum, for which Python would drop the operation', () => {
  const description = 'One of 0.5, 1.';
  expect(describeType('0.5 | 1').result).toEqual({
    ...NUMBER,
    description,
    not: { not: { enum: [0.5, 1] } },
  });
});

it.each([
  'Map<string, Date>',
  'Map<bigint, Deadline>',
  '[Date, ...string[]]',
  '[unknown, Date]',
  'string | Date',
])('the dates of %s stay text, because Python would also convert the other text', (type) => {
  const result = JSON.stringify(describeType(type).result);
  expect(result).toContain('RFC 3339');
  expect(result).not.toContain('date-time');
});

it('other dates keep their format', () => {
  expect(describeType('[number, Date]').result.prefixItems[1]).toEqual(DATE);
  expect(describeType("'never' | Date").result.anyOf[1]).toEqual(DATE);
});
