/** Draws types as source text, each with values that fit or nearly fit. Only the compiler says which do. */
import { isPlainObject } from 'decoraft/internal/protocol';
import * as fc from 'fast-check';

export interface DrawnType {
  readonly text: string;
  readonly values: fc.Arbitrary<unknown>;
}

type Types = fc.Arbitrary<DrawnType>;

/** The declarations that drawn types use. */
export const DECLARATIONS = `
export enum Level { Low, High = 5, Below = -1 }
export namespace Shop { export enum Locale { 'en-US' = 'en', Swiss = 'de', None = '' } }
enum Hidden { One = 1, Two }
export enum Access { Read = 1 << 0, Write = 1 << 2 }
export interface Box<Item> { a: Item; b?: Box<Item> }
interface Labelled<Item> extends Box<Item> { c: string }
interface List<Item> extends Array<Item> {}
export type Tree<Item> = Item | Tree<Item>[] | { c: Tree<Item> };
type Deep<Item> = Item extends Date | Uint8Array | ReadonlySet<unknown> | ReadonlyMap<unknown, unknown>
  ? Item
  : { readonly [Key in keyof Item]?: Deep<Item[Key]> };
type Either<One, Other> = { a: One; b?: never } | { b: Other; a?: never };
`;

/**
 * Brands, enums of strings and flags have no literals, so the judge sees their values instead. In an intersection
 * of arrays, it would overlook excess properties.
 */
export const NOMINAL = {
  real: `export type Brand<Item> = Item & { readonly __brand: 'Id' };
    type Named<Item extends string> = Item; type Flags = Access; type Both<One, Other> = One[] & Other[];`,
  erased: `type Brand<Item> = Item; type Both<One, Other> = (One & Other)[];
    type Named<Item extends string> = \`\${Item}\`; type Flags = 0 | 1 | 4 | 5;`,
};

const ODD = '"\'`\\,,|${é}\n';
const TEXTS = [
  '',
  'a',
  'A',
  'b',
  'x-',
  'x-1',
  'x-a',
  '1',
  '-1.5',
  '0x1f',
  '01',
  '1-2',
  '-1-2',
  'a-b-1',
  '1px',
  ODD,
];
const NUMBERS = [0, 1, 2, 4, 5, -1, 1.5, 2 ** 53];
const DATE = new Date('2030-01-02T03:04:05.678Z');
const STRAYS = [null, undefined, true, 1, 'a', 'x-1', 7n, DATE, [], ['a'], {}, { a: 1 }, { extra: 1 }];

const of = (text: string, ...values: readonly unknown[]): DrawnType => ({
  text,
  values: fc.constantFrom(...values),
});

const tag = fc.constantFrom(of('"a"', 'a'), of('"b"', 'b'), of('1', 1), of('true', true), of('null', null));
const common = fc.constantFrom(
  of('string', ...TEXTS),
  of('number', ...NUMBERS),
  of('boolean', true, false),
  of('Date', DATE),
);
const rare = fc.constantFrom(
  of('bigint', 0n, -(2n ** 70n)),
  of('-7n', -7n),
  of('Uint8Array', Uint8Array.of(), Uint8Array.of(1, 255)),
  of('Readonly<Date>', DATE),
  of(JSON.stringify(ODD), ODD),
  of('undefined', undefined),
  of('never[]', []),
  ...['unknown', '{}', 'object', 'Record<string, never>'].map((text) => of(text, ...STRAYS)),
  ...['Level', 'Level.High', 'Hidden', 'Flags', 'Brand<number>'].map((text) => of(text, ...NUMBERS)),
  ...['Shop.Locale', 'Exclude<Shop.Locale, Shop.Locale.None>'].map((text) =>
    of(`Named<${text}>`, 'en', 'de', ''),
  ),
  ...['Brand<string>', '("a" | (string & {}))', 'Uppercase<string>'].map((text) => of(text, ...TEXTS)),
);

