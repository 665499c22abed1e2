import { type Cluster, connect } from 'decoraft/client';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { freePeers, NodeProcess } from '../../test/support/node-process.js';
import { getProgramPath, TYPESCRIPT_FLAGS } from '../support/processes.js';
import type { Customer } from './records.machine.js';
import type { NodeStatus } from './node.js';

const LONG = { timeoutMs: 1_800_000 };

/** Three node processes with default settings, and a client. */
export class Rig implements AsyncDisposable {
  readonly nodes: NodeProcess[] = [];
  cluster!: Cluster;
  readonly #directory: string;
  readonly #flags: readonly string[];

  private constructor(directory: string, flags: readonly string[]) {
    this.#directory = directory;
    this.#flags = flags;
  }

  /** @param flags The flags of each Node.js process. */
  static async start(flags: readonly string[] = []): Promise<Rig> {
    const rig = new Rig(await mkdtemp(join(tmpdir(), 'decoraft-state-')), flags);
    const peers = await freePeers();
    await Promise.all(Object.keys(peers).map((id) => rig.add(id, peers).whenReady()));
    rig.cluster = await rig.connect();
    return rig;
  }

  add(id: string, peers: Readonly<Record<string, string>>, more = {}): NodeProcess {
    const program = [...this.#flags, ...TYPESCRIPT_FLAGS, getProgramPath('state/node')];
    const node = new NodeProcess(id, join(this.#directory, id), peers, { program, more });
    node.start();
    this.nodes.push(node);
    return node;
  }

  connect(): Promise<Cluster> {
    return connect(
      this.nodes.map(({ address }) => address),
      { onSessionExpired: 'renew' },
    );
  }

  call(node: NodeProcess, method: string): Promise<unknown> {
    return this.cluster.node(node.address).service('bench').call(method, [], LONG);
  }

  getStatuses(): Promise<NodeStatus[]> {
    return Promise.all(this.nodes.map((node) => this.call(node, 'status') as Promise<NodeStatus>));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster.close();
    await Promise.all(this.nodes.map((node) => node.kill()));
    await rm(this.#directory, { recursive: true, force: true });
  }
}

/** Calls `call` with the numbers from `first` to below `end`, with `inFlight` calls at a time. */
export async function callEach(
  first: number,
  end: number,
  inFlight: number,
  call: (at: number) => Promise<unknown>,
): Promise<void> {
  let next = first;
  const runLane = async (): Promise<void> => {
    while (next < end) await call(next++);
  };
  await Promise.all(Array.from({ length: inFlight }, runLane));
}

/** Repeats `call` while `work` runs. Returns the duration of the work, the slowest call, and the failures. */
export async function probeDuring(call: () => Promise<unknown>, work: () => Promise<unknown>) {
  const result = { seconds: 0, slowestMs: 0, failed: 0 };
  const probe = async (): Promise<void> => {
    while (result.seconds === 0) {
      const sentMs = performance.now();
      await call().catch(() => (result.failed += 1));
      result.slowestMs = Math.max(result.slowestMs, performance.now() - sentMs);
      await pause(10);
    }
  };
  const startMs = performance.now();
  await Promise.all([
    probe(),
    work().finally(() => (result.seconds = (performance.now() - startMs) / 1_000)),
  ]);
  return result;
}

/** Polls without a limit: these benchmarks take minutes. */
export async function waitFor(condition: () => Promise<boolean>): Promise<void> {
  while (!(await condition().catch(() => false))) await pause(200);
}

/** About 130 bytes as JSON. */
export function createCustomer(at: number): Customer {
  const address = { street: `${at} Long Street`, city: 'Bern', zip: '3000' };
  return { id: `customer-${at}`, email: `customer-${at}@example.com`, balance: at, address };
}
