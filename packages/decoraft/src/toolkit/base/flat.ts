/** Most rows, and the fields of most entities, are *flat*: a plain object whose properties are primitives. */

/** A primitive that is always data. */
export type Simple = undefined | null | boolean | number | string;

/** Not an import: clients also run in browsers, where no value counts as flat. */
export const isProxy =
  typeof process === 'object' ? process.getBuiltinModule?.('node:util').types.isProxy : undefined;

export const isSimple = (value: unknown): value is Simple =>
  typeof value === 'number' ||
  typeof value === 'string' ||
  typeof value === 'boolean' ||
  value === undefined ||
  value === null;

/**
 * Whether a value is certainly flat, so that its copy loses nothing. Runs no getter and no trap of a proxy. So a short
 * way for flat values changes no log, if its result equals that of the general way.
 */
export function isFlat(value: unknown): value is Readonly<Record<string, Simple>> {
  if (typeof value !== 'object' || value === null || isProxy?.(value) !== false) return false;
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  for (const name of Object.getOwnPropertyNames(value)) {
    const property = Object.getOwnPropertyDescriptor(value, name)!;
    const isAccessor = property.writable === undefined;
    if (isAccessor || !property.enumerable || !isSimple(property.value)) return false;
  }
  return Object.getOwnPropertySymbols(value).length === 0;
}