const template = fc
  .array(
    fc.constantFrom(
      of('${string}', ...TEXTS),
      of('${number}', 1, -1.5, '1e3', ' 1', '0x1f', 'Infinity', ''),
      of('${bigint}', 0, -12, '01', '0b1', '1_0'),
      of('${boolean}', true),
      of('\\`"$,,\\\\', '`"$,,\\'),
      ...['-', '.', 'x'].map((text) => of(text, text)),
    ),
    { minLength: 1, maxLength: 4 },
  )
  .map((parts) => ({ text: `\`${join(parts, '')}\``, values: all(parts).map((values) => values.join('')) }));

const key = fc.constantFrom(
  ...['string', 'Brand<string>', '"a" | (string & {})'].map((text) => of(text, 'a', 'b', '1', '__proto__')),
  ...['number', 'Brand<number>', 'Level', '`${number}`'].map((text) => of(text, '0', '5', '-1', '1.5', '01')),
  ...['`x-${string}`', '`x-${number}` | number', '"a" | "x-1"'].map((text) =>
    of(text, 'x-1', 'x-a', 'a', '1'),
  ),
);

const join = (types: readonly DrawnType[], separator: string) =>
  types.map(({ text }) => text).join(separator);
const all = (types: readonly DrawnType[]) => fc.tuple(...types.map(({ values }) => values));
const some = <Value>(values: fc.Arbitrary<Value>) => fc.array(values, { maxLength: 3 });

/** Sometimes replaces a value, or adds or removes a part. */
function blur({ text, values }: DrawnType): DrawnType {
  const changed = fc.tuple(values, fc.constantFrom(...STRAYS), fc.nat(4)).map(([value, stray, choice]) => {
    if (Array.isArray(value) && choice < 3) return choice === 0 ? [...value, stray] : value.slice(0, -1);
    if (!isPlainObject(value) || choice > 3) return stray;
    return choice < 2
      ? { ...value, [choice === 0 ? 'extra' : 'b']: stray }
      : Object.fromEntries(Object.entries(value).slice(1));
  });
  return { text, values: fc.oneof({ arbitrary: values, weight: 10 }, { arbitrary: changed, weight: 1 }) };
}

/** Adds the properties of `other` at all depths. */
function merge(value: unknown, other: unknown): unknown {
  if (Array.isArray(value) && Array.isArray(other)) return value.map((each, at) => merge(each, other[at]));
  if (!isPlainObject(value) || !isPlainObject(other)) return value;
  return {
    ...other,
    ...Object.fromEntries(Object.entries(value).map(([name, each]) => [name, merge(each, other[name])])),
  };
}

const mergeAll = (values: fc.Arbitrary<unknown[]>) =>
  values.map((each) => each.reduce((one, other) => merge(one, other)));

function unions(types: Types): Types {
  return fc
    .array(types, { minLength: 2, maxLength: 3 })
    .filter(hasOneCollection)
    .map((parts) => {
      const one = fc.oneof(...parts.map(({ values }) => values));
      return { text: `(${join(parts, ' | ')})`, values: fc.oneof(one, mergeAll(fc.tuple(one, one))) };
    });
}

/** Both sides share only tags: `string & { a: 1 }` would be a brand. */
function intersections(left: Types, right: Types): Types {
  return fc.tuple(left, right).chain(([one, other]) => {
    const values = mergeAll(all([one, other]));
    return fc.constantFrom<DrawnType>(
      { text: `(${one.text} & ${other.text})`, values },
      { text: `Both<${one.text}, ${other.text}>`, values: some(values) },
      { text: `({ a: ${one.text} } & { a: ${other.text} })`, values: values.map((a) => ({ a })) },
    );
  });
}

/** Sets and Maps have no literals, and the compiler infers the type of their elements only from one option. */
const hasOneCollection = (parts: readonly DrawnType[]) =>
  parts.filter(({ text }) => /(Set|Map)</.test(text)).length < 2;

