import { DecoraftError } from 'decoraft';
import { rejectOnAbort } from 'decoraft/internal/base';
import type { ObjectStore } from 'decoraft/server';

/** An object store in memory, for nodes in virtual time. */
export class Bucket implements ObjectStore {
  readonly url = 'test://bucket';
  readonly objects: Map<string, Uint8Array>;
  /** Rejects all requests. */
  isDown = false;
  /** Requests for matching keys never return. */
  hangs: RegExp | undefined;
  /** Objects with matching keys are stored without their last byte. */
  cuts: RegExp | undefined;
  requestCount = 0;

  /** @param objects The objects of another bucket, to give a node its own faults. */
  constructor(objects = new Map<string, Uint8Array>()) {
    this.objects = objects;
  }

  keys(pattern: RegExp): string[] {
    return [...this.objects.keys()].filter((key) => pattern.test(key)).toSorted();
  }

  async put(key: string, data: AsyncIterable<Uint8Array>, options?: Parameters<ObjectStore['put']>[2]) {
    await this.#request(key, options?.signal);
    const chunks = await Array.fromAsync(data);
    this.objects.set(key, Buffer.concat(chunks).subarray(0, this.cuts?.test(key) ? -1 : undefined));
  }

  async *get(key: string, signal?: AbortSignal) {
    await this.#request(key, signal);
    const object = this.objects.get(key);
    if (!object) throw new DecoraftError('NotFound', `${this.url}/${key} does not exist`);
    yield Uint8Array.from(object);
  }

  async list(folder: string, signal?: AbortSignal) {
    await this.#request(folder, signal);
    const keys = [...this.objects.keys()].filter((key) => key.startsWith(folder));
    return [...new Set(keys.map((key) => /^[^/]+\/?/.exec(key.slice(folder.length))![0]))].toSorted();
  }

  async delete(key: string, signal?: AbortSignal) {
    await this.#request(key, signal);
    this.objects.delete(key);
  }

  async #request(key: string, signal = new AbortController().signal): Promise<void> {
    signal.throwIfAborted();
    this.requestCount += 1;
    if (this.isDown) throw new DecoraftError('Unavailable', `${this.url} is down`);
    if (this.hangs?.test(key)) await rejectOnAbort(new Promise(() => undefined), signal);
  }
}
