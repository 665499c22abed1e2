import { ByteReader, ByteWriter } from '../../toolkit/base/index.js';
import type { EntityAddress, ErasureRecord } from '../../toolkit/protocol/index.js';
import { hashUtf8 } from '../../toolkit/rows/index.js';

const FINGERPRINTS_PER_CHUNK = 700;

/**
 * Returns the fingerprint of an entity, or of the ID of a principal. Backups keep it, so it must never change. The hash
 * must be cryptographic: with a collision, a user could make a restore erase another.
 */
export function getErasureFingerprint(target: EntityAddress | string): string {
  return hashUtf8(typeof target === 'string' ? `principal/${target}` : `${target.machine}/${target.key}`);
}

/** The latest erasures that a state includes, by their fingerprints. Replicated. */
export class ErasureMemory {
  /** The time of each fingerprint's last erasure, the oldest first. */
  readonly #times = new Map<string, number>();
  #forgottenUntilMs = 0;

  static decode(chunks: Iterable<Uint8Array>): ErasureMemory {
    const memory = new ErasureMemory();
    for (const chunk of chunks) {
      const reader = new ByteReader(chunk);
      memory.#forgottenUntilMs = reader.u53();
      while (reader.remaining > 0) memory.#times.set(reader.text(), reader.u53());
    }
    return memory;
  }

  get isEmpty(): boolean {
    return this.#times.size === 0;
  }

  /** Erasures up to this time may have made room for newer ones; 0 if none has. */
  get forgottenUntilMs(): number {
    return this.#forgottenUntilMs;
  }

  get records(): readonly ErasureRecord[] {
    return Array.from(this.#times, ([fingerprint, timeMs]) => ({ fingerprints: [fingerprint], timeMs }));
  }

  /** Returns `ErasureRecord.timeMs`, or 0 if no such erasure is known. */
  getTimeMs(fingerprint: string): number {
    return this.#times.get(fingerprint) ?? 0;
  }

  add({ fingerprints, timeMs }: ErasureRecord, maxFingerprints: number): void {
    for (const fingerprint of fingerprints) {
      const latestMs = Math.max(timeMs, this.getTimeMs(fingerprint));
      this.#times.delete(fingerprint);
      this.#times.set(fingerprint, latestMs);
    }
    for (const [oldest, oldestMs] of this.#times) {
      if (this.#times.size <= maxFingerprints) break;
      this.#times.delete(oldest);
      this.#forgottenUntilMs = Math.max(this.#forgottenUntilMs, oldestMs);
    }
  }

  /** Later changes do not affect the result. */
  encode(): Iterable<Uint8Array> {
    return writeChunks([...this.#times], this.#forgottenUntilMs);
  }
}

function* writeChunks(
  times: readonly (readonly [string, number])[],
  forgottenUntilMs: number,
): Iterable<Uint8Array> {
  for (let at = 0; at < times.length; at += FINGERPRINTS_PER_CHUNK) {
    const writer = new ByteWriter().u53(forgottenUntilMs);
    for (const [fingerprint, timeMs] of times.slice(at, at + FINGERPRINTS_PER_CHUNK))
      writer.text(fingerprint).u53(timeMs);
    yield writer.finish();
  }
}