function objects(types: Types, names: readonly string[]): Types {
  const mark = fc.constantFrom('', '', '?');
  const named = fc.record({ name: fc.constantFrom(...names), type: types, mark });
  const property = fc.oneof(named, named, named, fc.record({ name: fc.constant('kind'), type: tag, mark }));
  return fc
    .uniqueArray(property, { minLength: 1, maxLength: 3, selector: (each) => each.name })
    .map((properties) => ({
      text: `{ ${properties.map((each) => `${JSON.stringify(each.name)}${each.mark}: ${each.type.text}`).join('; ')} }`,
      values: fc.record(Object.fromEntries(properties.map((each) => [each.name, each.type.values])), {
        requiredKeys: properties.filter((each) => each.mark === '').map((each) => each.name),
        noNullPrototype: true,
      }),
    }));
}

function records(types: Types): Types {
  return fc.tuple(key, types).map(([keys, { text, values }]) => ({
    text: `Record<${keys.text}, ${text}>`,
    values: some(fc.tuple(keys.values, values)).map((entries) => Object.fromEntries(entries)),
  }));
}

/** Builds a type of one or two others. */
const FORMS: readonly ((one: DrawnType, other: DrawnType) => readonly [string, fc.Arbitrary<unknown>])[] = [
  ({ text, values }) => [`${text}[]`, some(values)],
  ({ text, values }) => [`ReadonlyArray<${text}>`, some(values)],
  ({ text, values }) => [`List<${text}>`, some(values)],
  ({ text, values }) => [
    `Set<${text}>`,
    some(values).map((each) => new Set(each.map((one) => structuredClone(one)))),
  ],
  ({ text, values }) => [`ReadonlyMap<number, ${text}>`, some(values).map((each) => new Map(each.entries()))],
  ({ text, values }) => [`Box<${text}>`, values.map((a) => ({ a, b: { a } }))],
  ({ text, values }) => [`Labelled<${text}>`, values.map((a) => ({ a, c: 'a' }))],
  ({ text, values }) => [`Tree<${text}>`, values.map((c) => [c, { c: [c] }])],
  ({ text, values }) => [`Deep<${text}>`, values],
  ({ text, values }) => [`NonNullable<${text}>`, values],
  (one, other) => [`[${one.text}, ${other.text}]`, all([one, other])],
  (one, other) => [`[one: ${one.text}, other?: ${other.text}]`, fc.oneof(all([one]), all([one, other]))],
  (one, other) => [`[${one.text}, ...${other.text}[]]`, fc.oneof(all([one]), all([one, other, other]))],
  (one, other) => [`[...${one.text}[], ${other.text}]`, fc.oneof(all([other]), all([one, one, other]))],
  (one, other) => [
    `Either<${one.text}, ${other.text}>`,
    fc.record({ a: one.values, b: other.values }, { requiredKeys: [], noNullPrototype: true }),
  ],
  (one, other) => [
    `{ a: ${one.text}; [key: string]: ${one.text} | ${other.text} }`,
    all([one, other]).map(([a, b]) => ({ a, b })),
  ],
];

function mapped(types: Types): Types {
  const form = fc.constantFrom('Partial<@>', 'Required<@>', 'Readonly<@>', 'Omit<@, "b">');
  return fc
    .tuple(form, types)
    .map(([outer, { text, values }]) => ({ text: outer.split('@').join(text), values }));
}

export function drawTypes(depth: number): Types {
  const leaf = fc.oneof(tag, common, common, rare, fc.oneof(template, rare));
  if (depth === 0) return leaf.map(blur);
  const inner = fc.oneof(drawTypes(0), drawTypes(depth - 1));
  const object = objects(inner, [...'aaaabbbccd'.split(''), 'x-1', ODD]).map(blur);
  const keyed = fc.oneof(object, object, records(inner));
  const formed = fc
    .tuple(fc.constantFrom(...FORMS), fc.tuple(inner, inner).filter(hasOneCollection))
    .map(([form, parts]) => form(...parts))
    .map(([text, values]) => ({ text, values }));
  const options = [object, keyed, fc.oneof(inner, formed)].map(unions);
  const intersection = intersections(fc.oneof(keyed, unions(object)), objects(inner, ['e', 'f']));
  return fc
    .oneof(leaf, keyed, mapped(keyed), formed, formed, formed, intersection, ...options)
    // The compiler itself calls this endless.
    .filter(({ text }) => !/Deep<.*Tree</.test(text))
    .map(blur);
}
