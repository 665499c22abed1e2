import { canonicalKey, DecoraftError } from 'decoraft';
import { countBytes, MAX_PAGE_BYTES } from './count-bytes.js';
import type { Data } from './data.js';

/** @throws DecoraftError `InvalidArgument` unless `value` is a safe integer of at least `min`. */
export function checkInteger(name: string, value: number, min = 0): void {
  if (Number.isSafeInteger(value) && value >= min) return;
  throw new DecoraftError('InvalidArgument', `${name} must be an integer of at least ${min}, got ${value}`);
}

/** @throws DecoraftError `InvalidArgument` unless `value` is a finite number of at least 0. */
export function checkDuration(name: string, value: number): void {
  if (Number.isFinite(value) && value >= 0) return;
  throw new DecoraftError('InvalidArgument', `${name} must be a number of at least 0, got ${value}`);
}

/** Maximum length of a key, in UTF-16 code units. */
const MAX_KEY_LENGTH = 1_024;

/** @throws DecoraftError `InvalidArgument` */
export function checkKey(key: string): void {
  if (key.length <= MAX_KEY_LENGTH) return;
  throw new DecoraftError(
    'InvalidArgument',
    `key must have at most ${MAX_KEY_LENGTH} characters, got ${key.length}`,
  );
}

/**
 * Compares two values by structure, not identity. The order of object keys, Map entries and Set elements does
 * not matter; 0 equals -0, and NaN equals NaN.
 */
export function isSameData(left: Data | undefined, right: Data | undefined): boolean {
  if (left === right) return true;
  // Fast path: most comparisons of primitives need no encoding.
  if (typeof left !== typeof right) return false;
  return canonicalKey(left) === canonicalKey(right);
}

/** Selects a page of keys or entries. */
export interface PageOptions {
  /** Only keys with this prefix. Omit it for all keys: `undefined` is refused. */
  readonly prefix?: string;
  /** Only keys after this one: `next` of the previous page. From the first key by default. */
  readonly after?: string;
  /** Maximum number of elements per page, 1 to 1,000; 100 by default. Pages of large elements have fewer. */
  readonly limit?: number;
}

const DEFAULT_LIMIT = 100;
const MAX_PAGE_LIMIT = 1_000;

/** Takes as many elements from the front as fit in one reply: at least one, and at most `limit`. */
export function takePage<Element>(
  elements: Iterable<Element>,
  getData: (element: Element) => Data,
  limit = Infinity,
): readonly Element[] {
  const page: Element[] = [];
  let bytes = 0;
  for (const element of elements) {
    bytes += countBytes(getData(element));
    if (page.length > 0 && bytes > MAX_PAGE_BYTES) break;
    if (page.push(element) === limit) break;
  }
  return page;
}

/** @throws DecoraftError `InvalidArgument` */
export function getPageLimit({ limit = DEFAULT_LIMIT }: Pick<PageOptions, 'limit'>): number {
  if (Number.isInteger(limit) && limit >= 1 && limit <= MAX_PAGE_LIMIT) return limit;
  throw new DecoraftError(
    'InvalidArgument',
    `limit must be an integer from 1 to ${MAX_PAGE_LIMIT}, got ${limit}`,
  );
}

/** Returns the keys of a page, plus one more if there is a next page. */
export function getPageKeys(
  sorted: { from(key: string): Iterable<string> },
  options: PageOptions,
): readonly string[] {
  const { after, prefix = '' } = options;
  const count = getPageLimit(options) + 1;
  const begin = after !== undefined && after > prefix ? after : prefix;
  const keys: string[] = [];
  for (const key of sorted.from(begin)) {
    // Keys with the same prefix are adjacent.
    if (keys.length === count || !key.startsWith(prefix)) break;
    if (after === undefined || key > after) keys.push(key);
  }
  return keys;
}
