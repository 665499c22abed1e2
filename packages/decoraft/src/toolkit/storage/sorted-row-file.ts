/**
 * Rows for a program that mostly reads one snapshot. Its rows arrive sorted, so a plain file serves their reads, and
 * an engine is only created for later changes.
 */
import { appendFileSync, closeSync, openSync, readSync, rmSync } from 'node:fs';
import {
  concatBytes,
  type CreateRowDatabase,
  DecoraftError,
  type Row,
  type RowChange,
  type RowDatabase,
  type RowKey,
  type RowRange,
} from '../base/index.js';
import { countFrameBytes, FrameReader, overlayChanges, writeFrames } from '../rows/index.js';

/** A read decodes a whole block, and the memory holds one key for each. */
const BLOCK_BYTES = 2 ** 13;
/** The first byte of a value in the engine, which must also record the deletion of a row of the file. */
const DELETED = Uint8Array.of(0);
const PRESENT = Uint8Array.of(1);

interface Block {
  readonly firstKey: RowKey;
  readonly position: number;
  readonly bytes: number;
}

export class SortedRowFile implements RowDatabase {
  readonly #path: string;
  readonly #descriptor: number;
  readonly #createEngine: CreateRowDatabase;
  readonly #blocks: Block[] = [];
  #bytes = 0;
  #lastKey = '';
  #lastRead: { readonly block: Block; readonly rows: readonly Row[] } | undefined;
  #changes: RowDatabase | undefined;

  /** @param path A new file, which {@link close} removes. */
  constructor(path: string, createEngine: CreateRowDatabase) {
    this.#path = path;
    this.#descriptor = openSync(path, 'ax+', 0o600);
    this.#createEngine = createEngine;
  }

  append(rows: readonly Row[]): void {
    for (const [key] of rows) {
      if (key <= this.#lastKey)
        throw new DecoraftError('Corrupted', 'the rows of the snapshot are not sorted');
      this.#lastKey = key;
    }
    const chunks = [...writeFrames(rows, BLOCK_BYTES)];
    let next = 0;
    for (const chunk of chunks) {
      this.#blocks.push({ firstKey: rows[next]![0], position: this.#bytes, bytes: chunk.length });
      this.#bytes += chunk.length;
      for (let left = chunk.length; left > 0; next++) left -= countFrameBytes(rows[next]!);
    }
    appendFileSync(this.#descriptor, concatBytes(chunks));
  }

  get(key: RowKey): Uint8Array | undefined {
    const changed = this.#changes?.get(key);
    if (changed) return toChangedValue(changed);
    const block = this.#blocks[this.#findBlock(key)];
    return block && this.#read(block).find((row) => row[0] === key)?.[1];
  }

  *scan(range: RowRange): Iterable<Row> {
    const changes = this.#scanChanges(range);
    try {
      yield* overlayChanges(this.#scanFile(range), changes, range);
    } finally {
      changes.return(undefined);
    }
  }

  write(changes: readonly RowChange[]): boolean {
    this.#changes ??= this.#createEngine();
    return this.#changes.write(
      changes.map(([key, value]) => [key, value ? concatBytes([PRESENT, value]) : DELETED]),
    );
  }

  async backOff(): Promise<void> {
    await this.#changes?.backOff();
  }

  close(): void {
    this.#changes?.close();
    closeSync(this.#descriptor);
    rmSync(this.#path, { force: true });
  }

  *#scanChanges(range: RowRange): Generator<RowChange, undefined> {
    for (const [key, value] of this.#changes?.scan({ ...range, isKeysOnly: false }) ?? [])
      yield [key, toChangedValue(value)];
  }

  *#scanFile({ from, isReversed, to }: RowRange): Iterable<Row> {
    const first = Math.max(0, this.#findBlock(from));
    const last = this.#findBlock(to);
    for (let step = 0; step <= last - first; step++) {
      const block = this.#blocks[isReversed ? last - step : first + step]!;
      const rows = this.#read(block).filter(([key]) => key >= from && key < to);
      yield* isReversed ? rows.toReversed() : rows;
    }
  }

  /** Returns the index of the last block that begins at or before the key; -1 if there is none. */
  #findBlock(key: RowKey): number {
    let low = 0;
    let high = this.#blocks.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#blocks[middle]!.firstKey <= key) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  #read(block: Block): readonly Row[] {
    if (this.#lastRead?.block === block) return this.#lastRead.rows;
    const bytes = new Uint8Array(block.bytes);
    if (readSync(this.#descriptor, bytes, { position: block.position }) < block.bytes)
      throw new DecoraftError('DiskFailed', `${this.#path} has lost its end; retry`);
    this.#lastRead = { block, rows: new FrameReader().push(bytes) };
    return this.#lastRead.rows;
  }
}

const toChangedValue = (stored: Uint8Array): Uint8Array | undefined =>
  stored[0] === DELETED[0] ? undefined : stored.subarray(1);
