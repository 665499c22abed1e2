/** Walks through the values of the state for the data browser, and estimates their sizes. */
import { isSecret } from '../base/index.js';
import { parseRowKey } from '../protocol/index.js';
import type { InspectedTable, StateInspector } from '../state-machine/index.js';

export type Entry = readonly [key: unknown, value: unknown];

/** How many parts of a container stand for all of them in an estimate. */
export const SAMPLE_SIZE = 32;
/** The values that one estimate reads. */
const MAX_SAMPLED = 1_000;
/** A longer key is addressed by its position. */
const MAX_SEGMENT_LENGTH = 256;

export function toSegment(key: unknown, position: number): string {
  const isShort = typeof key === 'string' && key !== '' && key.length <= MAX_SEGMENT_LENGTH;
  return isShort || typeof key === 'number' ? `${key}` : `#${position}`;
}

export function describeTable({ size }: InspectedTable): string {
  return `Table of ${size.toLocaleString('en')}`;
}

export function isBinary(value: unknown): boolean {
  return ArrayBuffer.isView(value) || value instanceof ArrayBuffer;
}

export function isContainer(value: unknown): value is object {
  return (
    typeof value === 'object' &&
    value !== null &&
    !isBinary(value) &&
    !(value instanceof Date) &&
    !isSecret(value)
  );
}

/** Reads values for one page. Lists the properties of each object only once, because that takes longest. */
export class ValueReader {
  readonly #keys = new Map<object, readonly string[]>();
  readonly #tables = new Set<unknown>();

  /** Returns the fields, including tables; `undefined` for an unknown entity. */
  readState({ readFields, readTables }: StateInspector, key: string | undefined): object | undefined {
    const fields = readFields(key);
    if (!fields) return undefined;
    const tables = readTables(key);
    for (const table of tables.values()) this.#tables.add(table);
    return { ...fields, ...Object.fromEntries(tables) };
  }

  isTable(value: unknown): value is InspectedTable {
    return this.#tables.has(value);
  }

  /** Returns the cells of a value in the tree. */
  summarize(name: string, value: unknown) {
    const size = formatBytes(this.estimateBytes(value));
    return { name, type: this.describe(value), size, value: this.isTable(value) ? undefined : value };
  }

  *listEntries(container: object): Iterable<Entry> {
    if (isCollection(container)) yield* container.entries();
    else for (const key of this.#listKeys(container)) yield [key, Reflect.get(container, key)];
  }

  findEntry(container: unknown, segment: string): Entry | undefined {
    if (this.isTable(container)) {
      const key = parseRowKey(segment);
      return key !== undefined && container.has(key) ? [key, container.get(key)] : undefined;
    }
    if (container instanceof Map && container.has(segment)) return [segment, container.get(segment)];
    if (!isContainer(container)) return undefined;
    let position = 0;
    for (const entry of this.listEntries(container))
      if (toSegment(entry[0], position++) === segment) return entry;
    return undefined;
  }

  /** `string`, `Date`, `Map of 1,200` */
  describe(value: unknown): string {
    if (typeof value !== 'object') return typeof value;
    if (isSecret(value)) return 'Secret';
    if (this.isTable(value)) return describeTable(value);
    const type = Object.prototype.toString.call(value).slice('[object '.length, -1);
    return isContainer(value) ? `${type} of ${this.#count(value).toLocaleString('en')}` : type;
  }

  /** Reads a sample of each container, so that the work does not depend on the size. */
  estimateBytes(value: unknown, sample = { left: MAX_SAMPLED, seen: new Set<object>() }): number {
    sample.left -= 1;
    if (this.isTable(value)) return value.bytes;
    if (typeof value === 'string') return 5 + value.length;
    if (!isContainer(value)) return 9 + ((value as Partial<ArrayBuffer> | null | undefined)?.byteLength ?? 0);
    if (sample.seen.has(value) || sample.left < 0) return 5;
    sample.seen.add(value);
    const sizes: number[] = [];
    for (const [key, part] of this.listEntries(value)) {
      const keyBytes = value instanceof Map ? this.estimateBytes(key, sample) : 0;
      if (sizes.push(keyBytes + this.estimateBytes(part, sample)) === SAMPLE_SIZE || sample.left <= 0) break;
    }
    return 5 + extrapolate(sizes, this.#count(value));
  }

  #count(container: object): number {
    if (!isCollection(container)) return this.#listKeys(container).length;
    return Array.isArray(container) ? container.length : container.size;
  }

  #listKeys(object: object): readonly string[] {
    if (!this.#keys.has(object)) this.#keys.set(object, Object.keys(object));
    return this.#keys.get(object)!;
  }
}

export function isCollection(value: object): value is Map<unknown, unknown> | Set<unknown> | unknown[] {
  return value instanceof Map || value instanceof Set || Array.isArray(value);
}

export function extrapolate(sample: readonly number[], count: number): number {
  return (count * sample.reduce((sum, each) => sum + each, 0)) / Math.max(1, sample.length);
}

export function formatBytes(bytes: number): string {
  const exponent = Math.min(3, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  return `${Number((bytes / 1_000 ** exponent).toPrecision(2))} ${['B', 'kB', 'MB', 'GB'][exponent]}`;
}
