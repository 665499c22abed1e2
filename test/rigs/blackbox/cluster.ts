import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { connect } from 'decoraft/client';
import { StateHashes } from 'decoraft/internal/testing';
import { NodeProcess, until } from '../../support/node-process.js';
import type { FaultyNetwork } from './network/faulty-network.js';
import type { NodeProbe } from './processes/names.js';

const PROGRAM = fileURLToPath(new URL('processes/dist/node.js', import.meta.url));
/** Maximum characters of output kept for each node. */
const OUTPUT_SHOWN = process.env['DECORAFT_TEST_BLACKBOX_LOG'] === undefined ? 10_000 : 10_000_000;
const EQUAL_LIMIT_MS = 60_000;
/** Small, so that a few seconds include snapshots, compaction and followers that need a snapshot. */
const SETTINGS = {
  snapshotEntries: 1_000,
  snapshotBytes: 65_536,
  stateCheckEntries: 500,
  leaseReads: true,
};
const STORAGE = { segmentBytes: 262_144, cacheBytes: 65_536 };

export interface NodesOptions {
  readonly directory: string;
  readonly peers: Readonly<Record<string, string>>;
  readonly network: FaultyNetwork;
  /** Arguments of `node` for a program that calls `runNode`. Default: a node with the journal. */
  readonly program?: readonly string[];
}

/** The nodes, as processes that connect through the faulty network. */
export class Nodes {
  readonly processes: readonly NodeProcess[];

  constructor({ directory, network, peers, program = [PROGRAM] }: NodesOptions) {
    const ids = Object.keys(peers);
    const routes = Object.fromEntries(ids.map((id) => [id, network.getRoutes(id)]));
    const more = { settings: SETTINGS, storage: STORAGE, routes };
    this.processes = ids.map((id) => new NodeProcess(id, join(directory, id), peers, { program, more }));
  }

  start(): void {
    for (const node of this.processes) node.start();
  }

  async kill(): Promise<void> {
    await Promise.all(this.processes.map((node) => node.kill()));
  }

  /** The leader of the highest term reported so far. */
  leader(): string {
    const led = this.processes.map(({ id, output }) => ({ id, term: lastTermIn(output) }));
    return led.toSorted((left, right) => right.term - left.term)[0]?.id ?? '';
  }

  get elections(): number {
    return this.processes.reduce((sum, { output }) => sum + output.split('LEADS ').length - 1, 0);
  }

  /** Slowest start of any node so far. Indicates how much a busy computer prolongs outages. */
  get slowestStartMs(): number {
    const starts = this.processes.flatMap(({ output }) => [...output.matchAll(/^STARTED (\d+)$/gm)]);
    return Math.max(0, ...starts.map(([, durationMs]) => Number(durationMs)));
  }

  /** Output of nodes that failed or diverged. */
  get problems(): readonly string[] {
    return this.processes.flatMap(({ id, output }) =>
      output
        .split('\n')
        .filter((line) => /^(FAILED|DIVERGED)/.test(line))
        .map((line) => `${id}: ${line}`),
    );
  }

  get output(): string {
    return this.processes.map(({ id, output }) => `--- ${id}\n${output.slice(-OUTPUT_SHOWN)}`).join('\n');
  }

  /**
   * Waits until all nodes have applied the same entries. Throws if their states differ or the time limit
   * passes.
   */
  async assertEqual(): Promise<readonly NodeProbe[]> {
    const hashes = new StateHashes();
    const doors = await Promise.all(
      this.processes.map(async ({ address, id }) => {
        const door = await connect([address], { connectTimeoutMs: EQUAL_LIMIT_MS });
        return { id, door, service: door.node(address).service('probe') };
      }),
    );
    try {
      const probeAll = async (): Promise<readonly NodeProbe[] | undefined> => {
        const probes = await Promise.all(
          doors.map(async ({ id, service }) => {
            const probe = (await service.call('probe')) as NodeProbe;
            hashes.applied(id, probe.applied, probe.hash);
            return probe;
          }),
        );
        return probes.every(({ applied }) => applied === probes[0]?.applied) ? probes : undefined;
      };
      return await until('all nodes have applied the same', probeAll, EQUAL_LIMIT_MS);
    } finally {
      await Promise.all(doors.map(({ door }) => door.close()));
    }
  }
}

function lastTermIn(output: string): number {
  const place = output.lastIndexOf('LEADS ');
  return place === -1 ? 0 : Number.parseInt(output.slice(place + 'LEADS '.length), 10);
}
