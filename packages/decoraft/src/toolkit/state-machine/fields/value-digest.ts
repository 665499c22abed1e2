/**
 * Adds the values that a call has stored to a digest. Equal runs must give equal digests on all replicas, although
 * their caches differ. There are two ways:
 *
 * - {@link digestWrites} takes the writes that an undo log has seen. This is the usual way.
 * - {@link digestFields} takes the whole state, after code that has processed the whole state anyway.
 */
import {
  compareText,
  getBytes,
  getMemoryClass,
  isSecret,
  normalizeNaN,
  readSecret,
} from '../../base/index.js';
import { isEvent } from '../api/event.js';
import { isDense } from './before-images.js';
import { Digest } from './digest.js';
import { isState, type NamedMachine } from './machine-state.js';
import { type Collection, getKind, isImmutable, isReference, type Properties } from './object-graph.js';

/**
 * A loop that appends to a string stores each of its versions, and hashing all of them would take quadratic time. So
 * beyond this many characters, only the last write to each place is hashed completely.
 */
const MAX_CHARACTERS = 2 ** 23;
/** Hashing this many bytes again is cheaper than remembering that they were hashed. */
const SMALL_BYTES = 512;

/** Precedes each value, so that `1`, `'1'` and `[1]` differ. */
const TAG = {
  number: 1,
  string: 2,
  otherPrimitive: 3,
  reference: 4,
  existing: 5,
  immutable: 6,
  object: 7,
  array: 8,
  map: 9,
  set: 10,
  date: 11,
  binary: 12,
  secret: 13,
} as const;

/** The way by which a command has first reached an object of the state. It tells equal objects apart. */
export interface Path {
  /** `undefined` for a field of the machine. */
  readonly parent: Path | undefined;
  readonly key: unknown;
  /** The hash of all keys, once a write has needed it. */
  hash: number | undefined;
}

/** One change of the state. */
export interface Write {
  /** The changed object; `undefined` for the machine itself. */
  readonly path: Path | undefined;
  readonly key: unknown;
  /** The stored value, or {@link REMOVED}. */
  readonly value: unknown;
}

export const REMOVED = Symbol('decoraft.removed');

/** Returns the field through which a write has reached its object. */
export function getField({ key, path }: Write): string {
  let first = path;
  while (first?.parent) first = first.parent;
  return String(first ? first.key : key);
}

/** Returns the path of an object that the state had before the command. */
type FindPath = (object: object) => Path | undefined;

/** An object that was already stored counts by its path, so the cost does not depend on the size of the state. */
export function digestWrites(digest: Digest, writes: readonly Write[], findPath: FindPath): void {
  const walk = new ValueWalk(digest, findPath, MAX_CHARACTERS);
  walk.addWrites(writes);
  if (walk.isExhausted) new ValueWalk(digest, findPath).addWrites(keepLastWrites(writes));
}

/** Leaves out the writes that a later one has replaced. */
function keepLastWrites(writes: readonly Write[]): readonly Write[] {
  const laterKeys = new Map<Path | undefined, Set<unknown>>();
  return writes.toReversed().filter(({ key, path }) => {
    // The key of a splice is an array. It moves elements, so equal positions before and after it are different places.
    if (Array.isArray(key)) laterKeys.delete(path);
    const keys = laterKeys.get(path) ?? new Set();
    const isReplaced = keys.has(key);
    laterKeys.set(path, keys.add(key));
    return !isReplaced;
  });
}

/** With `findPath`, the objects of the state count by their paths, as in {@link digestWrites}. */
export function hashValue(value: unknown, findPath?: FindPath): number {
  const digest = new Digest();
  const walk = new ValueWalk(digest, findPath);
  walk.add(value);
  walk.finish();
  return digest.value;
}

export function digestFields(digest: Digest, machine: NamedMachine): void {
  new ValueWalk(digest).addFields(machine);
}

/** Visits values breadth first. Recursion could overflow the stack. */
class ValueWalk {
  readonly #digest: Digest;
  readonly #findPath: FindPath | undefined;
  #charactersLeft: number;
  /** The objects to visit, with their numbers. Created on first use: many commands store only primitives. */
  #objects: Map<object, number> | undefined;

  constructor(digest: Digest, findPath?: FindPath, maxCharacters = Infinity) {
    this.#digest = digest;
    this.#findPath = findPath;
    this.#charactersLeft = maxCharacters;
  }

  /** Whether further strings only count by their lengths. */
  get isExhausted(): boolean {
    return this.#charactersLeft <= 0;
  }

