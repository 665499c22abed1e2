/** The time, the random numbers and the other entities that each kind of call can use. */
import { chacha20orig } from '@noble/ciphers/chacha.js';
import { ByteWriter } from '../../base/index.js';
import type { UsedPackages } from './used-packages.js';

export interface Sources {
  /** Returns milliseconds since 1970. */
  now(): number;
  /** Returns the next value of `Math.random`. */
  random(): number;
  /** Fills an array with bytes that no client can predict. Missing if the call has no secret seed. */
  fillSecret?(bytes: Uint8Array): void;
  /** Serves `ref`. Missing for code that replicas run at different moments, such as a constructor. */
  readonly entities?: EntityCaller | undefined;
  readonly lender?: SlotLender | undefined;
  /** Receives the time of each new date. */
  noteDate?(timeMs: number): void;
}

/** The place for the top-level values of one call, or of all calls of a run. */
export interface ScopeSlot {
  /** Set at the first use of such a value. */
  scope?: object;
  /** Whether the call runs input schemas, which share their libraries. */
  readonly isInput?: boolean;
  /** Set in a first run. Receives the packages that the call uses. */
  readonly packages?: UsedPackages;
  /** Set in a second run: the slot of the same call in the first. */
  readonly first?: ScopeSlot;
}

/** Supplies the slots of a call and its nested calls. See `second-run.ts`. */
export interface SlotLender {
  lendSlot(realm: { readonly rules: number }): ScopeSlot;
}

/** An operation that `ref` names. */
export interface RefTarget {
  /** The registered name of the receiver. */
  readonly machine: string;
  /** The first name of the operation. */
  readonly method: string;
  /** Whether the `access` of the receiver must admit the principal. */
  readonly isGuarded: boolean;
}

/** See `ref`. The arguments come from the user's code, and are not checked yet. */
export interface EntityCaller {
  /** The calls of the running method so far. Deeper calls do not count, because a live query may skip them. */
  readonly callCount: number;
  call(target: RefTarget, key: unknown, args: readonly unknown[]): unknown;
  exists(machine: string, key: unknown): boolean;
  list(target: RefTarget, range: unknown): unknown;
  count(target: RefTarget, prefix: unknown): number;
}

/** The limit of `crypto.getRandomValues`. */
const MAX_RANDOM_BYTES = 65_536;
const KEY_BYTES = 32;
const BLOCK_BYTES = 64;
/** The block of a seed's key stream that has the two keys. `context.random()` starts at block 0. */
const KEYS_BLOCK = 2 ** 31;

/** For code whose output enters the log, and which no replica repeats: input schemas. */
export const PROCESS_SOURCES: Required<Pick<Sources, 'fillSecret' | 'now' | 'random'>> = {
  now: () => Date.now(),
  random: () => Math.random(),
  fillSecret(bytes) {
    for (let start = 0; start < bytes.length; start += MAX_RANDOM_BYTES)
      crypto.getRandomValues(bytes.subarray(start, start + MAX_RANDOM_BYTES) as Uint8Array<ArrayBuffer>);
  },
};

/** For the getters of errors and stored objects, which run after a command. Replicas differ in how often they do. */
export function createGetterSources(timeMs: number): Sources {
  return { now: () => timeMs, random: refuseRandom };
}

function refuseRandom(): never {
  throw new TypeError('a getter that runs after its command has no random numbers; draw them in the command');
}

/** For a query, which only one node runs. */
export function createQuerySources(timeMs: number, entities: EntityCaller): Sources {
  return {
    now: () => timeMs,
    random: PROCESS_SOURCES.random,
    fillSecret: PROCESS_SOURCES.fillSecret,
    entities,
  };
}

interface SeededCall {
  readonly seed: Uint8Array;
  readonly index: number;
  readonly ordinal: number;
}

/**
 * For a command or a workflow. `Math.random`, `crypto` and `this.context` have separate streams. Otherwise a
 * kept library that draws a number only at its first use in a process would shift all IDs of that call.
 */
export class SeededSources implements Sources {
  readonly now: () => number;
  readonly entities: EntityCaller | undefined;
  readonly lender: SlotLender | undefined;
  readonly #call: SeededCall;
  #streams: { readonly numbers: KeyStream; readonly secrets: KeyStream } | undefined;

  constructor(call: SeededCall, now: () => number, entities?: EntityCaller, lender?: SlotLender) {
    this.now = now;
    this.entities = entities;
    this.lender = lender;
    this.#call = call;
  }

  random(): number {
    return this.#getStreams().numbers.nextNumber();
  }

  fillSecret(bytes: Uint8Array): void {
    bytes.set(this.#getStreams().secrets.nextBytes(bytes.length));
  }

  #getStreams() {
    if (this.#streams) return this.#streams;
    const { index, ordinal, seed } = this.#call;
    const zeros = new Uint8Array(2 * KEY_BYTES);
    const keys = chacha20orig(seed, toNonce(index, ordinal), zeros, undefined, KEYS_BLOCK);
    const numbers = new KeyStream(keys.subarray(0, KEY_BYTES));
    this.#streams = { numbers, secrets: new KeyStream(keys.subarray(KEY_BYTES)) };
    return this.#streams;
  }
}

/** The output of ChaCha20, with a new nonce for each request. */
export class KeyStream {
  readonly #key: Uint8Array;
  #requestCount = 0;
  #numbers: number[] = [];

  constructor(key: Uint8Array) {
    this.#key = key;
  }

  nextBytes(length: number): Uint8Array {
    return chacha20orig(this.#key, toNonce(0, this.#requestCount++), new Uint8Array(length));
  }

  /** Returns 53 bits, as a number in [0, 1). */
  nextNumber(): number {
    if (this.#numbers.length === 0) {
      const view = new DataView(this.nextBytes(4 * BLOCK_BYTES).buffer);
      for (let at = 0; at < view.byteLength; at += 8)
        this.#numbers.push(((view.getUint32(at) >>> 11) * 2 ** 32 + view.getUint32(at + 4)) / 2 ** 53);
    }
    return this.#numbers.pop()!;
  }
}

function toNonce(high: number, low: number): Uint8Array {
  return new ByteWriter(8)
    .u32(high >>> 0)
    .u32(low)
    .finish();
}
