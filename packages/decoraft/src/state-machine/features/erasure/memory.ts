import { ByteReader, ByteWriter } from '../../../base/index.js';
import type { ErasureRecord } from '../../../protocol/index.js';

/** About 10 MB of heap. A change needs a new `SEMANTICS_VERSION`. */
const MAX_FINGERPRINTS = 100_000;
const FINGERPRINTS_PER_CHUNK = 700;

/** The latest erasures that a state includes, by their fingerprints. Replicated. */
export class ErasureMemory {
  /** The time of each fingerprint's last erasure, the oldest first. */
  readonly #times = new Map<string, number>();

  static decode(chunks: Iterable<Uint8Array>): ErasureMemory {
    const memory = new ErasureMemory();
    for (const chunk of chunks) {
      const reader = new ByteReader(chunk);
      while (reader.remaining > 0) memory.#times.set(reader.text(), reader.u53());
    }
    return memory;
  }

  get isEmpty(): boolean {
    return this.#times.size === 0;
  }

  /** Erasures up to this time may have made room for newer ones; 0 if none has. */
  get forgottenUntilMs(): number {
    return this.#times.size < MAX_FINGERPRINTS ? 0 : this.#times.values().next().value!;
  }

  /** Returns `ErasureRecord.timeMs`, or 0 if no such erasure is known. */
  getTimeMs(fingerprint: string): number {
    return this.#times.get(fingerprint) ?? 0;
  }

  add({ fingerprints, timeMs }: ErasureRecord): void {
    for (const fingerprint of fingerprints) {
      const latestMs = Math.max(timeMs, this.getTimeMs(fingerprint));
      this.#times.delete(fingerprint);
      this.#times.set(fingerprint, latestMs);
    }
    for (const oldest of this.#times.keys()) {
      if (this.#times.size <= MAX_FINGERPRINTS) break;
      this.#times.delete(oldest);
    }
  }

  /** Later changes do not affect the result. */
  encode(): Iterable<Uint8Array> {
    return writeChunks([...this.#times]);
  }
}

function* writeChunks(times: readonly (readonly [string, number])[]): Iterable<Uint8Array> {
  for (let at = 0; at < times.length; at += FINGERPRINTS_PER_CHUNK) {
    const writer = new ByteWriter();
    for (const [fingerprint, timeMs] of times.slice(at, at + FINGERPRINTS_PER_CHUNK))
      writer.text(fingerprint).u53(timeMs);
    yield writer.finish();
  }
}
