/** The production build of the React starter, with one process for each node. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from 'decoraft/client';
import { openPlacement, type PlacementOverview } from 'decoraft/features/placement';
import { ClusterAdmin, createSecret } from 'decoraft/server';
import { Project } from '../../test/project/project.js';
import { freePeers } from '../../test/support/node-process.js';
import { Rig } from '../durable/rig.js';
import { readCpuMs } from '../support/cpu.js';

/** Also the number of hosts, which are zones of this one computer. */
export const NODES_PER_PART = 3;

export interface SiteNode {
  readonly id: string;
  readonly address: string;
  /** The node's web server, through which browsers log in and connect. */
  readonly webAddress: string;
  readonly pid: number;
}

/** The work of one node. `entries` are those that it has applied, and `listRuns` the runs of `Team.tasks`. */
export type Counters = Readonly<Record<'cpuMs' | 'wakeUps' | 'writes' | 'entries' | 'listRuns', number>>;

export interface Measurement {
  /** The number of steps. */
  readonly count: number;
  readonly seconds: number;
  readonly byNode: readonly Counters[];
}

/** Creates the starter as a user does, releases it, and compiles its server. */
export async function buildStarter(): Promise<Project> {
  const project = new Project({});
  process.on('exit', () => project.remove());
  project.remove('package.json');
  await project.decoraft('init --react');
  await project.decoraft('release');
  const compiler = project.path('node_modules/typescript-7/bin/tsc');
  const output = ['--noEmit', 'false', '--rootDir', 'src', '--outDir', 'dist'];
  execFileSync(process.execPath, [compiler, ...output], { cwd: project.root, stdio: 'inherit' });
  return project;
}

export class Site implements AsyncDisposable {
  readonly secret = createSecret();
  readonly nodes: SiteNode[] = [];
  readonly project: Project;
  readonly #rig = new Rig();

  constructor(project: Project) {
    this.project = project;
  }

  get addresses(): string[] {
    return this.nodes.map(({ address }) => address);
  }

  /** Starts the nodes. If there are more than three, splits the teams until each part has three nodes of its own. */
  async start(nodeCount: number): Promise<void> {
    await this.#startNodes(nodeCount);
    if (nodeCount === NODES_PER_PART) return;
    while ((await this.#whenSettled()).groups.length < nodeCount / NODES_PER_PART)
      await this.#withAdmin((admin) => openPlacement(admin).startSplit('main'));
  }

  /** Returns the groups of each node. */
  async describeRoles(): Promise<readonly string[]> {
    await using cluster = await connect(this.addresses, { secret: this.secret });
    const { leader } = await cluster.info();
    const { groups } = await this.#whenSettled();
    return this.nodes.map(({ id }) => {
      const part = groups.find(({ nodes }) => nodes.includes(id));
      const partRole = part && `${part.leader === id ? 'leads' : 'follows'} ${part.name}`;
      return [id === leader && 'leads main', partRole].filter(Boolean).join(', ');
    });
  }

  /** Returns what each node does during `work`, which resolves with its number of actions. */
  async measure(work: () => Promise<number>): Promise<Measurement> {
    // The requests for the metrics must not count as work.
    const metricsBefore = await Promise.all(this.nodes.map(fetchMetrics));
    const before = this.nodes.map((node, at) => ({ ...metricsBefore[at]!, ...readProcess(node) }));
    const startMs = performance.now();
    const count = await work();
    const seconds = (performance.now() - startMs) / 1_000;
    const processes = this.nodes.map(readProcess);
    const metrics = await Promise.all(this.nodes.map(fetchMetrics));
    const byNode = before.map((first, at) => {
      const last = { ...metrics[at]!, ...processes[at]! };
      return mapCounters((name) => last[name] - first[name]);
    });
    return { count, seconds, byNode };
  }

  /** Returns the resident memory of each node. */
  listMemoryMb(): readonly number[] {
    return this.nodes.map(({ pid }) => Math.round((1_024 * readStatus(pid, 'VmRSS')) / 1e6));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#rig[Symbol.asyncDispose]();
  }

  async #startNodes(nodeCount: number): Promise<void> {
    const peers = Object.entries(await freePeers(Array.from({ length: nodeCount }, (_, at) => `n${at + 1}`)));
    for (const [id, address] of peers) {
      const webAddress = (await freePeers([id]))[id]!;
      const { pid } = this.#rig.start([process.execPath, this.project.path('dist/node.js')], {
        DECORAFT_ID: id,
        DECORAFT_PEERS: peers.map((peer) => peer.join('=')).join(),
        DECORAFT_DATA: join(this.#rig.directory, id),
        DECORAFT_ZONE: `host${this.nodes.length % NODES_PER_PART}`,
        DECORAFT_SECRET: this.secret,
        BETTER_AUTH_SECRET: this.secret,
        PAGE_ORIGIN: `http://${webAddress}`,
        PORT: webAddress.split(':')[1]!,
      });
      this.nodes.push({ id, address, webAddress, pid: pid! });
    }
    for (const address of this.addresses) await this.#rig.request(`http://${address}/readyz`);
  }

  /** Resolves when no split runs, and no replica or leader is about to move. */
  #whenSettled(): Promise<PlacementOverview> {
    return this.#rig.until('the parts have settled', async () => {
      await pause(500);
      const overview = await this.#withAdmin((admin) => openPlacement(admin).overview());
      const hasSettled = overview.groups.every(
        ({ joining, leader, leaving, nodes, split }) =>
          split?.isDone && leader === nodes[0] && joining.length + leaving.length === 0,
      );
      return hasSettled && overview.nodes.every(({ replicas }) => replicas <= 1) && overview;
    });
  }

  async #withAdmin<Result>(call: (admin: ClusterAdmin) => Promise<Result>): Promise<Result> {
    const admin = new ClusterAdmin({ addresses: this.addresses, secret: this.secret });
    return call(admin).finally(() => admin.close());
  }
}

export function mapCounters(getValue: (name: keyof Counters) => number): Counters {
  return {
    cpuMs: getValue('cpuMs'),
    wakeUps: getValue('wakeUps'),
    writes: getValue('writes'),
    entries: getValue('entries'),
    listRuns: getValue('listRuns'),
  };
}

/** The wake-ups are those of the main thread. The writes are system calls, to sockets and files alike. */
function readProcess({ pid }: SiteNode): Pick<Counters, 'cpuMs' | 'wakeUps' | 'writes'> {
  return {
    cpuMs: readCpuMs([pid]),
    wakeUps: readStatus(pid, 'voluntary_ctxt_switches'),
    writes: sumMatches(readFileSync(`/proc/${pid}/io`, 'utf8'), /^syscw: (\d+)/gm),
  };
}

function readStatus(pid: number, name: string): number {
  return sumMatches(readFileSync(`/proc/${pid}/status`, 'utf8'), new RegExp(`^${name}:\\s*(\\d+)`, 'gm'));
}

async function fetchMetrics({ address }: SiteNode): Promise<Pick<Counters, 'entries' | 'listRuns'>> {
  const text = await (await fetch(`http://${address}/metrics`)).text();
  return {
    entries: sumMatches(text, /^decoraft_applied_index\S* (\d+)/gm),
    listRuns: sumMatches(text, /^decoraft_method_runs_total\S*method="tasks",kind="live"\S* (\d+)/gm),
  };
}

function sumMatches(text: string, pattern: RegExp): number {
  return [...text.matchAll(pattern)].reduce((sum, [, number]) => sum + Number(number), 0);
}
