import { concatBytes, hash128 } from '../../../toolkit/base/index.js';
import type { ErasureRecord } from '../../../toolkit/protocol/index.js';
import type { ObjectStore } from '../../../toolkit/storage/index.js';
import type { Envelope } from './envelope.js';

/** The second group is absent in an old record, which names no line. */
const NAME = /^(\d{16})-(?:0{8}([\da-f]{12})[\da-f]{12}|[\da-f]{32})\.erasure$/;
const HASH_DIGITS = 12;

/** Backups keep the result, so it must never change. */
function hashText(text: string): string {
  return hash128(new TextEncoder().encode(text)).slice(0, HASH_DIGITS);
}

/**
 * The erasures of one group with its parts. They belong to no history and never expire, because a restore from
 * any older backup needs them. The name of each tells the line of its cluster, so a reader needs no key of another
 * line: see `getClusterLine`. Methods reject like `History`.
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

  async add(line: string, { fingerprints, timeMs }: ErasureRecord): Promise<void> {
    const text = JSON.stringify(fingerprints);
    const key = `${this.#folder}${String(timeMs).padStart(16, '0')}-00000000${hashText(line)}${hashText(text)}.erasure`;
    async function* read(): AsyncGenerator<Uint8Array> {
      yield new TextEncoder().encode(text);
    }
    await this.#store.put(key, this.#envelope.wrap(key, read()));
  }

  /** Returns the time of each record that applies to these lines. Needs no key. */
  async listTimes(lines: readonly string[], signal?: AbortSignal): Promise<readonly number[]> {
    return (await this.#list(lines, signal)).map(({ timeMs }) => timeMs);
  }

  /** Yields the records that apply to these lines from a time on, the oldest first. */
  async *read(lines: readonly string[], fromMs: number, signal?: AbortSignal): AsyncGenerator<ErasureRecord> {
    for (const { name, timeMs } of await this.#list(lines, signal)) {
      if (timeMs < fromMs) continue;
      const key = this.#folder + name;
      const frames: Uint8Array[] = [];
      const url = `${this.#store.url}/${key}`;
      for await (const frame of this.#envelope.unwrap(key, url, this.#store.get(key, signal)))
        frames.push(frame);
      yield { timeMs, fingerprints: JSON.parse(new TextDecoder().decode(concatBytes(frames))) as string[] };
    }
  }

  /** A record without a line applies to all. */
  async #list(
    lines: readonly string[],
    signal: AbortSignal | undefined,
  ): Promise<readonly { readonly name: string; readonly timeMs: number }[]> {
    const hashes = lines.map(hashText);
    return (await this.#store.list(this.#folder, signal)).flatMap((name) => {
      const [, time, line] = NAME.exec(name) ?? [];
      const applies = time !== undefined && (line === undefined || hashes.includes(line));
      return applies ? { name, timeMs: Number(time) } : [];
    });
  }
}
