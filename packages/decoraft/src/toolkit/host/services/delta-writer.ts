/**
 * Finds the difference between two results of a live query. `fossil-delta` finds shorter ones, but blocked a
 * node for up to 380 ms for one result of 1.3 MB.
 */
import { ByteWriter } from '../../base/index.js';
import { DELTA_COPY, DELTA_INSERT } from '../../protocol/index.js';

/** Long enough to occur only once among similar records. */
const ANCHOR_BYTES = 96;
/** Limits the time to a few passes over the result, however much has changed. */
const MAX_SEARCHED_RESULTS = 8;

class DeltaWriter {
  readonly #old: Buffer;
  readonly #writer = new ByteWriter();
  #searchableBytes: number;

  constructor(old: Uint8Array) {
    this.#old = Buffer.from(old.buffer, old.byteOffset, old.length);
    this.#searchableBytes = MAX_SEARCHED_RESULTS * old.length;
  }

  /** Writes `bytes`, which have replaced the old range from `start` to `end`. */
  write(bytes: Uint8Array, start: number, end: number): this {
    const old = this.#old;
    const length = Math.min(bytes.length, end - start);
    let head = 0;
    let tail = 0;
    while (head < length && bytes[head] === old[start + head]) head += 1;
    while (head + tail < length && bytes[bytes.length - 1 - tail] === old[end - 1 - tail]) tail += 1;
    this.#copy(start, head);
    this.#writeChanged(bytes.subarray(head, bytes.length - tail), start + head, end - tail);
    this.#copy(end - tail, tail);
    return this;
  }

  finish(): Uint8Array {
    return this.#writer.finish();
  }

  /** Looks for an unchanged piece in the middle, which divides the work in two. */
  #writeChanged(bytes: Uint8Array, start: number, end: number): void {
    for (const share of bytes.length < 3 * ANCHOR_BYTES ? [] : [0.5, 0.25, 0.75]) {
      if (this.#searchableBytes <= 0) break;
      this.#searchableBytes -= end - start;
      const at = Math.floor(share * (bytes.length - ANCHOR_BYTES));
      const found = findAnchor(this.#old.subarray(start, end), bytes, at);
      if (found < 0) continue;
      this.write(bytes.subarray(0, at), start, start + found).write(bytes.subarray(at), start + found, end);
      return;
    }
    if (bytes.length > 0) this.#writer.u8(DELTA_INSERT).bytes(bytes);
  }

  #copy(start: number, length: number): void {
    if (length > 0) this.#writer.u8(DELTA_COPY).u32(start).u32(length);
  }
}

/** Returns where `old` has the bytes that follow `at`, or -1. Prefers the same distance from either end. */
function findAnchor(old: Buffer, bytes: Uint8Array, at: number): number {
  const anchor = bytes.subarray(at, at + ANCHOR_BYTES);
  const isAt = (place: number): boolean =>
    place >= 0 && old.subarray(place, place + ANCHOR_BYTES).equals(anchor);
  return [at, at + old.length - bytes.length].find(isAt) ?? old.indexOf(anchor);
}

/** Returns the input of `applyDelta`. */
export function createDelta(old: Uint8Array, bytes: Uint8Array): Uint8Array {
  return new DeltaWriter(old).write(bytes, 0, old.length).finish();
}
