import {
  ByteWriter,
  DecoraftError,
  describeNonData,
  getDataKind,
  getMemoryClass,
  hasDataPrototype,
  isFlat,
  isSimple,
  MEMORY_CLASSES,
  NO_BYTES,
  normalizeNaN,
  readSecret,
  type Secret,
  type Simple,
  unreachable,
} from '../../base/index.js';
import { BeforeImages, type CollectionImage, isDense } from './before-images.js';
import {
  type Container,
  INTEGRITY,
  IS_ARRAY,
  NO_PROTOTYPE,
  pathTo,
  type PathSegment,
  SHORT_KEYS,
  TAG,
  writeText,
} from './format.js';
import { createRefusal, describeIrregularity } from './intake.js';
import { createFault, findLoss, findOpaqueValue, haveOverlap, OVERLAP } from './losses.js';
import { weighHoles } from './memory.js';
import { type Collection, countHoles, isLockedByUser, type Properties } from './object-graph.js';
import { findHandler } from './proxies/handler.js';

/** Growing a Map to this size blocks the event loop for about 50 ms. Smaller Maps would need more lookups. */
const MAX_NUMBERS_PER_MAP = 1 << 19;

/** Numbers objects from 0, in the order in which they are added. Most values have only one, which needs no Map. */
class ObjectNumbers {
  #first: object | undefined;
  #others: Map<object, number>[] | undefined;
  #count = 0;

