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
const PROBE_PAUSE_MS = 10;
const POLL_MS = 200;

/** Node processes with default settings, and a client. They use TLS if `DECORAFT_SECRET` is set. */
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
  static async start(flags: readonly string[] = [], ids?: readonly string[], more = {}): Promise<Rig> {
    const rig = new Rig(await mkdtemp(join(tmpdir(), 'decoraft-state-')), flags);
    const peers = await freePeers(ids);
    await Promise.all(Object.keys(peers).map((id) => rig.add(id, peers, more).whenReady()));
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
      { secret: process.env['DECORAFT_SECRET'] },
    );
  }

  call(node: NodeProcess, method: string): Promise<unknown> {
    return this.cluster.node(node.address).service('bench').call(method, [], LONG);
  }

  getStatuses(): Promise<NodeStatus[]> {
    return Promise.all(this.nodes.map((node) => this.call(node, 'status') as Promise<NodeStatus>));
  }

  /** Resolves when no automatic snapshot is due or in progress. */
  async takeSnapshots(): Promise<void> {
    const take = (node: NodeProcess) => this.call(node, 'takeSnapshot') as Promise<number>;
    const leader = this.nodes[(await this.getStatuses()).findIndex(({ isLeader }) => isLeader)]!;
    // The leader goes first: its comparison makes the followers take a further snapshot.
    const index = await take(leader);
    const followers = this.nodes.filter((node) => node !== leader);
    await Promise.all(followers.map((node) => this.waitFor(async () => (await take(node)) >= index)));
  }

  assertRunning(): void {
    for (const node of this.nodes) node.assertRunning();
  }

  /** Polls without a limit, because these benchmarks take minutes. Throws if a node exits. */
  async waitFor(condition: () => Promise<boolean>): Promise<void> {
    for (; ; await pause(POLL_MS)) {
      const isMet = await condition().catch(() => false);
      this.assertRunning();
      if (isMet) return;
    }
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

export interface Sample {
  readonly sentMs: number;
  readonly endMs: number;
  readonly isOk: boolean;
}

/** Repeats a call until the signal aborts. */
export async function probe(
  call: () => Promise<unknown>,
  signal: AbortSignal,
  getPauseMs = (): number => PROBE_PAUSE_MS,
): Promise<readonly Sample[]> {
  const samples: Sample[] = [];
  while (!signal.aborted) {
    const sentMs = performance.now();
    const [{ status }] = await Promise.allSettled([call()]);
    samples.push({ sentMs, endMs: performance.now(), isOk: status === 'fulfilled' });
    await pause(getPauseMs());
  }
  return samples;
}

/** Returns the time that the samples span, the slowest call, and the number of failures. */
export function summarize(samples: readonly Sample[]) {
  return {
    seconds: (samples.at(-1)!.endMs - samples[0]!.sentMs) / 1_000,
    slowestMs: samples.reduce((slowestMs, { endMs, sentMs }) => Math.max(slowestMs, endMs - sentMs), 0),
    failed: samples.filter(({ isOk }) => !isOk).length,
  };
}

/** About 130 bytes as JSON. */
export function createCustomer(at: number): Customer {
  const address = { street: `${at} Long Street`, city: 'Bern', zip: '3000' };
  return { id: `customer-${at}`, email: `customer-${at}@example.com`, balance: at, address };
}
