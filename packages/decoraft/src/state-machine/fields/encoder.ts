import {
  ByteWriter,
  DecoraftError,
  getMemoryClass,
  hasDataPrototype,
  isSecret,
  MEMORY_CLASSES,
  NO_BYTES,
  readSecret,
  unreachable,
  normalizeNaN,
} from '../../base/index.js';
import { BeforeImages, type CollectionImage, isDense, type MemoryImage } from './before-images.js';
import {
  type Container,
  INTEGRITY,
  IS_ARRAY,
  NO_PROTOTYPE,
  pathTo,
  type PathSegment,
  TAG,
  writeText,
} from './format.js';
import { type Collection, isLockedByUser } from './object-graph.js';

/** The place of a typed array or buffer in a state. */
interface BufferPlace {
  readonly owner: Container | undefined;
  readonly segment: PathSegment;
}

/** The range of bytes that one view shows. */
interface Range {
  readonly start: number;
  readonly end: number;
  readonly place: BufferPlace;
}

/** Tracks which bytes of which buffers the views in a state show. */
class SharedBufferViews {
  readonly #ranges = new Map<ArrayBufferLike, Range[]>();

  note({ buffer, byteOffset: start, bytes }: MemoryImage, place: BufferPlace): void {
    const range = { start, end: start + bytes.length, place };
    const ranges = this.#ranges.get(buffer);
    if (ranges) ranges.push(range);
    else this.#ranges.set(buffer, [range]);
  }

  /** Returns a view that overlaps with another one, if any. */
  findOverlap(): BufferPlace | undefined {
    for (const ranges of this.#ranges.values()) {
      if (ranges.length === 1) continue;
      const sorted = ranges.toSorted((left, right) => left.start - right.start || left.end - right.end);
      let end = 0;
      for (const range of sorted) {
        if (range.start < end && range.end > range.start) return range.place;
        end = Math.max(end, range.end);
      }
    }
    return undefined;
  }
}

/** Growing a Map to this size blocks the event loop for about 50 ms. Smaller Maps would need more lookups. */
const MAX_NUMBERS_PER_MAP = 1 << 19;

/** Numbers objects from 0, in the order in which they are added. */
class ObjectNumbers {
  readonly #full: Map<object, number>[] = [];
  #last = new Map<object, number>();

