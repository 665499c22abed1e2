import { concatBytes, hash128 } from '../../../toolkit/base/index.js';
import type { ErasureRecord } from '../../../toolkit/protocol/index.js';
import type { ObjectStore } from '../../../toolkit/storage/index.js';
import type { Envelope } from './envelope.js';

const NAME = /^(\d{16})-[\da-f]{32}\.erasure$/;

/**
 * The erasures of one group with its parts. They belong to no history and never expire, because a restore from
 * any older backup needs them. Methods reject like `History`.
 */
export class ErasureRecords {
  readonly #store: ObjectStore;
  readonly #envelope: Envelope;
  readonly #folder: string;

  constructor(store: ObjectStore, envelope: Envelope, group: string) {
    this.#store = store;
    this.#envelope = envelope;
    this.#folder = `${group}/erasures/`;
  }

  async add({ fingerprints, timeMs }: ErasureRecord): Promise<void> {
    const data = new TextEncoder().encode(JSON.stringify(fingerprints));
    const key = `${this.#folder}${String(timeMs).padStart(16, '0')}-${hash128(data)}.erasure`;
    async function* read(): AsyncGenerator<Uint8Array> {
      yield data;
    }
    await this.#store.put(key, this.#envelope.wrap(key, read()));
  }

  /** Returns the time of each record. Needs no key. */
  async listTimes(signal?: AbortSignal): Promise<readonly number[]> {
    const names = await this.#store.list(this.#folder, signal);
    return names.flatMap((name) => NAME.exec(name)?.[1] ?? []).map(Number);
  }

  /** Yields the records from a time on, the oldest first. */
  async *read(fromMs: number, signal?: AbortSignal): AsyncGenerator<ErasureRecord> {
    for (const name of await this.#store.list(this.#folder, signal)) {
      const timeMs = Number(NAME.exec(name)?.[1]);
      if (Number.isNaN(timeMs) || timeMs < fromMs) continue;
      const key = this.#folder + name;
      const frames: Uint8Array[] = [];
      const url = `${this.#store.url}/${key}`;
      for await (const frame of this.#envelope.unwrap(key, url, this.#store.get(key, signal)))
        frames.push(frame);
      yield { timeMs, fingerprints: JSON.parse(new TextDecoder().decode(concatBytes(frames))) as string[] };
    }
  }
}
