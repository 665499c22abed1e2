import {
  ByteReader,
  bytesToKey,
  ByteWriter,
  DecoraftError,
  Hasher128,
  NO_BYTES,
  type RowKey,
} from '../base/index.js';
import { decodeUint32, MACHINE_PREFIX_BYTES, encodeUint32 } from './keys.js';

/** The lengths of key and value, in a frame. */
export const ROW_HEAD_BYTES = 6;

/** Size and hash of some rows. */
interface Sum {
  bytes: number;
  readonly words: number[];
}

/** The share of one row in the totals. */
export interface RowDigest {
  readonly machine: number;
  readonly bytes: number;
  readonly words: readonly number[];
}

const hasher = new Hasher128();

/**
 * Snapshots store the sum of these hashes, so another hash needs a new format of snapshots.
 *
 * @param prefix The prefix of the machine, if `key` lacks it.
 */
export function digestRow(key: RowKey, value: Uint8Array, prefix = ''): RowDigest {
  const keyBytes = prefix.length + key.length;
  return {
    machine: decodeUint32(prefix || key),
    bytes: ROW_HEAD_BYTES + keyBytes + value.length,
    words: hasher.reset(keyBytes).update(value).updateLatin1(prefix).updateLatin1(key).digestWords(),
  };
}

/**
 * The size of each machine's rows, and the sum of their hashes (Bellare and Micciancio, "AdHash", 1997). Equal
 * rows have equal totals, whatever the order of the writes.
 */
export class RowTotals {
  /** By the ID of the machine. Omits machines without rows. */
  readonly #sums = new Map<number, Sum>();

  /** @throws DecoraftError `Corrupted` */
  static decode(bytes: Uint8Array): RowTotals {
    const totals = new RowTotals();
    const reader = new ByteReader(bytes);
    try {
      while (reader.remaining > 0) {
        const machine = decodeUint32(bytesToKey(reader.raw(MACHINE_PREFIX_BYTES)));
        totals.add({ machine, bytes: reader.u53(), words: Array.from({ length: 4 }, () => reader.u32()) }, 1);
      }
    } catch (cause) {
      throw new DecoraftError('Corrupted', 'cannot read the totals of the rows in the snapshot', { cause });
    }
    return totals;
  }

  /** The size of all rows as frames. */
  get bytes(): number {
    let total = 0;
    for (const { bytes } of this.#sums.values()) total += bytes;
    return total;
  }

  /** The IDs of the machines that have rows, in the order of their keys. */
  get machines(): readonly number[] {
    return [...this.#sums.keys()].toSorted((one, other) => one - other);
  }

  without(machines: readonly number[]): RowTotals {
    const totals = this.copy();
    for (const machine of machines) totals.#sums.delete(machine);
    return totals;
  }

  add({ bytes, machine, words }: RowDigest, sign: 1 | -1): void {
    let sum = this.#sums.get(machine);
    if (!sum) this.#sums.set(machine, (sum = { bytes: 0, words: [0, 0, 0, 0] }));
    sum.bytes += sign * bytes;
    for (let at = 0; at < words.length; at++) sum.words[at] = (sum.words[at]! + sign * words[at]!) | 0;
    if (sum.bytes === 0) this.#sums.delete(machine);
  }

  encode(): Uint8Array {
    const writer = new ByteWriter();
    for (const machine of this.machines) writer.raw(this.encodeMachine(machine));
    return writer.finish();
  }

  /** Returns the bytes that stand for its rows in the hash of a machine. */
  encodeMachine(machine: number): Uint8Array {
    const sum = this.#sums.get(machine >>> 0);
    if (!sum) return NO_BYTES;
    const writer = new ByteWriter().latin1(encodeUint32(machine)).u53(sum.bytes);
    for (const word of sum.words) writer.u32(word >>> 0);
    return writer.finish();
  }

  copy(): RowTotals {
    return RowTotals.decode(this.encode());
  }

  /** @throws DecoraftError `Corrupted` unless these are the totals that a snapshot has recorded. */
  assertRecorded(recorded: RowTotals): void {
    if (bytesToKey(this.encode()) === bytesToKey(recorded.encode())) return;
    const found = this.bytes === recorded.bytes ? 'another hash' : `${this.bytes} of ${recorded.bytes} bytes`;
    throw new DecoraftError(
      'Corrupted',
      `the rows of the snapshot have ${found}; use another node or backup`,
    );
  }
}
