import type { Schema } from 'decoraft/internal/protocol';

type Types = Readonly<Record<string, Schema>>;

/** A sample of each type that can be sent, with the schema kinds that it matches. */
const SAMPLES: readonly (readonly [value: unknown, kinds: readonly Schema['kind'][]])[] = [
  [null, ['null']],
  [true, ['boolean']],
  [12.5, ['number']],
  [9n, ['bigint']],
  ['no such text', ['string']],
  [new Date(5), ['date']],
  [new Uint8Array([1]), ['bytes']],
  [[Symbol.for('no element').description], ['array', 'tuple']],
  [new Set(['no element']), ['set']],
  [new Map([['no key', 'no value']]), ['map']],
  [{ 'no such property': 'no value' }, ['object', 'record']],
];

/**
 * Changes a valid value so that it violates the schema, independently of the validator: replaces some part by
 * a type that the schema does not allow there.
 *
 * @param pick Returns a number from 0 up to, but not including, its argument.
 * @returns `undefined` if the schema accepts every value.
 */
export function makeInvalid(
  schema: Schema,
  types: Types,
  value: unknown,
  pick: (below: number) => number,
): { readonly value: unknown } | undefined {
  const within = partsOf(resolve(schema, types), value);
  const part = within[pick(within.length + 1)];
  const inner = part && makeInvalid(part.schema, types, part.value, pick);
  if (inner) return { value: part.replace(inner.value) };
  const kinds = kindsOf(schema, types);
  if (kinds.has('unknown')) return undefined;
  const others = SAMPLES.filter(([, of]) => !of.some((kind) => kinds.has(kind)));
  const sample = others[pick(others.length)];
  return sample && { value: sample[0] };
}

function resolve(schema: Schema, types: Types): Schema {
  const named = schema.kind === 'reference' ? types[schema.name] : undefined;
  return named ? resolve(named, types) : schema;
}

/** Only boolean literals match a sample's kind: no fixture has other such literals. */
function kindsOf(schema: Schema, types: Types): ReadonlySet<Schema['kind']> {
  const resolved = resolve(schema, types);
  if (resolved.kind === 'literal' && typeof resolved.value === 'boolean') return new Set(['boolean']);
  if (resolved.kind !== 'union') return new Set([resolved.kind]);
  return new Set(resolved.options.flatMap((option) => [...kindsOf(option, types)]));
}

interface Part {
  readonly schema: Schema;
  readonly value: unknown;
  readonly replace: (by: unknown) => unknown;
}

/** Returns the parts of a value whose schema is certain, which excludes unions. */
function partsOf(schema: Schema, value: unknown): readonly Part[] {
  switch (schema.kind) {
    case 'array':
      return (value as unknown[]).map((held, at) => elementOf(value as unknown[], at, schema.element, held));
    case 'tuple':
      return (value as unknown[]).flatMap((held, at) => {
        const { schema: inner, optional } = schema.elements[at] ?? { schema: schema.rest, optional: false };
        return inner && !(optional && held === undefined)
          ? [elementOf(value as unknown[], at, inner, held)]
          : [];
      });
    case 'object':
      return schema.properties
        .filter(({ name }) => Object.hasOwn(value as object, name))
        .map(({ name, schema: inner }) => propertyOf(value as Record<string, unknown>, name, inner));
    case 'record':
      return Object.keys(value as object).map((name) =>
        propertyOf(value as Record<string, unknown>, name, schema.value),
      );
    case 'map':
      return [...(value as Map<unknown, unknown>)].map(([key, held]) => ({
        schema: schema.value,
        value: held,
        replace: (by) => new Map([...(value as Map<unknown, unknown>), [key, by]]),
      }));
    default:
      return [];
  }
}

function elementOf(list: readonly unknown[], at: number, schema: Schema, value: unknown): Part {
  return { schema, value, replace: (by) => list.with(at, by) };
}

function propertyOf(holder: Readonly<Record<string, unknown>>, name: string, schema: Schema): Part {
  const value = holder[name];
  return {
    schema,
    value,
    replace: (by) =>
      Object.fromEntries(Object.entries({ ...holder }).map(([key, held]) => [key, key === name ? by : held])),
  };
}
