import { ByteWriter } from '../base/index.js';
import { fillsPart, PART_BYTES } from './frames.js';

/** Smaller messages share slabs, and larger ones are rare. */
const MIN_BYTES = 8_192;
const MAX_BYTES = 262_144;
const MAX_WRITERS = 8;
/** Bulk data travels in bursts of messages with the size of a part. */
const MAX_PART_WRITERS = 64;

/**
 * Keeps the buffers of large messages that a socket has written. A new buffer for each batch of commands
 * would cause major garbage collections.
 */
export class BufferPool {
  readonly #writers: ByteWriter[] = [];
  readonly #partWriters: ByteWriter[] = [];

  /**
   * Returns an empty writer, if messages of this size are pooled.
   *
   * @param mayWait Whether the message may stay unsent for long. Otherwise the writer may be much larger.
   */
  take(bytes: number, mayWait = false): ByteWriter | undefined {
    if (!isPooled(bytes)) return undefined;
    if (fillsPart(bytes)) return this.#partWriters.pop()?.reset() ?? new ByteWriter(PART_BYTES);
    return mayWait ? undefined : this.#writers.pop()?.reset();
  }

  /**
   * Returns the function to call when nothing refers to the writer's bytes any more, if the pool has a use
   * for them.
   */
  prepareReturn(writer: ByteWriter): (() => void) | undefined {
    if (!isPooled(writer.length)) return undefined;
    return () => {
      const [free, limit] = fillsPart(writer.length)
        ? [this.#partWriters, MAX_PART_WRITERS]
        : [this.#writers, MAX_WRITERS];
      if (free.length < limit) free.push(writer);
    };
  }
}

function isPooled(bytes: number): boolean {
  return bytes >= MIN_BYTES && bytes <= MAX_BYTES;
}
