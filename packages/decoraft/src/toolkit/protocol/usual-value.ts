/**
 * Trimming a result and checking it for the encoder are two walks, and neither changes the usual value. One cheaper walk
 * proves that, and the encoder then takes the value as it is. Any other value takes both walks, which name its fault.
 */
import { MAX_VALUE_ITEMS } from '../base/index.js';
import type { PropertyShapes, Shape } from './shapes.js';

/** Far below `MAX_VALUE_DEPTH`, so that a cycle ends the walk early. */
const MAX_DEPTH = 32;
/** Returned in place of a number of items. */
const UNUSUAL = Infinity;

/**
 * Whether a value has only declared properties, and only parts that MessagePack writes as they are. Runs the getters of
 * the value, so the code of a log, which could count those runs, must not use this.
 *
 * @param shape `undefined` if the value keeps all its properties.
 */
export function isUsualValue(value: unknown, shape: Shape | undefined): boolean {
  return countItems(value, shape, 0, 0) <= MAX_VALUE_ITEMS;
}

/** Adds the items of a value to `count`, as the encoder counts them. */
function countItems(value: unknown, shape: Shape | undefined, depth: number, count: number): number {
  if (typeof value === 'string') return value.isWellFormed() ? count + 1 : UNUSUAL;
  if (typeof value === 'number') return Number.isNaN(value) || Object.is(value, -0) ? UNUSUAL : count + 1;
  if (typeof value === 'boolean' || value === undefined || value === null) return count + 1;
  if (typeof value !== 'object' || depth === MAX_DEPTH) return UNUSUAL;
  const prototype: unknown = Object.getPrototypeOf(value);
  const parts = shape?.keepsAll === false ? shape.parts : undefined;
  if (Array.isArray(value))
    return parts && !parts.element ? UNUSUAL : countElements(value, parts?.element, depth + 1, count + 1);
  if (prototype !== Object.prototype) {
    const isBytes = value instanceof Uint8Array && ArrayBuffer.isView(value);
    return isBytes || prototype === Date.prototype ? count + 1 : UNUSUAL;
  }
  if ((parts && !parts.properties) || Object.getOwnPropertySymbols(value).length > 0) return UNUSUAL;
  return countProperties(value as Record<string, unknown>, parts?.properties, depth + 1, count + 1);
}

function countElements(
  array: readonly unknown[],
  shape: Shape | undefined,
  depth: number,
  before: number,
): number {
  let count = before;
  for (let at = 0; at < array.length && count <= MAX_VALUE_ITEMS; at++)
    count = countItems(array[at], shape, depth, count);
  return count;
}

function countProperties(
  object: Readonly<Record<string, unknown>>,
  declared: PropertyShapes | undefined,
  depth: number,
  before: number,
): number {
  let count = before;
  let expected = 0;
  for (const name in object) {
    if (name === '__proto__' || !name.isWellFormed()) return UNUSUAL;
    const at = declared?.names[expected] === name ? expected : declared?.positions.get(name);
    const shape = at === undefined ? declared?.other : declared!.shapes[at];
    // Before the read: trimming never runs the getter of an undeclared property, which may throw.
    if (declared && !shape) return UNUSUAL;
    const value = object[name];
    if (shape?.isVoid && value !== undefined) return UNUSUAL;
    if (at !== undefined) expected = at + 1;
    count = countItems(value, shape, depth, count + 1);
    if (count > MAX_VALUE_ITEMS) break;
  }
  return count;
}
