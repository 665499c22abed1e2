/** Rows as a stream, sorted by key. A frame is the length of the key (u16), that of the value (u32), and both. */
import {
  ByteReader,
  bytesToKey,
  ByteWriter,
  concatBytes,
  DecoraftError,
  NO_BYTES,
  type Row,
  type RowDatabase,
} from '../base/index.js';
import { ALL_ROWS, encodeUint32, TOTALS_KEY } from './keys.js';
import { digestRow, ROW_HEAD_BYTES, RowTotals } from './totals.js';

const CHUNK_BYTES = 2 ** 16;

export const countFrameBytes = ([key, value]: Row): number => ROW_HEAD_BYTES + key.length + value.length;

/** Each chunk has whole frames. All but the last have at least `chunkBytes`. */
export function* writeFrames(rows: Iterable<Row>, chunkBytes = CHUNK_BYTES): Iterable<Uint8Array> {
  let writer = new ByteWriter();
  for (const [key, value] of rows) {
    writer.u16(key.length).u32(value.length).latin1(key).raw(value);
    if (writer.length < chunkBytes) continue;
    yield writer.finish();
    writer = new ByteWriter(2 * chunkBytes);
  }
  if (writer.length > 0) yield writer.finish();
}

/** Reads frames, however their bytes are split. */
export class FrameReader {
  #pending: Uint8Array[] = [];
  #missingBytes = 0;

  /** Returns the rows that are complete now. The bytes must not change afterwards. */
  push(bytes: Uint8Array): readonly Row[] {
    const rows: Row[] = [];
    this.#pending.push(bytes);
    if ((this.#missingBytes -= bytes.length) > 0) return rows;
    const all = concatBytes(this.#pending);
    const reader = new ByteReader(all);
    let unread = all.length;
    for (; unread >= ROW_HEAD_BYTES; unread = reader.remaining) {
      const keyBytes = reader.u16();
      const valueBytes = reader.u32();
      if ((this.#missingBytes = keyBytes + valueBytes - reader.remaining) > 0) break;
      rows.push([bytesToKey(reader.raw(keyBytes)), reader.raw(valueBytes)]);
    }
    this.#pending = unread > 0 ? [all.subarray(-unread)] : [];
    return rows;
  }

  /** @throws DecoraftError `Corrupted` */
  end(): void {
    if (this.#pending.length > 0)
      throw new DecoraftError('Corrupted', 'cannot read the snapshot: it ends within a row');
  }
}

/** Returns the totals that a checkpoint has recorded. */
export function readTotals(checkpoint: RowDatabase): RowTotals {
  return RowTotals.decode(checkpoint.get(TOTALS_KEY) ?? NO_BYTES);
}

/**
 * Yields the rows of a checkpoint, except those of the `omitted` machines.
 *
 * @throws DecoraftError `Corrupted` at the end, if their totals differ.
 */
export function* readVerified(checkpoint: RowDatabase, omitted: readonly number[] = []): Iterable<Row> {
  const totals = new RowTotals();
  const recorded = readTotals(checkpoint).without(omitted);
  const prefixes = recorded.machines.map(encodeUint32);
  const ranges = omitted.length > 0 ? prefixes.map((from) => ({ from, to: `${from}\xff` })) : [ALL_ROWS];
  for (const range of ranges) {
    for (const row of checkpoint.scan(range)) {
      totals.add(digestRow(...row), 1);
      yield row;
    }
  }
  totals.assertRecorded(recorded);
}
