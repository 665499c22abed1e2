import { deepStrictEqual } from 'node:assert';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from 'decoraft/client';

/** The generated client of one entity of the project. */
export interface KeyValue {
  set(value: string): Promise<string | null>;
  read(): Promise<string | null>;
  with(options: { consistency: 'linearizable' }): KeyValue;
}

export interface Store {
  get(key: string): KeyValue;
}

export interface Client {
  readonly cluster: Cluster;
  readonly store: Store;
}

const PAUSE_MS = 25;
const READS_IN_FLIGHT = 200;

/** Clients with default options that write new keys and read them. They never repeat a call themselves. */
export class Load {
  readonly acknowledged: string[] = [];
  /** Writes that ran twice, and reads that missed the client's own write. */
  readonly violations: string[] = [];
  #period = { calls: 0, slowestMs: 0, failures: [] as string[] };
  readonly #inFlight = new Set<Promise<void>>();
  readonly #loops: readonly Promise<void>[];
  #isStopped = false;

  constructor(clients: readonly Client[]) {
    this.#loops = clients.map((client, at) => this.#run(client, at));
  }

  /** Waits for the calls in flight, and returns the results since the last call. */
  async endPeriod() {
    await Promise.all(this.#inFlight);
    const period = this.#period;
    this.#period = { calls: 0, slowestMs: 0, failures: [] };
    return period;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
  }

  async #run({ cluster, store }: Client, number: number): Promise<void> {
    for (let round = 0; !this.#isStopped; round++) {
      const work = this.#writeAndRead(store, `${number}/${round}`).catch(
        (error: unknown) => void this.#period.failures.push(String(error)),
      );
      this.#inFlight.add(work);
      await work;
      this.#inFlight.delete(work);
      await pause(PAUSE_MS);
    }
    await cluster.close();
  }

  async #writeAndRead(store: Store, key: string): Promise<void> {
    if ((await this.#measure(store.get(key).set(key))) !== null)
      this.violations.push(`${key} was written twice`);
    this.acknowledged.push(key);
    if ((await this.#measure(store.get(key).read())) !== key) this.violations.push(`${key} was not read`);
  }

  #measure<Result>(call: Promise<Result>): Promise<Result> {
    const startMs = performance.now();
    return call.finally(() => {
      this.#period.calls++;
      this.#period.slowestMs = Math.max(this.#period.slowestMs, performance.now() - startMs);
    });
  }
}

/** Throws if a key is missing. Closes the client. */
export async function assertStored({ cluster, store }: Client, keys: readonly string[]): Promise<void> {
  const read = (key: string) => store.get(key).with({ consistency: 'linearizable' }).read();
  for (let at = 0; at < keys.length; at += READS_IN_FLIGHT) {
    const some = keys.slice(at, at + READS_IN_FLIGHT);
    deepStrictEqual(await Promise.all(some.map(read)), some);
  }
  await cluster.close();
}