  get(value: object): number | undefined {
    let number = this.#last.get(value);
    for (let at = 0; number === undefined && at < this.#full.length; at++)
      number = this.#full[at]!.get(value);
    return number;
  }

  add(value: object): void {
    this.#last.set(value, this.#full.length * MAX_NUMBERS_PER_MAP + this.#last.size);
    if (this.#last.size < MAX_NUMBERS_PER_MAP) return;
    this.#full.push(this.#last);
    this.#last = new Map();
  }
}

const CONTAINERS_PER_BLOCK = 4_096;

/** A queue in blocks: one growing array would be copied at once, and would keep all that were taken. */
class ContainerQueue {
  readonly #blocks: Container[][] = [[]];
  /** The position in the first block. */
  #at = 0;

  add(container: Container): void {
    if (this.#blocks.at(-1)!.push(container) === CONTAINERS_PER_BLOCK) this.#blocks.push([]);
  }

  take(): Container | undefined {
    const container = this.#blocks[0]![this.#at];
    if (container && ++this.#at === CONTAINERS_PER_BLOCK) {
      this.#blocks.shift();
      this.#at = 0;
    }
    return container;
  }
}

/** Lengths are encoded in 4 bytes. */
const MAX_BYTES = 0xffff_ffff;

/**
 * Encodes a machine's state. Supports primitives (including -0 and NaN), plain objects with or without a
 * prototype, frozen or not, arrays, Map, Set, Date, ArrayBuffer and typed arrays, with shared references and
 * cycles. The order of keys, entries and elements is part of the state; non-enumerable properties are not.
 *
 * Equal states give equal bytes, whatever their history: objects are numbered in traversal order, and only
 * the visible bytes of a typed array are written, wherever they are in its buffer.
 *
 * @param where The name of the state in error messages.
 * @throws DecoraftError `InvalidArgument` with the path to a value that is not data: functions, symbols,
 *   class instances, accessors, two views of the same memory.
 */
export function encodeState(state: unknown, where: string): Uint8Array {
  return new StateEncoder(state, where).next(Infinity) ?? NO_BYTES;
}

/** A container whose contents are being written, with the progress. The contents may come from its image. */
type OpenContainer = { readonly container: Container; at: number } & (
  | { readonly kind: 'array'; array: readonly unknown[] }
  | { readonly kind: 'collection'; keys: Iterator<unknown>; values: Iterator<unknown> | undefined }
  | { readonly kind: 'object'; object: object; readonly keys: readonly string[]; readonly integrity: number }
);

/**
 * Incremental form of {@link encodeState}. Between the first piece and the last, an object of the state may
 * only change after {@link preserve}. Neither that nor the size of the pieces affects the bytes.
 */
export class StateEncoder {
  readonly #root: unknown;
  readonly #where: string;
  #writer = new ByteWriter(256);
  /** The size at which the current piece is full. */
  #limit = 0;
  #open: OpenContainer | undefined;
  /** The container that was opened last; `undefined` before the first and after the last. */
  #latest: Container | undefined;
  #progress: 'pending' | 'writing' | 'done' = 'pending';
  /** Objects numbered in traversal order. */
  readonly #numbers = new ObjectNumbers();
  readonly #images = new BeforeImages();
  readonly #keys = new Map<string, number>();
  /** Containers whose contents must be written, in order of their numbers. */
  readonly #containers = new ContainerQueue();
  /** Containers with the tag `irregular`. */
  #irregular: Set<Container> | undefined;
  #memories: SharedBufferViews | undefined;

  constructor(root: unknown, where: string) {
    this.#root = root;
    this.#where = where;
  }

  /**
   * Returns the next piece, of at least `limit` bytes except for the last one; `undefined` after that. Single
   * values are never split.
   *
   * @throws DecoraftError See {@link encodeState}; no more pieces follow.
   */
  next(limit: number): Uint8Array | undefined {
    if (this.#progress === 'done') return undefined;
    this.#limit = limit;
    // Most states are far smaller than a piece, so the first piece starts small.
    if (this.#progress === 'writing') this.#writer = new ByteWriter(limit === Infinity ? 256 : limit + 1_024);
    if (this.#progress === 'pending') this.#value(this.#root, undefined, '');
    this.#progress = this.#writeContents() ? 'done' : 'writing';
    if (this.#progress === 'done') this.#rejectSharedMemory();
    return this.#writer.finish();
  }

  /** Saves the current contents of an object that is about to change, unless they are written or saved. */
  preserve(value: object): void {
    if (this.#isWritten(value)) return;
    // The rest also runs if the image exists: a time limit may have ended an earlier command right after this line.
    if (!this.#images.has(value)) this.#images.save(value);
    const open = this.#open;
    if (open?.container !== value) return;
    if (open.kind === 'array') open.array = this.#images.getObject(open.array);
    else if (open.kind === 'object') open.object = this.#images.getObject(value);
    else Object.assign(open, iterateImage(this.#images.getCollection(value as Collection)!, open.at));
  }

  /** Containers are written in the order of their numbers. */
  #isWritten(value: object): boolean {
    const latest = this.#latest;
    if (!latest || value === latest) return latest !== undefined && this.#open === undefined;
    return (this.#numbers.get(value) ?? Infinity) < this.#numbers.get(latest)!;
  }

  /** Returns true if everything is written, false if the piece is full. */
  #writeContents(): boolean {
    while (!this.#isFull) {
      if (this.#open) {
        if (this.#continue(this.#open)) this.#open = undefined;
        continue;
      }
      // The queue grows during the traversal.
      this.#latest = this.#containers.take();
      if (!this.#latest) return true;
      this.#open = this.#begin(this.#latest);
    }
    return false;
  }

  get #isFull(): boolean {
    return this.#writer.length >= this.#limit;
  }

  #value(value: unknown, owner: Container | undefined, segment: PathSegment): void {
    const writer = this.#writer;
    switch (typeof value) {
      case 'undefined':
        return void writer.u8(TAG.undefined);
      case 'boolean':
        return void writer.u8(value ? TAG.true : TAG.false);
      case 'number':
        // NaN has many representations, and platforms differ in which they produce.
        return void writer.u8(TAG.number).f64(Number.isNaN(value) ? Number.NaN : value);
      case 'bigint':
        return void writer.u8(TAG.bigint).text(value.toString(16));
      case 'string':
        return writeText(writer, value);
      case 'object':
        return value === null ? void writer.u8(TAG.null) : this.#object(value, owner, segment);
      default:
        return this.#reject(owner, segment, `holds a ${typeof value}, which cannot be stored`);
    }
  }

  #object(value: object, owner: Container | undefined, segment: PathSegment): void {
    const number = this.#numbers.get(value);
    if (number !== undefined) return void this.#writer.u8(TAG.reference).u32(number);
    this.#numbers.add(value);
    switch (Object.getPrototypeOf(value)) {
      case Map.prototype:
        return this.#container(TAG.map, value);
      case Set.prototype:
        return this.#container(TAG.set, value);
      case Date.prototype:
        this.#rejectProperties(value, owner, segment);
        return void this.#writer.u8(TAG.date).f64(this.#images.getObject(value as Date).getTime());
      case Object.prototype:
      case Array.prototype:
      case null:
        return this.#plain(value, this.#images.getObject(value));
      default:
        if (isSecret(value)) return writeText(this.#writer.u8(TAG.secret), readSecret(value));
        if (!hasDataPrototype(value)) return this.#memory(value, owner, segment);
        return this.#irregularContainer(value, this.#images.getObject(value));
    }
  }

  #plain(value: Container, image: object): void {
    const prototype: unknown = Object.getPrototypeOf(image);
    const integrity = getStoredIntegrity(image);
    if (prototype === Object.prototype) this.#container(TAG.object, value, integrity);
    else if (prototype === Array.prototype && isDense(image)) this.#container(TAG.array, value, integrity);
    else if (prototype === null && !Array.isArray(image))
      this.#container(TAG.object, value, integrity + NO_PROTOTYPE);
    else this.#irregularContainer(value, image);
  }

  #container(tag: number, value: Container, integrity?: number): void {
    this.#writer.u8(tag);
    if (integrity !== undefined) this.#writer.u8(integrity);
    this.#containers.add(value);
  }

  #irregularContainer(value: Container, image: object): void {
    this.#irregular ??= new Set();
    this.#irregular.add(value);
    this.#container(TAG.irregular, value, getStoredIntegrity(image) + (Array.isArray(image) ? IS_ARRAY : 0));
  }

  #begin(container: Container): OpenContainer {
    const isIrregular = this.#irregular?.has(container);
    if (!isIrregular && (container instanceof Map || container instanceof Set))
      return this.#beginCollection(container);
    const image = this.#images.getObject(container);
    if (isIrregular) return this.#beginIrregular(container, image);
    if (!Array.isArray(image)) return this.#beginObject(container, image);
    this.#writer.u32(image.length);
    return { kind: 'array', container, at: 0, array: image };
  }

  #beginIrregular(container: Container, image: object): OpenContainer {
    const prototype: unknown = Object.getPrototypeOf(image);
    this.#value(prototype === Array.prototype ? undefined : prototype, container, '__proto__');
    if (Array.isArray(image)) this.#writer.u32(image.length);
    return this.#beginObject(container, image);
  }

  /** Returns true if all contents are written, false if the piece is full. */
  #continue(open: OpenContainer): boolean {
    switch (open.kind) {
      case 'array':
        return this.#elements(open);
      case 'collection':
        return this.#entries(open);
      case 'object':
        return this.#properties(open);
      default:
        return unreachable(open);
    }
  }

  #elements(open: OpenContainer & { readonly kind: 'array' }): boolean {
    const { array, container } = open;
    for (; open.at < array.length; open.at++) {
      if (this.#isFull) return false;
      this.#value(array[open.at], container, open.at);
    }
    return true;
  }

  #beginCollection(container: Collection): OpenContainer {
    this.#rejectProperties(container, container, 0);
    const image = this.#images.getCollection(container);
    this.#writer.u32(image ? image.keys.length : container.size);
    if (image) return { kind: 'collection', container, at: 0, ...iterateImage(image, 0) };
    const values = container instanceof Map ? container.values() : undefined;
    return { kind: 'collection', container, at: 0, keys: container.keys(), values };
  }

  #entries(open: OpenContainer & { readonly kind: 'collection' }): boolean {
    const { container, keys, values } = open;
    for (; !this.#isFull; open.at++) {
      const key = keys.next();
      if (key.done === true) return true;
      this.#value(key.value, container, values ? 2 * open.at : open.at);
      if (values) this.#value(values.next().value, container, 2 * open.at + 1);
    }
    return false;
  }

  #beginObject(container: Container, object: object): OpenContainer {
    const [symbol] = Object.getOwnPropertySymbols(object);
    if (symbol)
      this.#reject(
        container,
        String(symbol),
        'has a symbol as its name, which cannot be stored: use a string',
      );
    const keys = Object.keys(object);
    this.#writer.u32(keys.length);
    return { kind: 'object', container, at: 0, object, keys, integrity: getIntegrityLevel(object) };
  }

