/**
 * # The reads of recent commands
 *
 * If a call differs between replicas, either its code is not deterministic, or it has read a damaged value. Only in the
 * first case is the first run right. To tell them apart, each replica keeps hashes of the values that commands have read.
 *
 * The *place* of a read is a hash of all that precedes it: the digest of the earlier calls, and the reads and writes of
 * its own call. So code that behaves differently reaches other places. Only damage gives one place two values.
 *
 * Nothing here is replicated. A read that is missing on one replica proves nothing, and does no harm.
 */
import type { MachineId, StateRead } from '../../protocol/index.js';
import { Digest } from './digest.js';
import { isReference } from './object-graph.js';

/** The numbers of one {@link StateRead}. */
const SLOTS = 4;
const MIN_READS = 128;
/** Takes 4 MiB. */
const MAX_READS = 2 ** 17;
/** The trace grows while it covers less log time than this. */
const KEPT_MS = 5_000;
const MAX_READS_PER_CALL = 10_000;
/** Longer texts and bytes only count with their length and both ends. */
const MAX_LENGTH = 1_024;

/** The ways to use an object. Two ways give different values for the same key. */
export const ACCESS = { value: 1, content: 2, presence: 3, key: 4, write: 5 } as const;
export type Access = (typeof ACCESS)[keyof typeof ACCESS];

/** Identifies an object within one call, equally on all replicas. */
export type ObjectId = number;

const isLongText = (value: unknown): boolean => typeof value === 'string' && value.length > MAX_LENGTH;

const scratch = new Digest();

export class ReadTrace {
  /** A ring. An index of 0 marks unused slots. */
  #slots = new Float64Array(0);
  #next = 0;
  #lapStartMs = 0;
  #index = 0;
  #timeMs = 0;
  #machine = 0;
  #digestBefore = 0;
  readonly #history = new Digest();
  /** 0 outside of a command. */
  #readsLeft = 0;
  #hasWrittenLongText = false;
  /** The values written since the last read. Most commands end with their writes, which then need no hash. */
  readonly #written: unknown[] = [];

  get isActive(): boolean {
    return this.#readsLeft > 0;
  }

  beginCall(
    position: { readonly index: number; readonly time: number },
    machine: MachineId,
    digest: number,
  ): void {
    this.#index = position.index;
    this.#timeMs = position.time;
    this.#machine = machine;
    this.#digestBefore = digest;
    this.#history.value = position.index | 0;
    this.endCall();
    this.#readsLeft = MAX_READS_PER_CALL;
    this.#hasWrittenLongText = false;
  }

  endCall(): void {
    this.#readsLeft = 0;
    while (this.#written.length > 0) this.#written.pop();
  }

  /** Notes that the command has found `value`. Returns an ID for that value. */
  read(holder: ObjectId, access: Access, key: unknown, value: unknown): ObjectId {
    if (this.#readsLeft === 0) return 0;
    this.#readsLeft -= 1;
    while (this.#written.length > 0) this.#history.addWord(this.#hash(this.#written.pop()));
    const history = this.#history.addWord(holder + access).addWord(hashKey(key));
    if (this.#next === this.#slots.length) this.#endLap();
    const hash = access === ACCESS.content ? hashContent(value) : this.#hash(value);
    const slots = this.#slots;
    const at = this.#next;
    slots[at] = this.#index;
    slots[at + 1] = this.#machine;
    // A place has 53 bits, because each of thousands is compared with thousands.
    slots[at + 2] = ((this.#digestBefore + this.#readsLeft) & 0x1f_ffff) * 2 ** 32 + (history.value >>> 0);
    slots[at + 3] = hash >>> 0;
    this.#next = at + SLOTS;
    return history.addWord(hash).value;
  }

  /** Notes a value that the command may read again. */
  write(holder: ObjectId, key: unknown, value: unknown): void {
    if (this.#readsLeft === 0) return;
    this.#hasWrittenLongText ||= isLongText(value);
    this.#history.addWord(holder + ACCESS.write).addWord(hashKey(key));
    this.#written.push(value);
  }

  /** Yields the kept reads of the entries after `afterIndex`, the oldest first. */
  *list(afterIndex: number): Generator<StateRead> {
    const slots = this.#slots;
    for (let offset = 0; offset < slots.length; offset += SLOTS) {
      const at = (this.#next + offset) % slots.length;
      const index = slots[at]!;
      if (index > afterIndex)
        yield { index, machine: slots[at + 1] as MachineId, place: slots[at + 2]!, value: slots[at + 3]! };
    }
  }

  /** Returns the value that this replica has found at the place of another replica's read. */
  findValue({ index, place }: StateRead): number | undefined {
    for (const own of this.list(index - 1)) if (own.place === place) return own.value;
    return undefined;
  }

  /** Returns the first read of this replica for which another one has found another value. */
  findConflict(others: readonly StateRead[]): StateRead | undefined {
    const values = new Map(others.map(({ place, value }) => [place, value]));
    for (const own of this.list((others[0]?.index ?? Infinity) - 1))
      if ((values.get(own.place) ?? own.value) !== own.value) return own;
    return undefined;
  }

  /** Must be called when the state is replaced. */
  clear(): void {
    this.#slots.fill(0);
  }

  /** A command may append to a text in a loop. Reading a character of each version would copy the whole text. */
  #hash(value: unknown): number {
    return this.#hasWrittenLongText && isLongText(value) ? (value as string).length : hashValue(value);
  }

  #endLap(): void {
    const slots = this.#slots;
    const isTooSmall = slots.length === 0 || this.#timeMs - this.#lapStartMs < KEPT_MS;
    if (isTooSmall && slots.length < MAX_READS * SLOTS) {
      this.#slots = new Float64Array(Math.max(MIN_READS * SLOTS, 2 * slots.length));
      this.#slots.set(slots);
    } else this.#next = 0;
    if (this.#next === 0) this.#lapStartMs = this.#timeMs;
  }
}

/** Hashes a field. Sums of the results do not depend on the order of the fields. */
export function hashField(name: string, value: unknown): number {
  const hash = hashContent(value);
  scratch.value = hash;
  return scratch.addText(name).value;
}

export function hashKey(key: unknown): number {
  if (typeof key !== 'string') return hashValue(key);
  scratch.value = 1;
  return scratch.addText(key).value;
}

/** All objects have the same hash. Each type starts from another number. */
function hashValue(value: unknown): number {
  if (typeof value === 'string') {
    if (value.length <= MAX_LENGTH) return hashKey(value);
    scratch.value = value.length;
    return scratch.addText(value.slice(0, MAX_LENGTH / 2)).addText(value.slice(-MAX_LENGTH / 2)).value;
  }
  scratch.value = 2;
  if (typeof value === 'number') return scratch.addNumber(value).value;
  if (isReference(value)) return 0;
  scratch.value = 3;
  return scratch.addText(typeof value === 'bigint' ? value.toString(16) : String(value)).value;
}

/** Includes the part of an object that a command can read unobserved. */
function hashContent(value: unknown): number {
  if (!isReference(value)) return hashValue(value);
  if (Array.isArray(value)) return value.length;
  if (value instanceof Map || value instanceof Set) return value.size;
  if (value instanceof Date) return hashValue(value.getTime());
  if (!(value instanceof Uint8Array)) return 0;
  scratch.value = value.length;
  if (value.length <= MAX_LENGTH) return scratch.addBytes(value).value;
  return scratch.addBytes(value.subarray(0, MAX_LENGTH / 2)).addBytes(value.subarray(-MAX_LENGTH / 2)).value;
}
