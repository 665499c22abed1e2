/**
 * A *template* makes copies of one decoded value, several times as fast as the decoder.
 *
 * Readers cannot share the value itself, although its objects are frozen. `get(1) === get(1)` would then be true on
 * a replica that has the row in its cache, and false on the others. Dates and bytes cannot even be frozen.
 */
import { isDense } from './before-images.js';
import { isReference, type Properties } from './object-graph.js';

/** A deeper value has no template, so that a copy needs little stack. */
const MAX_DEPTH = 8;

/** A frozen object or array that contains others. */
class Branch {
  /** A shallow copy, with templates under {@link keys}. */
  readonly parts: Properties;
  readonly keys: readonly string[];

  constructor(parts: Properties, keys: readonly string[]) {
    this.parts = parts;
    this.keys = keys;
  }
}

/** Stands for a value with a Map, a shared object or anything else that only the decoder restores. */
export const NO_TEMPLATE = Symbol('decoraft.noTemplate');

/** @param value The result of `decodeState`. The template takes it over. */
export function createTemplate(value: unknown, seen = new Set<object>(), depth = 0): unknown {
  if (!isReference(value)) return value;
  if (seen.has(value) || depth > MAX_DEPTH) return NO_TEMPLATE;
  seen.add(value);
  const prototype = Reflect.getPrototypeOf(value);
  if (prototype === Date.prototype || prototype === Uint8Array.prototype) return value;
  const isRegular = Array.isArray(value)
    ? prototype === Array.prototype && isDense(value)
    : prototype === Object.prototype;
  if (!isRegular || !Object.isFrozen(value) || Object.hasOwn(value, '__proto__')) return NO_TEMPLATE;
  const parts = copyShallow(value);
  const keys = Object.keys(parts).filter((key) => isReference(parts[key]));
  for (const key of keys) {
    parts[key] = createTemplate(parts[key], seen, depth + 1);
    if (parts[key] === NO_TEMPLATE) return NO_TEMPLATE;
  }
  return keys.length === 0 ? parts : new Branch(parts, keys);
}

/** Returns a value that equals the original of a template, and shares no object with any other. */
export function copyTemplate(template: unknown): unknown {
  if (!isReference(template)) return template;
  if (template instanceof Date) return new Date(template.getTime());
  if (template instanceof Uint8Array) return template.slice();
  if (!(template instanceof Branch)) return Object.freeze(copyShallow(template));
  const copy = copyShallow(template.parts);
  for (const key of template.keys) copy[key] = copyTemplate(copy[key]);
  return Object.freeze(copy);
}

function copyShallow(source: object): Properties {
  // On Node.js 20, each frozen result of a spread would get a hidden class of its own.
  return (Array.isArray(source) ? [...source] : Object.assign({}, source)) as Properties;
}
