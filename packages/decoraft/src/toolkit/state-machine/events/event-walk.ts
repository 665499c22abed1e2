/**
 * # The walk over an event
 *
 * Most events have no subscriber, and then need no encoding. But a command must have the same outcome, digest and
 * charge on a replica whose process observes the event, and on one whose process does not. So one walk checks, hashes
 * and weighs each event.
 *
 * The encoder only receives a copy from that walk. So the user's getters run equally often on all replicas. Logs depend
 * on each decision in this file, from version 4 of the semantics on.
 */
import {
  createMemory,
  describeNonData,
  getBytes,
  getDataKind,
  getMemoryClass,
  MAX_VALUE_DEPTH,
  MAX_VALUE_ITEMS,
  normalizeNaN,
  readSecret,
  type Secret,
} from '../../base/index.js';
import type { ValueCodec } from '../api/machine.js';
import { Digest } from '../fields/digest.js';
import type { Properties } from '../fields/object-graph.js';

/** The encoder counts one part as up to four items, such as a secret with a lone surrogate. */
const MAX_PARTS = MAX_VALUE_ITEMS / 4;

/** Precedes each part in the digest, so that `1`, `'1'` and `[1]` differ. */
const TAG = {
  number: 1,
  text: 2,
  otherPrimitive: 3,
  array: 4,
  object: 5,
  map: 6,
  set: 7,
  date: 8,
  binary: 9,
  secret: 10,
};

/** Ends the walk at a part that the encoder may refuse. */
const DOUBTFUL = Symbol('decoraft.doubtful');

/** The simulator also runs in browsers, which have no `Buffer`. */
const countUtf8Bytes: (text: string) => number =
  typeof Buffer === 'function'
    ? Buffer.byteLength.bind(Buffer)
    : (text) => new TextEncoder().encode(text).length;

/**
 * The encoding of a value that is too large or too deep for the walk. The encoder has checked it instead, so subscribers
 * receive these bytes, and the value needs no second encoding.
 */
export class EncodedCopy {
  readonly bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

export class EventWalk {
  readonly digest = new Digest();
  /** The size for quotas: that of the encoding, without some of its headers. */
  bytes = 0;
  readonly #codec: ValueCodec;
  readonly #makesCopies: boolean;
  #partsLeft = 0;

  /** @param makesCopies Whether the event will be encoded. Affects nothing but the result of {@link add}. */
  constructor(codec: ValueCodec, makesCopies: boolean) {
    this.#codec = codec;
    this.#makesCopies = makesCopies;
  }

  /**
   * Adds the value or the parameters of an event. With `makesCopies`, returns a copy that has no getters and no proxies,
   * or an {@link EncodedCopy}.
   *
   * @throws DecoraftError `InvalidArgument` for each value that the encoder refuses.
   */
  add(value: unknown): unknown {
    const bytesBefore = this.bytes;
    this.#partsLeft = MAX_PARTS;
    try {
      return this.#visit(value, 0);
    } catch (thrown) {
      if (thrown !== DOUBTFUL) throw thrown;
    }
    // The encoder has the exact limits, and names the path of a fault.
    const encoded = this.#codec.encode(value);
    this.digest.addBytes(encoded);
    this.bytes = bytesBefore + encoded.length;
    return this.#makesCopies ? new EncodedCopy(encoded) : undefined;
  }

  #visit(value: unknown, depth: number): unknown {
    if (--this.#partsLeft < 0) throw DOUBTFUL;
    this.bytes += 1;
    if (typeof value === 'string') this.#addText(value);
    else if (typeof value === 'number') this.#addNumber(value);
    else if (typeof value === 'object' && value !== null) return this.#visitObject(value, depth);
    else this.#addOtherPrimitive(value);
    return value;
  }

  #addText(text: string): void {
    this.digest.addWord(TAG.text).addText(text);
    // Runtimes count a lone surrogate differently.
    this.bytes += countUtf8Bytes(text.toWellFormed());
  }

  #addNumber(number: number): void {
    this.digest.addWord(TAG.number).addNumber(number);
    const size = Math.abs(number);
    if (!Number.isInteger(number) || size >= 2 ** 32) this.bytes += 8;
    else if (size >= 2 ** 16) this.bytes += 4;
    else if (size >= 2 ** 7) this.bytes += 1;
  }

  #addOtherPrimitive(value: unknown): void {
    if (describeNonData(value) !== undefined) throw DOUBTFUL;
    const text = typeof value === 'bigint' ? value.toString(16) : String(value);
    this.digest.addWord(TAG.otherPrimitive).addText(text);
    if (typeof value === 'bigint') this.bytes += text.length >> 1;
  }

  #visitObject(object: object, depth: number): unknown {
    const kind = getDataKind(object);
    if (kind === undefined || depth === MAX_VALUE_DEPTH) throw DOUBTFUL;
    switch (kind) {
      case 'object':
        return this.#visitProperties(object as Properties, depth + 1);
      case 'array':
        return this.#visitElements(object as unknown[], depth + 1);
      case 'map':
        return this.#visitEntries(object as Map<unknown, unknown>, depth + 1);
      case 'set':
        this.digest.addWord(TAG.set);
        return new Set(this.#visitElements([...(object as Set<unknown>)], depth + 1));
      case 'date':
        return this.#visitDate(new Date((object as Date).getTime()));
      case 'binary':
        return this.#visitMemory(object);
      case 'secret':
        this.digest.addWord(TAG.secret);
        this.#addText(readSecret(object as Secret));
        return object;
    }
  }

  #visitProperties(object: Properties, depth: number): unknown {
    if (Object.getOwnPropertySymbols(object).length > 0) throw DOUBTFUL;
    const names = Object.keys(object);
    const entries: [string, unknown][] | undefined = this.#makesCopies ? [] : undefined;
    this.digest.addWord(TAG.object).addWord(names.length);
    for (const name of names) {
      this.#visit(name, depth);
      const copy = this.#visit(object[name], depth);
      entries?.push([name, copy]);
    }
    return entries && Object.fromEntries(entries);
  }

  #visitElements(array: readonly unknown[], depth: number): unknown[] | undefined {
    const { length } = array;
    const elements: unknown[] | undefined = this.#makesCopies ? [] : undefined;
    this.digest.addWord(TAG.array).addWord(length);
    for (let at = 0; at < length; at++) {
      const copy = this.#visit(array[at], depth);
      elements?.push(copy);
    }
    return elements;
  }

  #visitEntries(map: ReadonlyMap<unknown, unknown>, depth: number): unknown {
    const entries = this.#makesCopies ? new Map<unknown, unknown>() : undefined;
    this.digest.addWord(TAG.map).addWord(map.size);
    for (const [key, value] of map) {
      const keyCopy = this.#visit(key, depth);
      const valueCopy = this.#visit(value, depth);
      entries?.set(keyCopy, valueCopy);
    }
    return entries;
  }

  #visitDate(copy: Date): Date {
    this.digest.addWord(TAG.date).addNumber(copy.getTime());
    this.bytes += 5;
    return copy;
  }

  #visitMemory(memory: object): unknown {
    const type = getMemoryClass(memory)!;
    const bytes = normalizeNaN(memory, getBytes(memory));
    this.digest.addWord(TAG.binary).addText(type.name).addBytes(bytes);
    this.bytes += bytes.length;
    return this.#makesCopies ? createMemory(type, bytes) : undefined;
  }
}
