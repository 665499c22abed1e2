import { ByteReader, DecoraftError, getErrorMessageWithoutCode } from '../../base/index.js';
import { StateDecoder } from './decoder.js';
import { TAG } from './format.js';

/** A decoded machine state, not installed yet. */
export type DecodedState =
  | { readonly kind: 'state'; readonly state: unknown }
  | { readonly kind: 'stream'; readonly chunks: readonly unknown[] };

const LENGTH_BYTES = 4;

/** Like {@link MachineDecoder}, for a state that is complete. */
export function decodeWhole(bytes: Uint8Array, owner: string): DecodedState {
  const decoder = new MachineDecoder();
  decoder.push(bytes);
  return decoder.end(owner);
}

/** Decodes the state of one machine while its bytes arrive: a single value, or a stream of chunks. */
export class MachineDecoder {
  readonly #isCheckOnly: boolean;
  /** Decodes the value, or the current chunk. */
  #decoder: StateDecoder;
  #kind: DecodedState['kind'] | undefined;
  readonly #chunks: unknown[] = [];
  /** The bytes of the next chunk's length that have arrived. */
  #length: number[] = [];
  /** The missing bytes of the current chunk. */
  #left = 0;
  #failure: { readonly cause: unknown } | undefined;

  /** @param isCheckOnly See `StateDecoder`. */
  constructor(isCheckOnly = false) {
    this.#isCheckOnly = isCheckOnly;
    this.#decoder = new StateDecoder(isCheckOnly);
  }

  /**
   * Reads more bytes, which must not change afterwards. Never throws, so that the storage reads a damaged
   * snapshot to its checksum, and falls back to the previous one.
   */
  push(bytes: Uint8Array): void {
    if (this.#failure || bytes.length === 0) return;
    const isFirst = this.#kind === undefined;
    this.#kind ??= bytes[0] === TAG.stream ? 'stream' : 'state';
    if (this.#kind === 'state') return this.#decoder.push(bytes);
    try {
      this.#readChunks(new ByteReader(isFirst ? bytes.subarray(1) : bytes));
    } catch (cause) {
      this.#failure = { cause };
    }
  }

  /**
   * @param owner The owner of the state, for the error message.
   * @throws DecoraftError `Corrupted`
   */
  end(owner: string): DecodedState {
    try {
      if (this.#failure) throw this.#failure.cause;
      if (this.#kind !== 'stream') return { kind: 'state', state: this.#decoder.end() };
      if (this.#length.length > 0) throw new Error('its last chunk is incomplete');
      return { kind: 'stream', chunks: this.#chunks };
    } catch (cause) {
      throw new DecoraftError('Corrupted', `the state of ${owner}: ${getErrorMessageWithoutCode(cause)}`, {
        cause,
      });
    }
  }

  #readChunks(reader: ByteReader): void {
    while (reader.remaining > 0) {
      if (this.#length.length < LENGTH_BYTES) {
        if (this.#length.push(reader.u8()) < LENGTH_BYTES) continue;
        this.#left = new ByteReader(Uint8Array.from(this.#length)).u32();
      }
      const bytes = reader.raw(Math.min(this.#left, reader.remaining));
      this.#left -= bytes.length;
      if (this.#left > 0) return this.#decoder.push(bytes);
      const chunk = this.#decoder.end(bytes);
      if (!this.#isCheckOnly) this.#chunks.push(chunk);
      this.#decoder = new StateDecoder(this.#isCheckOnly);
      this.#length = [];
    }
  }
}
