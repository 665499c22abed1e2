/** The types of options, for `parseOptions`. Each has a description that completes "must be …" in errors. */
import * as v from 'valibot';
import { isObject, MAX_INT32 } from './values.js';

export type OptionType<Value = unknown> = v.GenericSchema<unknown, Value>;

export function matching(description: string, isValid: (value: unknown) => boolean): OptionType {
  return v.custom(isValid, description);
}

/** Without `max`, any safe integer from `min`. */
export function integer(min: number, max?: number): OptionType {
  const description =
    max === undefined ? `an integer of at least ${min}` : `an integer from ${min} to ${max}`;
  return v.message(
    v.pipe(v.number(), v.safeInteger(), v.minValue(min), v.maxValue(max ?? Infinity)),
    description,
  );
}

/** Without `max`, any finite number from `min`. */
export function number(min: number, max?: number): OptionType {
  const description = max === undefined ? `a number of at least ${min}` : `a number from ${min} to ${max}`;
  return v.message(v.pipe(v.number(), v.finite(), v.minValue(min), v.maxValue(max ?? Infinity)), description);
}

/** A duration that JavaScript timers support. */
export const delayMs: OptionType = v.message(
  v.pipe(v.number(), v.gtValue(0), v.maxValue(MAX_INT32)),
  `a number of milliseconds above 0 and at most ${MAX_INT32}`,
);

export const boolean: OptionType = v.boolean('true or false');
export const callback: OptionType = v.function('a function');
export const text: OptionType = v.message(v.pipe(v.string(), v.nonEmpty()), 'a non-empty string');
export const object: OptionType = matching('an object', isObject);

/** For an option that its user checks, with a better error. */
export const checkedLater: OptionType = v.unknown();

export function oneOf(...values: readonly (string | boolean)[]): OptionType {
  const names = values.map((value) => (typeof value === 'string' ? `'${value}'` : value));
  return matching(`${names.slice(0, -1).join(', ')} or ${names.at(-1)}`, (value) =>
    values.includes(value as string),
  );
}

export function either(description: string, ...types: readonly OptionType[]): OptionType {
  return matching(description, (value) => types.some((type) => v.is(type, value)));
}

/** Chooses the type by the value, so that errors can name a part of the value. */
export function choosing(choose: (value: unknown) => OptionType): OptionType {
  return v.lazy(choose);
}

export function listOf(item: OptionType, description: string): OptionType {
  return v.array(item, description);
}

/** An object of items by non-empty names. */
export function recordOf(item: OptionType, description: string): OptionType {
  // `v.record` would skip names such as `constructor`.
  return v.lazy((value) =>
    isObject(value) && !Object.hasOwn(value, '')
      ? v.object(Object.fromEntries(Object.keys(value).map((name) => [name, item])))
      : v.never(description),
  );
}

export function withMethod(name: string): OptionType {
  return matching(
    `an object with a method ${name}`,
    (value) => isObject(value) && typeof value[name] === 'function',
  );
}

/** Replaces `undefined` in the result of `parseOptions`. */
export function withDefault(type: OptionType, value: unknown): OptionType {
  return v.optional(type, () => value);
}

/**
 * An object with only these options, so that a misspelt name is not ignored. `undefined` is the same as an
 * omitted option.
 *
 * @param required The options that must not be omitted.
 */
export function options<Options>(
  types: { readonly [Name in keyof Required<Options>]: OptionType },
  required: readonly (keyof Options)[] = [],
): OptionType<Options> {
  const entries = Object.entries<OptionType>(types).map(([name, type]) => {
    if (type.type === 'optional') return [name, type];
    // The default makes an omitted option fail with its own description.
    return [
      name,
      required.includes(name as keyof Options) ? v.exactOptional(type, () => undefined) : v.optional(type),
    ];
  });
  const names = Object.keys(types).join(', ');
  return v.pipe(object, v.strictObject(Object.fromEntries(entries), names)) as OptionType<Options>;
}

/** Like {@link options}, for limits that have one type and a default each. */
export function numbers<Limits extends object>(defaults: Limits, type: OptionType): OptionType<Limits> {
  const entries = Object.entries(defaults).map(([name, value]) => [name, withDefault(type, value)]);
  return options<Limits>(Object.fromEntries(entries));
}
