import { type ByteReader, type ByteWriter, DecoraftError, IDENTIFIER } from '../../base/index.js';

/**
 * The tag before every value in a machine's state. Part of the disk format: never renumber.
 *
 * A container's tag is written where the container is first met; the contents of all containers follow later,
 * in the same order. So neither encoder nor decoder recurses, and a linked list of a million items needs no
 * stack.
 */
export const TAG = {
  undefined: 0,
  null: 1,
  false: 2,
  true: 3,
  /** Always in 8 bytes. So a command that only changes a number in a row adds nothing, and passes a full quota. */
  number: 4,
  bigint: 5,
  /** A string in UTF-8. */
  text: 6,
  /** A string with an unpaired surrogate, which UTF-8 cannot represent, as UTF-16 code units. */
  units: 7,
  /** A reference to an earlier object, by its number. */
  reference: 8,
  date: 9,
  /** An ArrayBuffer, or a typed array with its visible bytes. */
  memory: 10,
  object: 11,
  array: 12,
  map: 13,
  set: 14,
  /** A reference to an earlier object key, by its number. */
  knownKey: 15,
  /**
   * An object or array that an assignment with a key from a client has made irregular:
   * `users['__proto__'] = {…}` sets a prototype, `list[100] = …` leaves holes, and `list[-1] = …` adds a
   * property. Its contents are its prototype (`undefined` for that of arrays), the length of an array, and
   * its properties.
   */
  irregular: 17,
  /** A `Secret`, followed by its text. */
  secret: 18,
  /** Like `knownKey`. The number, which is below {@link SHORT_KEYS}, is added to this tag. */
  shortKey: 64,
  /** A string in ASCII. Its length is added to this tag. */
  shortText: 128,
} as const;

export const SHORT_KEYS = TAG.shortText - TAG.shortKey;

const NOT_ASCII = /[\u0080-\uffff]/;

/**
 * How far an object is frozen. Must be restored exactly: changing a frozen object throws, on every replica or
 * on none.
 */
export const INTEGRITY = { extensible: 0, closed: 1, sealed: 2, frozen: 3 } as const;

/** Added to the integrity of a plain object without a prototype. */
export const NO_PROTOTYPE = 4;

/** Added to the integrity of an irregular array. */
export const IS_ARRAY = 4;

/** Writes a string with its tag. Every string is restored exactly, even invalid Unicode. */
export function writeText(writer: ByteWriter, text: string): void {
  const shortTag = TAG.shortText + text.length;
  if (shortTag <= 0xff && !NOT_ASCII.test(text)) return void writer.u8(shortTag).latin1(text);
  if (text.isWellFormed()) return void writer.u8(TAG.text).text(text);
  writer.u8(TAG.units).u32(text.length);
  for (let at = 0; at < text.length; at++) writer.u16(text.charCodeAt(at));
}

/**
 * Reads a string written by {@link writeText}, after its tag.
 *
 * @throws DecoraftError For invalid bytes.
 */
export function readText(reader: ByteReader, tag: number): string {
  if (tag >= TAG.shortText) return reader.rawText(tag - TAG.shortText);
  if (tag === TAG.text) return reader.text();
  if (tag !== TAG.units) throw new DecoraftError('Corrupted', `expected a string, but found tag ${tag}`);
  const length = reader.u32();
  // Fails before reading if any are missing.
  const units = reader.raw(length * 2);
  let text = '';
  for (let at = 0; at < units.length; at += 2) {
    text += String.fromCharCode((units[at] ?? 0) | ((units[at + 1] ?? 0) << 8));
  }
  return text;
}

/**
 * The place of a value in its container: a property name or a position. In a Map, keys and values alternate.
 */
export type PathSegment = string | number;

/** A plain object, an array, a Map or a Set. */
export type Container = object;

const MAX_KEY_TEXT_LENGTH = 60;

/**
 * Returns the path from `root` to the value at `segment` in `owner` as a JavaScript expression:
 * `.cache.get("a")[2]`. Searches the whole state, which is acceptable for error messages.
 */
export function pathTo(root: unknown, owner: Container | undefined, segment: PathSegment): string {
  if (owner === undefined) return '';
  const parents = parentsUntil(root, owner);
  let path = describeSegment(owner, segment);
  for (let at = parents.get(owner); at; at = parents.get(at.owner)) {
    path = describeSegment(at.owner, at.segment) + path;
  }
  return path;
}

interface ParentLink {
  readonly owner: Container;
  readonly segment: PathSegment;
}

/** Finds the parent of each container up to `target`. */
function parentsUntil(root: unknown, target: Container): ReadonlyMap<Container, ParentLink> {
  const parents = new Map<Container, ParentLink>();
  const queue: Container[] = typeof root === 'object' && root !== null ? [root] : [];
  const seen = new Set<Container>(queue);
  for (const owner of queue) {
    if (owner === target) break;
    for (const [segment, child] of getChildren(owner)) {
      if (typeof child !== 'object' || child === null || seen.has(child)) continue;
      seen.add(child);
      parents.set(child, { owner, segment });
      queue.push(child);
    }
  }
  return parents;
}

export function* getChildren(owner: Container): Iterable<readonly [PathSegment, unknown]> {
  if (owner instanceof Map) {
    let position = 0;
    for (const pair of owner as Map<unknown, unknown>) for (const part of pair) yield [position++, part];
  } else if (owner instanceof Set || Array.isArray(owner)) {
    let position = 0;
    for (const element of owner as Iterable<unknown>) yield [position++, element];
  } else if (!ArrayBuffer.isView(owner)) {
    for (const key of Object.keys(owner)) {
      // Never call accessors: they may have side effects.
      const value: unknown = Object.getOwnPropertyDescriptor(owner, key)?.value;
      yield [key, value];
    }
  }
}

/** Formats one segment of a path, see {@link pathTo}. */
function describeSegment(owner: Container, segment: PathSegment): string {
  if (owner instanceof Map) return describeMapSegment(owner as Map<unknown, unknown>, Number(segment));
  if (owner instanceof Set) return ` (element ${segment})`;
  if (typeof segment === 'number') return `[${segment}]`;
  return IDENTIFIER.test(segment) ? `.${segment}` : `[${quote(segment)}]`;
}

function describeMapSegment(map: ReadonlyMap<unknown, unknown>, position: number): string {
  const pair = position >> 1;
  if (position % 2 === 0) return ` (key ${pair})`;
  const key = [...map.keys()][pair];
  return typeof key === 'string' || typeof key === 'number' ? `.get(${quote(key)})` : ` (value ${pair})`;
}

function quote(key: string | number): string {
  const text = JSON.stringify(key);
  return text.length > MAX_KEY_TEXT_LENGTH ? `${text.slice(0, MAX_KEY_TEXT_LENGTH)}…` : text;
}