  #properties(open: OpenContainer & { readonly kind: 'object' }): boolean {
    const { container, integrity, keys, object } = open;
    for (; open.at < keys.length; open.at++) {
      if (this.#isFull) return false;
      const key = keys[open.at] ?? '';
      const property = Object.getOwnPropertyDescriptor(object, key);
      if (!property || !isOrdinary(property, integrity)) {
        this.#reject(
          container,
          key,
          'is an accessor or read-only, which cannot be restored: use an ordinary property',
        );
      }
      this.#key(key);
      this.#value(property.value, container, key);
    }
    return true;
  }

  /** Writes a repeated key as a number. */
  #key(key: string): void {
    const number = this.#keys.get(key);
    if (number !== undefined) return void this.#writer.u8(TAG.knownKey).u32(number);
    this.#keys.set(key, this.#keys.size);
    writeText(this.#writer, key);
  }

  #memory(value: object, owner: Container | undefined, segment: PathSegment): void {
    const code = MEMORY_CLASSES.indexOf(getMemoryClass(value)!);
    if (code === -1) {
      this.#reject(
        owner,
        segment,
        `holds an instance of ${getClassName(value)}, which cannot be stored: use plain data`,
      );
    }
    const memory = this.#images.getMemory(value);
    const { buffer, bytes } = memory;
    if (!(buffer instanceof ArrayBuffer) || ('resizable' in buffer && buffer.resizable === true)) {
      this.#reject(owner, segment, 'holds shared or resizable memory, which cannot be stored');
    }
    if (bytes.length > MAX_BYTES)
      this.#reject(owner, segment, 'holds 4 GiB of memory or more, which is above the limit');
    this.#memories ??= new SharedBufferViews();
    this.#memories.note(memory, { owner, segment });
    this.#writer.u8(TAG.memory).u8(code).bytes(normalizeNaN(value, bytes));
  }

  /**
   * Rejects overlapping views: each view is restored with its own memory, so they would no longer share it.
   */
  #rejectSharedMemory(): void {
    const overlap = this.#memories?.findOverlap();
    if (overlap)
      this.#reject(overlap.owner, overlap.segment, 'shares memory with another part of the state: copy it');
  }

  #rejectProperties(value: object, owner: Container | undefined, segment: PathSegment): void {
    const [key] = Object.keys(value);
    if (key === undefined) return;
    this.#reject(
      owner,
      segment,
      `belongs to a ${getClassName(value)} with an extra property ${key}, which cannot be stored`,
    );
  }

  #reject(owner: Container | undefined, segment: PathSegment, what: string): never {
    const path = pathTo(this.#root, owner, segment);
    throw new DecoraftError('InvalidArgument', `${this.#where}${path} ${what}`);
  }
}