  get(value: object): number | undefined {
    let number = value === this.#first ? 0 : undefined;
    for (let at = (this.#others?.length ?? 0) - 1; number === undefined && at >= 0; at--)
      number = this.#others![at]!.get(value);
    return number;
  }

  add(value: object): void {
    const number = this.#count++;
    if (number === 0) this.#first = value;
    else {
      this.#others ??= [];
      if (number % MAX_NUMBERS_PER_MAP === 1) this.#others.push(new Map());
      this.#others.at(-1)!.set(value, number);
    }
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
 * msgpackr cannot replace this encoder. It recurses, cannot pause, and does not store holes or frozen objects.
 *
 * @param where The name of the state in error messages.
 * @throws DecoraftError `InvalidArgument` with the path to a function, a symbol or an instance of a class.
 */
export function encodeState(state: unknown, where: string): Uint8Array {
  if (isFlat(state)) return encodeFlat(state, getIntegrity(state));
  return new StateEncoder(state, where).next(Infinity) ?? NO_BYTES;
}

export interface EncodedValue {
  readonly value: Uint8Array;
  /** The length of the encoding, plus the memory that the holes of its arrays take whenever it is decoded. */
  readonly valueWeight: number;
  /** See `StateEncoder.objects`. */
  readonly objects: readonly object[] | undefined;
}

/**
 * Checks and encodes a value straight from the user's code. Its objects and arrays decode as frozen.
 *
 * @param rules See `Intake`.
 * @throws DecoraftError `InvalidArgument` for each value that `Intake` would refuse for a field.
 */
export function encodeRowValue(given: unknown, where: string, rules: number): EncodedValue {
  if (isSimple(given)) {
    const value = writeSimple(new ByteWriter(16), given).finish();
    return { objects: undefined, value, valueWeight: value.length };
  }
  if (isFlat(given)) {
    const value = encodeFlat(given, INTEGRITY.frozen);
    return { objects: rules >= 2 ? [given] : undefined, value, valueWeight: value.length };
  }
  const encoder = new StateEncoder(given, where, rules);
  const value = encoder.next(Infinity) ?? NO_BYTES;
  const { objects } = encoder;
  if (objects && haveOverlap(objects)) throw createRefusal(where, OVERLAP);
  return { objects, value, valueWeight: value.length + weighHoles(encoder.holeCount) };
}

/** Writes the same bytes as {@link StateEncoder}, without its bookkeeping for a graph of objects. */
function encodeFlat(flat: Readonly<Record<string, Simple>>, integrity: number): Uint8Array {
  const keys = Object.keys(flat);
  const writer = new ByteWriter(128).u8(TAG.object).u8(integrity).u32(keys.length);
  for (const key of keys) {
    writeText(writer, key);
    writeSimple(writer, flat[key]);
  }
  return writer.finish();
}

function writeSimple(writer: ByteWriter, value: Simple): ByteWriter {
  // NaN has many representations, and platforms differ in which they produce.
  if (typeof value === 'number') writer.u8(TAG.number).f64(Number.isNaN(value) ? Number.NaN : value);
  else if (typeof value === 'string') writeText(writer, value);
  else if (typeof value === 'boolean') writer.u8(value ? TAG.true : TAG.false);
  else writer.u8(value === null ? TAG.null : TAG.undefined);
  return writer;
}

/** A container whose contents are being written, with the progress. The contents may come from its image. */
type OpenContainer = { readonly container: Container; at: number } & (
  | { readonly kind: 'array'; array: readonly unknown[]; readonly length: number }
  | { readonly kind: 'collection'; keys: Iterator<unknown>; values: Iterator<unknown> | undefined }
  | { readonly kind: 'object'; object: object; readonly keys: readonly string[] }
);

/**
 * Incremental form of {@link encodeState}. Between the first piece and the last, an object of the state may
 * only change after {@link preserve}. Neither that nor the size of the pieces affects the bytes.
 */
export class StateEncoder {
  /** The holes in the arrays that were written so far. Only counted for a row. */
  holeCount = 0;
  /** The objects that were written so far, without proxies. Only collected for an exact row, if it has any. */
  objects: object[] | undefined;
  readonly #root: unknown;
  readonly #where: string;
  /** A state has passed `Intake`, and must be stored as it is. A row has not, and can still be refused. */
  readonly #isRow: boolean;
  readonly #rules: number;
  #writer = new ByteWriter(128);
  /** The size at which the current piece is full. */
  #limit = 0;
  #open: OpenContainer | undefined;
  /** The container that was opened last; `undefined` before the first and after the last. */
  #latest: Container | undefined;
  #progress: 'pending' | 'writing' | 'done' = 'pending';
  /** Objects numbered in traversal order. */
  readonly #numbers = new ObjectNumbers();
  readonly #images = new BeforeImages();
  /** The numbers of the keys. Keys only repeat from the second object on, which creates this from {@link #firstKeys}. */
  #keys: Map<string, number> | undefined;
  #firstKeys: readonly string[] | undefined;
  /** Containers whose contents must be written, in order of their numbers. */
  readonly #containers = new ContainerQueue();
  /** Containers with the tag `irregular`. */
  #irregular: Set<Container> | undefined;

  /** @param rulesOfRow Set for a row: the rules of the code that has computed it. */
  constructor(root: unknown, where: string, rulesOfRow?: number) {
    this.#isRow = rulesOfRow !== undefined;
    this.#rules = rulesOfRow ?? 1;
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
    if (isSimple(value)) writeSimple(this.#writer, value);
    else if (typeof value === 'object') this.#object(value, owner, segment);
    else if (typeof value === 'bigint') {
      this.#checkRow(describeNonData(value), segment);
      this.#writer.u8(TAG.bigint).text(value.toString(16));
    } else this.#rejectValue(value, owner, segment);
  }

  #object(value: object, owner: Container | undefined, segment: PathSegment): void {
    const number = this.#numbers.get(value);
    if (number !== undefined) return void this.#writer.u8(TAG.reference).u32(number);
    this.#numbers.add(value);
    // The object behind a proxy has passed `Intake`, and its field keeps its changes.
    if (this.#rules >= 2 && !findHandler(value)) this.#admit(value, segment);
    switch (getDataKind(value)) {
      case 'object':
      case 'array':
        return this.#plain(value, this.#images.getObject(value));
      case 'map':
        return this.#container(TAG.map, value);
      case 'set':
        return this.#container(TAG.set, value);
      case 'date':
        return void this.#writer.u8(TAG.date).f64(this.#images.getObject(value as Date).getTime());
      case 'secret':
        return writeText(this.#writer.u8(TAG.secret), readSecret(value as Secret));
      case 'binary':
        return this.#memory(value, owner, segment);
      default:
        return this.#rejectValue(value, owner, segment);
    }
  }

  #admit(object: object, segment: PathSegment): void {
    const opaque = this.#rules >= 3 ? findOpaqueValue(object, segment || undefined) : undefined;
    const loss = opaque ?? findLoss(object, 'row');
    if (loss) throw createRefusal(this.#where, loss);
    if (this.objects) this.objects.push(object);
    else this.objects = [object];
  }

  #plain(value: Container, image: object): void {
    const integrity = this.#isRow ? INTEGRITY.frozen : getIntegrity(image);
    const isArray = Array.isArray(image);
    if (hasDataPrototype(image) || (isArray && !isDense(image))) {
      this.#irregular ??= new Set();
      this.#irregular.add(value);
      this.#container(TAG.irregular, value, integrity + (isArray ? IS_ARRAY : 0));
    } else if (isArray) this.#container(TAG.array, value, integrity);
    else this.#container(TAG.object, value, integrity + (Object.getPrototypeOf(image) ? 0 : NO_PROTOTYPE));
  }

  #container(tag: number, value: Container, integrity?: number): void {
    this.#writer.u8(tag);
    if (integrity !== undefined) this.#writer.u8(integrity);
    this.#containers.add(value);
  }

  #begin(container: Container): OpenContainer {
    const isIrregular = this.#irregular?.has(container);
    if (!isIrregular && (container instanceof Map || container instanceof Set))
      return this.#beginCollection(this.#isRow ? copyCollection(container) : container);
    const image = this.#images.getObject(container);
    if (this.#isRow) this.#checkRow(describeIrregularity(image));
    if (isIrregular) return this.#beginIrregular(container, image);
    if (!Array.isArray(image)) return this.#beginObject(container, image);
    // A getter in a row could change the length.
    const { length } = image;
    this.#writer.u32(length);
    return { kind: 'array', container, at: 0, array: image, length };
  }

  #beginIrregular(container: Container, image: object): OpenContainer {
    this.#value(hasDataPrototype(image) ? Object.getPrototypeOf(image) : undefined, container, '__proto__');
    if (Array.isArray(image)) this.#writer.u32(image.length);
    if (this.#isRow) this.holeCount += countHoles(image);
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
    for (; open.at < open.length; open.at++) {
      if (this.#isFull) return false;
      this.#value(array[open.at], container, open.at);
    }
    return true;
  }

  #beginCollection(container: Collection): OpenContainer {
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
    const keys = Object.keys(object);
    this.#keys ??= this.#firstKeys && new Map(this.#firstKeys.map((key, number) => [key, number]));
    this.#firstKeys ??= keys;
    this.#writer.u32(keys.length);
    return { kind: 'object', container, at: 0, object, keys };
  }

  #properties(open: OpenContainer & { readonly kind: 'object' }): boolean {
    const { container, keys, object } = open;
    for (; open.at < keys.length; open.at++) {
      if (this.#isFull) return false;
      const key = keys[open.at] ?? '';
      this.#key(key);
      this.#value((object as Properties)[key], container, key);
    }
    return true;
  }

  /** Writes a repeated key as a number. */
  #key(key: string): void {
    const number = this.#keys?.get(key);
    if (number === undefined) {
      this.#keys?.set(key, this.#keys.size);
      writeText(this.#writer, key);
    } else if (number < SHORT_KEYS) this.#writer.u8(TAG.shortKey + number);
    else this.#writer.u8(TAG.knownKey).u32(number);
  }

  #memory(value: object, owner: Container | undefined, segment: PathSegment): void {
    const code = MEMORY_CLASSES.indexOf(getMemoryClass(value)!);
    const bytes = this.#images.getBytes(value);
    if (bytes.length > MAX_BYTES)
      this.#reject(owner, segment, 'holds 4 GiB of memory or more, which is above the limit');
    this.#writer.u8(TAG.memory).u8(code).bytes(normalizeNaN(value, bytes));
  }

  /** Refuses a row with the same error as the value of a field. */
  #checkRow(fault: string | undefined, segment?: PathSegment): void {
    if (this.#isRow && fault !== undefined)
      throw createRefusal(this.#where, createFault(fault, segment || undefined));
  }

  #rejectValue(value: unknown, owner: Container | undefined, segment: PathSegment): never {
    const fault = describeNonData(value);
    this.#checkRow(fault, segment);
    return this.#reject(owner, segment, `holds ${fault}, which cannot be stored: use plain data`);
  }

  #reject(owner: Container | undefined, segment: PathSegment, what: string): never {
    const path = pathTo(this.#root, owner, segment);
    throw new DecoraftError('InvalidArgument', `${this.#where}${path} ${what}`);
  }
}

/** The copy lacks the own properties of the user's collection, which could hide its `size` or its methods. */
function copyCollection(collection: Collection): Collection {
  return collection instanceof Map ? new Map(collection) : new Set(collection);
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

function getIntegrity(value: object): number {
  if (!isLockedByUser(value)) return INTEGRITY.extensible;
  if (Object.isFrozen(value)) return INTEGRITY.frozen;
  return Object.isSealed(value) ? INTEGRITY.sealed : INTEGRITY.closed;
}
