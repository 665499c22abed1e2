import {
  ByteReader,
  concatBytes,
  DecoraftError,
  MEMORY_CLASSES,
  NO_BYTES,
  Secret,
} from '../../base/index.js';
import { INTEGRITY, IS_ARRAY, NO_PROTOTYPE, readText, TAG } from './format.js';
import { isNeverFrozen } from './object-graph.js';

const HEXADECIMAL = /^-?[0-9a-f]+$/;
/** Stands for every object that is only checked. */
const DISCARDED = {};

/**
 * Decodes a state written by `encodeState`, into its own memory. Memory use is bounded by a constant multiple
 * of the input size, even for invalid input.
 *
 * @param mutables Receives the dates, Maps, Sets and binary data, which cannot be frozen.
 * @throws DecoraftError For invalid bytes. The caller adds whose state it is.
 */
export function decodeState(bytes: Uint8Array, mutables?: object[]): unknown {
  if (isPrimitiveTag(bytes[0]!)) {
    const reader = new ByteReader(bytes);
    const value = readPrimitive(reader, reader.u8());
    reader.end();
    return value;
  }
  const flat = tryDecodeFlat(bytes);
  if (flat) return flat;
  const decoder = new StateDecoder();
  const state = decoder.end(bytes);
  if (mutables) for (const object of decoder.objects) if (isNeverFrozen(object)) mutables.push(object);
  return state;
}

/** Returns `undefined` unless the bytes are a plain object of primitives, whose keys are short and not inherited. */
function tryDecodeFlat(bytes: Uint8Array): object | undefined {
  const reader = new ByteReader(bytes);
  if (reader.u8() !== TAG.object) return undefined;
  const integrity = reader.u8();
  if (integrity > INTEGRITY.frozen) return undefined;
  const object: Record<string, unknown> = {};
  for (let left = reader.u32(); left > 0; left--) {
    const keyTag = reader.u8();
    if (keyTag < TAG.shortText) return undefined;
    const key = reader.name(keyTag - TAG.shortText);
    const tag = reader.u8();
    if (!isPrimitiveTag(tag) || key in object) return undefined;
    object[key] = readPrimitive(reader, tag);
  }
  reader.end();
  restrict(object, integrity);
  return object;
}

const NO_READER = new ByteReader(NO_BYTES);

/** The code of an object is its tag times this, plus its flags. 0 if no contents follow. */
const FLAG_VALUES = 256;

/** The container whose contents are being read. */
interface OpenContainer {
  readonly tag: number;
  readonly integrity: number;
  readonly container: object;
  readonly count: number;
  left: number;
}

/** Decodes a state while its bytes arrive, and keeps only those that it cannot read yet. */
export class StateDecoder {
  readonly #isCheckOnly: boolean;
  #reader = NO_READER;
  #pending: Uint8Array[] = [];
  #pendingBytes = 0;
  /** Doubles after each attempt without progress, so that a very long value takes linear time. */
  #wantedBytes = 0;
  #root: { readonly state: unknown } | undefined;
  /** Indexed by their numbers, as are their codes. Lacks the objects that are only checked. */
  readonly #objects: object[] = [];
  /** Outside of the heap when it is large, so that a check adds no work for the garbage collector. */
  #codes = new Uint16Array(32);
  #objectCount = 0;
  readonly #keys: string[] = [];
  /** The number of the next object whose contents may follow. */
  #next = 0;
  #open: OpenContainer | undefined;
  /** The offset and counts before the current step, to repeat it when more bytes have arrived. */
  readonly #mark = { offset: 0, objects: 0, keys: 0 };

  /** @param isCheckOnly Reads everything but keeps no objects, which needs far less memory. */
  constructor(isCheckOnly = false) {
    this.#isCheckOnly = isCheckOnly;
  }

  get objects(): readonly object[] {
    return this.#objects;
  }

