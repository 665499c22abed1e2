import {
  ByteReader,
  bytesToKey,
  ByteWriter,
  DecoraftError,
  Hasher128,
  keyToBytes,
  NO_BYTES,
  type RowKey,
} from '../base/index.js';
import { MACHINE_PREFIX_BYTES, encodeUint32 } from './keys.js';

/** The lengths of key and value, in a frame. */
export const ROW_HEAD_BYTES = 6;

/** Size and hash of some rows. */
interface Sum {
  bytes: number;
  readonly words: number[];
}

/** The share of one row in the totals. */
export interface RowDigest {
  readonly prefix: RowKey;
  readonly bytes: number;
  readonly words: readonly number[];
}

const hasher = new Hasher128();

/** Snapshots store the sum of these hashes, so another hash needs a new format of snapshots. */
export function digestRow(key: RowKey, value: Uint8Array): RowDigest {
  return {
    prefix: key.slice(0, MACHINE_PREFIX_BYTES),
    bytes: ROW_HEAD_BYTES + key.length + value.length,
    words: hasher.reset(key.length).update(value).updateLatin1(key).digestWords(),
  };
}

/**
 * The size of each machine's rows, and the sum of their hashes (Bellare and Micciancio, "AdHash", 1997). Equal
 * rows have equal totals, whatever the order of the writes.
 */
export class RowTotals {
  /** By the prefix of the machine. Omits machines without rows. */
  readonly #sums = new Map<RowKey, Sum>();

  /** @throws DecoraftError `Corrupted` */
  static decode(bytes: Uint8Array): RowTotals {
    const totals = new RowTotals();
    const reader = new ByteReader(bytes);
    try {
      while (reader.remaining > 0) {
        const prefix = bytesToKey(reader.raw(MACHINE_PREFIX_BYTES));
        totals.add({ prefix, bytes: reader.u53(), words: Array.from({ length: 4 }, () => reader.u32()) }, 1);
      }
    } catch (cause) {
      throw new DecoraftError('Corrupted', 'cannot read the totals of the rows in the snapshot', { cause });
    }
    return totals;
  }

  /** The size of all rows as frames. */
  get bytes(): number {
    return [...this.#sums.values()].reduce((total, { bytes }) => total + bytes, 0);
  }

  add({ bytes, prefix, words }: RowDigest, sign: 1 | -1): void {
    let sum = this.#sums.get(prefix);
    if (!sum) this.#sums.set(prefix, (sum = { bytes: 0, words: [0, 0, 0, 0] }));
    sum.bytes += sign * bytes;
    for (let at = 0; at < words.length; at++) sum.words[at] = (sum.words[at]! + sign * words[at]!) | 0;
    if (sum.bytes === 0) this.#sums.delete(prefix);
  }

  encode(): Uint8Array {
    const writer = new ByteWriter();
    for (const prefix of [...this.#sums.keys()].toSorted()) writer.raw(this.#encodeSum(prefix));
    return writer.finish();
  }

  /** Returns the bytes that stand for its rows in the hash of a machine. */
  encodeMachine(machine: number): Uint8Array {
    return this.#encodeSum(encodeUint32(machine));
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

  #encodeSum(prefix: RowKey): Uint8Array {
    const sum = this.#sums.get(prefix);
    if (!sum) return NO_BYTES;
    const writer = new ByteWriter().raw(keyToBytes(prefix)).u53(sum.bytes);
    for (const word of sum.words) writer.u32(word >>> 0);
    return writer.finish();
  }
}
