import type { ByteWriter } from '../base/index.js';

/** Smaller messages share slabs, and larger ones are rare. */
const MIN_BYTES = 8_192;
const MAX_BYTES = 262_144;
const MAX_WRITERS = 8;

/**
 * Keeps the buffers of large messages that a socket has written. A new buffer for each batch of commands
 * would cause major garbage collections.
 */
export class BufferPool {
  readonly #writers: ByteWriter[] = [];

  /** Returns an empty writer, if messages of this size are pooled and one is free. It may be much larger. */
  take(bytes: number): ByteWriter | undefined {
    return isPooled(bytes) ? this.#writers.pop()?.reset() : undefined;
  }

  /**
   * Returns the function to call when nothing refers to the writer's bytes any more, if the pool has a use
   * for them.
   */
  prepareReturn(writer: ByteWriter): (() => void) | undefined {
    if (!isPooled(writer.length)) return undefined;
    return () => {
      if (this.#writers.length < MAX_WRITERS) this.#writers.push(writer);
    };
  }
}

function isPooled(bytes: number): boolean {
  return bytes >= MIN_BYTES && bytes <= MAX_BYTES;
}