  /** Reads more bytes, which must not change afterwards. Never throws: {@link end} reports invalid bytes. */
  push(bytes: Uint8Array): void {
    this.#pending.push(bytes);
    this.#pendingBytes += bytes.length;
    if (this.#pendingBytes < this.#wantedBytes) return;
    const input = this.#pending.length === 1 ? bytes : concatBytes(this.#pending);
    const mark = this.#mark;
    try {
      this.#read(input);
      mark.offset = this.#reader.offset;
    } catch {
      this.#objectCount = mark.objects;
      this.#keys.length = mark.keys;
    }
    this.#pending = [input.subarray(mark.offset)];
    this.#pendingBytes = input.length - mark.offset;
    this.#wantedBytes = 2 * this.#pendingBytes;
  }

  /**
   * Reads the last bytes, and returns the state.
   *
   * @throws DecoraftError See {@link decodeState}.
   */
  end(bytes: Uint8Array = NO_BYTES): unknown {
    this.#read(this.#pending.length === 0 ? bytes : concatBytes([...this.#pending, bytes]));
    this.#reader.end();
    return this.#root?.state;
  }

  /** Reads in steps, each of which has no lasting effect if it throws. */
  #read(bytes: Uint8Array): void {
    this.#reader = new ByteReader(bytes);
    this.#setMark();
    this.#root ??= { state: this.#value() };
    // The count grows during the traversal.
    for (; this.#next < this.#objectCount; this.#next++) {
      if (this.#codes[this.#next] === 0) continue;
      this.#setMark();
      const open = (this.#open ??= this.#begin(this.#next));
      for (; open.left > 0; open.left--) {
        this.#setMark();
        this.#item(open);
      }
      this.#setMark();
      if (!this.#isCheckOnly) finish(open);
      this.#open = undefined;
    }
  }

  #setMark(): void {
    const mark = this.#mark;
    mark.offset = this.#reader.offset;
    mark.objects = this.#objectCount;
    mark.keys = this.#keys.length;
  }

  #value(): unknown {
    const tag = this.#reader.u8();
    if (isPrimitiveTag(tag)) return readPrimitive(this.#reader, tag);
    switch (tag) {
      case TAG.reference:
        return this.#objects[checkReference(this.#reader.u32(), this.#objectCount, 'object')] ?? DISCARDED;
      case TAG.date:
        return this.#register(new Date(this.#reader.f64()));
      case TAG.secret:
        return this.#register(new Secret(readText(this.#reader, this.#reader.u8())));
      case TAG.memory:
        return this.#memory();
      default:
        return this.#container(tag);
    }
  }

  #container(tag: number): object {
    if (tag === TAG.map) return this.#register(new Map(), tag * FLAG_VALUES);
    if (tag === TAG.set) return this.#register(new Set(), tag * FLAG_VALUES);
    if (tag !== TAG.object && tag !== TAG.array && tag !== TAG.irregular)
      throw corrupted(`unknown value tag ${tag}`);
    const flags = this.#reader.u8();
    const code = tag * FLAG_VALUES + flags;
    if (tag === TAG.array) return this.#register([], code);
    if (tag === TAG.irregular && flags >= IS_ARRAY) return this.#register([], code - IS_ARRAY);
    if (tag === TAG.object && flags >= NO_PROTOTYPE)
      return this.#register(Object.create(null) as object, code - NO_PROTOTYPE);
    return this.#register({}, code);
  }

  #register<Value extends object>(value: Value, code = 0): Value {
    const number = this.#objectCount++;
    if (number === this.#codes.length) {
      const codes = new Uint16Array(2 * number);
      codes.set(this.#codes);
      this.#codes = codes;
    }
    this.#codes[number] = code;
    // An irregular object is needed to read its length and check its prototype.
    if (!this.#isCheckOnly || code >= TAG.irregular * FLAG_VALUES) this.#objects[number] = value;
    return value;
  }

  #begin(number: number): OpenContainer {
    const container = this.#objects[number] ?? DISCARDED;
    const code = this.#codes[number]!;
    const tag = Math.floor(code / FLAG_VALUES);
    if (tag === TAG.irregular) this.#beginIrregular(container);
    const count = this.#reader.u32();
    return { tag, integrity: code % FLAG_VALUES, container, count, left: count };
  }

  #item({ container, tag }: OpenContainer): void {
    if (this.#isCheckOnly) return this.#skipItem(tag);
    if (tag === TAG.array) (container as unknown[]).push(this.#value());
    else if (tag === TAG.map) (container as Map<unknown, unknown>).set(this.#value(), this.#value());
    else if (tag === TAG.set) (container as Set<unknown>).add(this.#value());
    else this.#property(container as Record<string, unknown>, tag === TAG.object);
  }

  #skipItem(tag: number): void {
    if (tag === TAG.object || tag === TAG.irregular) this.#key();
    if (tag === TAG.map) this.#value();
    this.#value();
  }

  #property(object: Record<string, unknown>, isPlain: boolean): void {
    const key = this.#key();
    const value = this.#value();
    if (isPlain && !(key in object)) {
      object[key] = value;
      return;
    }
    if (Object.hasOwn(object, key)) throw corrupted('an object has a duplicate key');
    // An assignment would reach the prototype, which has a setter for `__proto__`, or is a typed array that
    // drops numbers.
    Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true });
  }