  addWrites(writes: readonly Write[]): void {
    for (const { key, path, value } of writes) {
      if (path) this.#digest.addWord(hashPath(path));
      this.add(key);
      this.add(value);
    }
    this.finish();
  }

  addFields(machine: NamedMachine): void {
    const fields = machine.instance as unknown as Properties;
    for (const name of Object.keys(fields).toSorted(compareText))
      if (isState(machine, name) && !isEvent(fields[name])) this.#addPart(name, fields[name]);
    this.finish();
  }

  /** The contents of an object are only added by {@link finish}. */
  add(value: unknown): void {
    const digest = this.#digest;
    if (typeof value === 'number') digest.addWord(TAG.number).addNumber(value);
    else if (typeof value === 'string') this.#addText(value);
    else if (value instanceof Uint8Array && value.length <= SMALL_BYTES)
      digest.addWord(TAG.binary).addBytes(value);
    else if (isReference(value)) this.#addReference(value);
    else
      digest
        .addWord(TAG.otherPrimitive)
        .addText(typeof value === 'bigint' ? value.toString(16) : String(value));
  }

  finish(): void {
    // The map grows during the loop.
    if (this.#objects) for (const object of this.#objects.keys()) this.#addContents(object);
  }

  #addText(text: string): void {
    const digest = this.#digest.addWord(TAG.string);
    if (this.isExhausted) return void digest.addWord(text.length);
    this.#charactersLeft -= text.length;
    digest.addText(text);
  }

  #addMemory(memory: object): void {
    const bytes = normalizeNaN(memory, getBytes(memory));
    this.#digest
      .addWord(TAG.binary)
      .addText(getMemoryClass(memory)?.name ?? '')
      .addBytes(bytes);
  }

  #addReference(object: object): void {
    const digest = this.#digest;
    const path = this.#findPath?.(object);
    if (path) digest.addWord(TAG.existing).addWord(hashPath(path));
    else if (this.#findPath && isImmutable(object))
      digest.addWord(TAG.immutable).addWord(this.#hashImmutable(object));
    else {
      this.#objects ??= new Map();
      const number = this.#objects.get(object) ?? this.#objects.size;
      this.#objects.set(object, number);
      digest.addWord(TAG.reference).addWord(number);
    }
  }

  /** Such objects have no proxies, and so no paths. Their hashes are kept, because they may be large. */
  #hashImmutable(object: object): number {
    const known = immutableHashes.get(object);
    if (known !== undefined) return known;
    const digest = new Digest();
    new ValueWalk(digest, this.#findPath).#addContents(object);
    immutableHashes.set(object, digest.value);
    return digest.value;
  }

  #addContents(object: object): void {
    const digest = this.#digest;
    const kind = getKind(object);
    if (Array.isArray(object)) this.#addElements(object);
    else if (kind === 'plain') this.#addProperties(object as Properties);
    else if (kind === 'collection') this.#addEntries(object as Collection);
    else if (kind === 'date') digest.addWord(TAG.date).addNumber((object as Date).getTime());
    else if (kind === 'binary') this.#addMemory(object);
    else if (isSecret(object)) digest.addWord(TAG.secret).addText(readSecret(object));
  }

  #addElements(array: readonly unknown[]): void {
    this.#digest.addWord(TAG.array).addWord(array.length);
    // An array may have named properties, and one with holes may be far longer than its contents.
    if (isDense(array)) for (const element of array) this.add(element);
    else this.#addProperties(array as unknown as Properties);
  }

  #addEntries(collection: Collection): void {
    this.#digest.addWord(collection instanceof Map ? TAG.map : TAG.set).addWord(collection.size);
    for (const [key, value] of collection.entries()) this.#addPart(key, value);
  }

  #addProperties(object: Properties): void {
    const keys = Object.keys(object);
    this.#digest.addWord(TAG.object).addWord(keys.length);
    for (const key of keys) this.#addPart(key, object[key]);
  }

  #addPart(key: unknown, value: unknown): void {
    this.add(key);
    this.add(value);
  }
}

const immutableHashes = new WeakMap<object, number>();

function hashPath(path: Path): number {
  if (path.hash !== undefined) return path.hash;
  if (!path.parent) {
    path.hash = new Digest().addText(String(path.key)).value;
    return path.hash;
  }
  const unhashed = [path];
  for (let step: Path | undefined = path.parent; step && step.hash === undefined; step = step.parent)
    unhashed.push(step);
  const digest = new Digest();
  for (let at = unhashed.length - 1; at >= 0; at--) {
    const step = unhashed[at]!;
    digest.value = step.parent?.hash ?? 0;
    step.hash = digest.addText(String(step.key)).value;
  }
  return path.hash!;
}