/** Iterates over an image from a position on. */
function iterateImage(
  { keys, values }: CollectionImage,
  from: number,
): Pick<OpenContainer & { readonly kind: 'collection' }, 'keys' | 'values'> {
  return { keys: iterateFrom(keys, from), values: values && iterateFrom(values, from) };
}

function* iterateFrom(items: readonly unknown[], from: number): Generator {
  for (let at = from; at < items.length; at++) yield items[at];
}

function getStoredIntegrity(value: object): number {
  return isLockedByUser(value) ? getIntegrityLevel(value) : INTEGRITY.extensible;
}

function getIntegrityLevel(value: object): number {
  if (Object.isExtensible(value)) return INTEGRITY.extensible;
  if (Object.isFrozen(value)) return INTEGRITY.frozen;
  return Object.isSealed(value) ? INTEGRITY.sealed : INTEGRITY.closed;
}

/** Whether a property holds a value and is not more restricted than its object. */
function isOrdinary(property: PropertyDescriptor, integrity: number): boolean {
  const { configurable, writable } = property;
  return (
    (writable === true || (writable === false && integrity === INTEGRITY.frozen)) &&
    (configurable === true || integrity >= INTEGRITY.sealed)
  );
}

function getClassName(value: object): string {
  const { constructor } = value as { readonly constructor?: unknown };
  return typeof constructor === 'function' && constructor.name !== '' ? constructor.name : 'an unnamed class';
}