  #key(): string {
    const tag = this.#reader.u8();
    if (tag >= TAG.shortText) return this.#addKey(this.#reader.name(tag - TAG.shortText));
    if (tag < TAG.shortKey && tag !== TAG.knownKey) return this.#addKey(readText(this.#reader, tag));
    const number = tag === TAG.knownKey ? this.#reader.u32() : tag - TAG.shortKey;
    return this.#keys[checkReference(number, this.#keys.length, 'key')]!;
  }

  #addKey(key: string): string {
    this.#keys.push(key);
    return key;
  }

  #memory(): object {
    const code = this.#reader.u8();
    const bytes = this.#reader.bytes();
    const memory = MEMORY_CLASSES[code];
    if (!memory) throw corrupted(`unknown memory class ${code}`);
    if (memory === ArrayBuffer) return this.#register(this.#isCheckOnly ? {} : bytes.slice().buffer);
    const view = memory as Exclude<typeof memory, ArrayBufferConstructor>;
    if (bytes.length % view.BYTES_PER_ELEMENT !== 0) {
      throw corrupted(`${bytes.length} bytes are not a whole number of ${view.name} elements`);
    }
    return this.#register(this.#isCheckOnly ? {} : new view(bytes.slice().buffer));
  }

  /** Reads what precedes the properties of an irregular object. */
  #beginIrregular(object: object): void {
    const prototype = this.#value();
    if (Array.isArray(object)) object.length = this.#reader.u32();
    if (prototype === undefined) return void Object.setPrototypeOf(object, Array.prototype);
    if (typeof prototype !== 'object' || !Reflect.setPrototypeOf(object, prototype))
      throw corrupted('an object has an invalid prototype');
  }
}

const isPrimitiveTag = (tag: number): boolean => tag <= TAG.units || tag >= TAG.shortText;

function readPrimitive(reader: ByteReader, tag: number): unknown {
  switch (tag) {
    case TAG.undefined:
      return undefined;
    case TAG.null:
      return null;
    case TAG.false:
      return false;
    case TAG.true:
      return true;
    case TAG.number:
      return readNumber(reader);
    case TAG.bigint:
      return readBigint(reader);
    default:
      return readText(reader, tag);
  }
}

/** V8 would keep an integer from `f64` in an object of its own, and then all values of the same property too. */
function readNumber(reader: ByteReader): number {
  const number = reader.f64();
  const integer = number | 0;
  return Object.is(number, integer) ? integer : number;
}

function readBigint(reader: ByteReader): bigint {
  const text = reader.text();
  if (!HEXADECIMAL.test(text))
    throw corrupted('a bigint contains a character that is not a hexadecimal digit');
  return text.startsWith('-') ? -BigInt(`0x${text.slice(1)}`) : BigInt(`0x${text}`);
}

/** Checks the number of one of `count` objects or keys. */
function checkReference(number: number, count: number, name: string): number {
  if (number >= count) throw corrupted(`reference to a missing ${name} ${number}`);
  return number;
}

/** Validates and freezes a complete container. */
function finish({ container, count, integrity, tag }: OpenContainer): void {
  if (tag !== TAG.map && tag !== TAG.set) return restrict(container, integrity);
  if ((container as Set<unknown>).size === count) return;
  throw corrupted(tag === TAG.map ? 'a Map has a duplicate key' : 'a Set has a duplicate element');
}

/**
 * Freezes or seals a container after all its items were added, although nested containers may still be empty.
 */
function restrict(value: object, integrity: number): void {
  switch (integrity) {
    case INTEGRITY.extensible:
      return;
    case INTEGRITY.closed:
      return void Object.preventExtensions(value);
    case INTEGRITY.sealed:
      return void Object.seal(value);
    case INTEGRITY.frozen:
      return void Object.freeze(value);
    default:
      throw corrupted(`unknown integrity level ${integrity}`);
  }
}

function corrupted(what: string): DecoraftError {
  return new DecoraftError('Corrupted', what);
}
