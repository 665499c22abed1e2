import { DecoraftError } from 'decoraft';
import { concatBytes, seededRandom } from 'decoraft/internal/base';
import { GroupBackup } from 'decoraft/internal/features/backup';
import type { HostSettings } from 'decoraft/internal/host';
import { durableStorage } from 'decoraft/internal/storage';
import { SimulatedDisk } from 'decoraft/internal/storage/simulated';
import type { BackupOptions, ObjectStore } from 'decoraft/server';
import { onTestFinished } from 'vitest';
import { Counter } from '../../../examples/counter/src/counter.machine.js';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { SEED } from '../../support/seeds.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { readCatalogs, replayInto } from './read-archive.js';

const IDS = ['a', 'b', 'c'] as const;
const STEP_MS = 50;

/** The path from nodes to a store. It tracks its requests, so that virtual time can wait for a real store. */
class Mount implements ObjectStore {
  readonly url = 'test://mount';
  readonly pending = new Set<Promise<unknown>>();
  /** A test replaces the store to mount another volume at the same URL. */
  store: ObjectStore;
  isDown = false;

  constructor(store: ObjectStore) {
    this.store = store;
  }

  async put(key: string, data: AsyncIterable<Uint8Array>): Promise<void> {
    // Reading a snapshot takes virtual time.
    const bytes = await readAll(data);
    async function* getChunks(): AsyncGenerator<Uint8Array> {
      yield bytes;
    }
    await this.#request(() => this.store.put(key, getChunks()));
  }

  async *get(key: string): AsyncGenerator<Uint8Array> {
    yield await this.#request(() => readAll(this.store.get(key)));
  }

  list(folder: string): Promise<readonly string[]> {
    return this.#request(() => this.store.list(folder));
  }

  delete(key: string): Promise<void> {
    return this.#request(() => this.store.delete(key));
  }

  async #request<Result>(send: () => Promise<Result>): Promise<Result> {
    if (this.isDown) throw new DecoraftError('Unavailable', `${this.url} is down`);
    const request = send();
    this.pending.add(request);
    return request.finally(() => this.pending.delete(request));
  }
}

async function readAll(chunks: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const all = await Array.fromAsync(chunks);
  return concatBytes(all);
}

export async function listKeys(store: ObjectStore, pattern = /./, folder = ''): Promise<readonly string[]> {
  const keys: string[] = [];
  for (const name of await store.list(folder))
    keys.push(...(name.endsWith('/') ? await listKeys(store, pattern, folder + name) : [folder + name]));
  return keys.filter((key) => pattern.test(key));
}

/** Returns the latest value of the counter in each history of the main group, in ascending order. */
export async function restoreAll(to: ObjectStore, key?: string): Promise<readonly number[]> {
  const values: number[] = [];
  for (const catalog of await readCatalogs({ to, ...(key && { key }) }))
    values.push((await replayInto(catalog, 'counter', new Counter())).current());
  return values.toSorted((left, right) => left - right);
}

interface SiteOptions {
  readonly ids?: readonly string[];
  readonly settings?: Partial<HostSettings>;
  readonly backup?: BackupOptions;
  /** The stores of the nodes that do not see the common one. */
  readonly stores?: Readonly<Record<string, ObjectStore>>;
  /** The site whose disks this one boots from. */
  readonly original?: Site;
}

/** A cluster in virtual time that backs up to any store, and whose disks can be cloned. */
export class Site {
  readonly cluster: VirtualCluster;
  readonly ids: readonly string[];
  readonly mounts: Readonly<Record<string, Mount>>;
  /** Applies to each node from its next start. */
  backup: BackupOptions;
  readonly #disks = new Map<string, SimulatedDisk>();

  /** Copies the disks of `original` at once, but starts no node. */
  constructor(store: ObjectStore, { backup = {}, original, stores, ...options }: SiteOptions = {}) {
    this.ids = options.ids ?? original?.ids ?? IDS;
    this.backup = backup;
    this.mounts = Object.fromEntries(this.ids.map((id) => [id, new Mount(stores?.[id] ?? store)]));
    this.cluster = new VirtualCluster(options.settings, {
      random: seededRandom(original ? SEED + 1 : SEED),
      beforeStep: () => this.#awaitStore(),
      backup: (id) => ({ ...this.backup, to: this.mounts[id]! }),
      getStorage: (id) => {
        const disk = new SimulatedDisk();
        for (const [path, content] of (original && original.#disks.get(id)?.snapshot()) ?? [])
          if (!path.includes('lock')) disk.put(path, content.slice());
        this.#disks.set(id, disk);
        return durableStorage('/data', { disk: disk.forProcess(), segmentBytes: 16_384 });
      },
    });
    if (original) this.cluster.clock.advance(original.cluster.clock.now() - this.cluster.clock.now());
    onTestFinished(() => this.cluster.close());
  }

  /** Starts all nodes, and lets the first one lead and upload. */
  async start(): Promise<this> {
    const peers = Object.fromEntries(this.ids.map((id) => [id, this.cluster.address(id)]));
    for (const id of this.ids) await this.cluster.startNode(id, { peers });
    await this.lead('a');
    return this;
  }

  async stop(): Promise<void> {
    await this.cluster.closeNode(...this.ids);
  }

  async restart(): Promise<void> {
    await this.stop();
    await this.start();
  }

  async lead(id: string): Promise<void> {
    await this.cluster.leadBy(id);
    await this.pass(3_000);
  }

  async add(amount: number, times = 1): Promise<void> {
    const addresses = [...this.cluster.nodes.keys()].map((id) => this.cluster.address(id));
    const counter = new CounterClient(await this.cluster.connect({}, addresses), 'counter');
    for (let left = times; left > 0; left--) await this.cluster.during(counter.add(amount));
  }

  pass(durationMs: number): Promise<void> {
    return this.cluster.pass(durationMs, STEP_MS);
  }

  setDown(isDown: boolean): void {
    for (const mount of Object.values(this.mounts)) mount.isDown = isDown;
  }

  /** The problem that `decoraft status` prints. */
  get problem(): string | undefined {
    const leader = [...this.cluster.nodes.values()].find(({ raft }) => raft.isLeader)!;
    return leader.raft.groupStatus.findPart(GroupBackup)!.state.problem;
  }

  async #awaitStore(): Promise<void> {
    for (const { pending } of Object.values(this.mounts)) await Promise.allSettled(pending);
  }
}
