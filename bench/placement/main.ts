/**
 * Measures placement with real processes: `npx tsx bench/placement/main.ts [PART…]`. See `PARTS`.
 * Each part takes one to three minutes.
 */
import { execFileSync } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { type Cluster, connect } from 'decoraft/client';
import { ClusterAdmin } from 'decoraft/server';
import { KeyValueClient } from '../../examples/key-value/src/generated/key-value.client.js';
import { freePeers, NodeProcess, until } from '../../test/support/node-process.js';
import { getProgramPath, TYPESCRIPT_FLAGS } from '../support/processes.js';

interface Measures {
  readonly cpuMs: number;
  readonly replicas: number;
  readonly led: readonly string[];
  readonly awake: number;
  readonly terms: number;
}

const LIMIT_MS = 120_000;
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
const getSpread = (values: readonly number[]): number => Math.max(...values) - Math.min(...values);
const formatSince = (startMs: number): string => `${((performance.now() - startMs) / 1_000).toFixed(1)} s`;

/** Node processes on empty disks. */
class Nodes {
  readonly processes: NodeProcess[] = [];
  readonly #options: object;
  #directory = '';
  #client: Cluster | undefined;

  constructor(options: object) {
    this.#options = options;
  }

  get addresses(): readonly string[] {
    return this.processes.map(({ address }) => address);
  }

  /** The first call creates the cluster; the nodes of later ones join it. */
  async add(ids: string): Promise<void> {
    this.#directory ||= await mkdtemp(join(tmpdir(), 'decoraft-placement-'));
    const peers = await freePeers(ids.split(''));
    const more = { ...this.#options, ...(this.processes.length > 0 && { join: this.addresses }) };
    const program = [...TYPESCRIPT_FLAGS, getProgramPath('placement/node')];
    for (const id of ids) {
      this.processes.push(new NodeProcess(id, join(this.#directory, id), peers, { program, more }));
      this.processes.at(-1)!.start();
    }
    this.#client ??= await connect(this.addresses, { connectTimeoutMs: LIMIT_MS });
  }

  measure(): Promise<readonly Measures[]> {
    const call = (address: string) => this.#client!.node(address).service('bench').call('measure', []);
    return Promise.all(this.addresses.map(call)) as Promise<Measures[]>;
  }

  async until(what: string, isMet: (all: readonly Measures[]) => boolean): Promise<readonly Measures[]> {
    const check = async () => {
      const all = await this.measure().catch(() => undefined);
      return all && isMet(all) ? all : pause(250, undefined);
    };
    return until(what, check, LIMIT_MS);
  }

  untilBalanced(groups: number): Promise<readonly Measures[]> {
    return this.until('the groups are balanced', (all) => {
      const [replicas, leaders] = [all.map((each) => each.replicas), all.map(({ led }) => led.length)];
      return (
        sum(replicas) === 3 * groups &&
        sum(leaders) === groups &&
        getSpread(replicas) < 2 &&
        getSpread(leaders) < 2
      );
    });
  }

  /** Kills all nodes, and starts them again. @returns The time of the start. */
  async restart(): Promise<number> {
    await Promise.all(this.processes.map((node) => node.kill()));
    for (const node of this.processes) node.start();
    return performance.now();
  }

  /** The mean of all nodes. */
  measureDiskKibibytes(): number {
    return (
      Number.parseInt(execFileSync('du', ['-sk', this.#directory], { encoding: 'utf8' })) /
      this.processes.length
    );
  }

  countLogLines(): number {
    return sum(this.processes.map(({ output }) => output.split('\n').length - 1));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.processes.map((node) => node.kill()));
    await this.#client?.close();
    if (process.env['VERBOSE']) for (const { output } of this.processes) console.log(output);
    await rm(this.#directory, { recursive: true, force: true });
  }
}

const describeCounts = (all: readonly Measures[]): string =>
  `replicas ${all.map(({ replicas }) => replicas).join('/')}, leaders ${all.map(({ led }) => led.length).join('/')}`;

const describeState = (all: readonly Measures[]) =>
  JSON.stringify(all.map(({ led, replicas, terms }) => [led, replicas, terms]));

async function spread(): Promise<void> {
  await using nodes = new Nodes({ placed: 100 });
  let startMs = performance.now();
  await nodes.add('abcde');
  console.log(
    `100 groups on 5 nodes: ${describeCounts(await nodes.untilBalanced(100))} after ${formatSince(startMs)}`,
  );
  startMs = await nodes.restart();
  console.log(
    `  after kill -9 of all: ${describeCounts(await nodes.untilBalanced(100))} after ${formatSince(startMs)}`,
  );
  const before = await nodes.until('all are idle', (all) => all.every(({ awake }) => awake === 0));
  console.log(`  all idle after ${formatSince(startMs)}`);
  await pause(20_000);
  console.log(
    `  in the next 20 s: ${describeState(await nodes.measure()) === describeState(before) ? 'no move, no election' : 'CHANGES'}`,
  );
}

async function thousand(kind: 'listed' | 'placed'): Promise<void> {
  await using nodes = new Nodes({ [kind]: 1_000 });
  // Leaders are handed to their preferred nodes meanwhile, so at most moments some group is between two.
  const untilLed = (seen = new Set<string>()) =>
    nodes.until('all have had a leader', (all) => {
      for (const group of all.flatMap(({ led }) => led)) seen.add(group);
      return seen.size === 1_000;
    });
  let startMs = performance.now();
  await nodes.add('abc');
  await untilLed();
  console.log(`1,000 ${kind} groups on 3 nodes: all have a leader after ${formatSince(startMs)}`);
  const before = await nodes.until('all are idle', (all) =>
    all.every(({ awake, replicas }) => awake === 0 && replicas === 1_000),
  );
  console.log(`  all idle after ${formatSince(startMs)}: ${describeCounts(before)}`);
  const lines = nodes.countLogLines();
  await pause(10_000);
  const cpuMs = sum((await nodes.measure()).map((each, at) => each.cpuMs - before[at]!.cpuMs)) / 3;
  const metrics = await (await fetch(`http://${nodes.addresses[0]}/metrics`)).text();
  console.log(
    `  idle: ${(cpuMs / 100).toFixed(1)} % of a core per node, ${nodes.countLogLines() - lines} log lines in 10 s, ` +
      `${metrics.split('\n').length} lines of metrics, ${Math.round(nodes.measureDiskKibibytes() / 1_000)} KiB of disk per group`,
  );
  startMs = await nodes.restart();
  await untilLed();
  console.log(`  after kill -9 of all: all have a leader after ${formatSince(startMs)}`);
}

/** Writes and subscribes in each group. Half of the clients are only given the address of the first node. */
async function scale(): Promise<void> {
  const GROUPS = 12;
  await using nodes = new Nodes({ placed: GROUPS });
  await nodes.add('abc');
  await nodes.untilBalanced(GROUPS);
  await using direct = await connect(nodes.addresses);
  await using single = await connect(nodes.addresses.slice(0, 1));
  const result = { commands: 0, failed: 0, wrongEvents: 0, longestMs: 0 };
  const stop = new AbortController();
  const work = async (at: number): Promise<void> => {
    const users = new KeyValueClient((at % 2 === 0 ? direct : single).group(`g${at}`), 'users');
    let [sent, received] = [0, 0];
    await users.onInserted(({ key }) => void (result.wrongEvents += Number(key !== String(received++))));
    for (; !stop.signal.aborted; await pause(20)) {
      const startMs = performance.now();
      await users.set(String(sent++), 'x'.repeat(200)).catch(() => (result.failed += 1));
      result.longestMs = Math.max(result.longestMs, Math.round(performance.now() - startMs));
      result.commands += 1;
    }
    await until('all events have arrived', () => received >= sent);
  };
  const working = Promise.all(Array.from({ length: GROUPS }, (_, at) => work(at)));
  const report = (what: string): void => {
    console.log(`  ${what}: ${JSON.stringify(result)}`);
    result.longestMs = 0;
  };
  console.log(`3 → 6 → 3 nodes with ${GROUPS} groups`);
  await pause(5_000);
  report('before');
  let startMs = performance.now();
  await nodes.add('def');
  report(`${describeCounts(await nodes.untilBalanced(GROUPS))} after ${formatSince(startMs)}`);
  startMs = performance.now();
  const admin = new ClusterAdmin({ addresses: nodes.addresses });
  for (const id of 'def') await admin.setDraining(id, true);
  await until('they are empty', async () => {
    const { nodes: all } = await pause(250).then(() => admin.getPlacement());
    return all.every(
      ({ isDraining, replicas, votesInMain }) => !isDraining || (replicas === 0 && !votesInMain),
    );
  });
  for (const node of nodes.processes.splice(3)) await admin.remove(node.id).then(() => node.kill('SIGTERM'));
  admin.close();
  const counts = describeCounts(await nodes.untilBalanced(GROUPS));
  const duration = formatSince(startMs);
  stop.abort();
  await working;
  report(`${counts} after ${duration}`);
}

/**
 * Two clients send the same commands, in batches of the same size. @param placed 0 uses the group `main`,
 * without placement.
 */
async function measureCost(ids: string, placed: number) {
  const [WARM_UP, COMMANDS, BATCH] = [100_000, 300_000, 100];
  await using nodes = new Nodes(placed > 0 ? { placed } : {});
  await nodes.add(ids);
  if (placed > 0) await nodes.untilBalanced(placed);
  await using one = await connect(nodes.addresses, { group: placed > 0 ? 'g0' : 'main' });
  await using other = await connect(nodes.addresses, { group: placed > 0 ? 'g1' : 'main' });
  const writeHalf = async (cluster: Cluster, from: number, to: number): Promise<void> => {
    const users = new KeyValueClient(cluster, 'users', { timeoutMs: LIMIT_MS });
    for (let first = from; first < to; first += 2 * BATCH)
      await Promise.all(
        Array.from({ length: BATCH }, (_, at) => users.set(String(first + at), 'x'.repeat(500))),
      );
  };
  const write = (from: number, to: number) =>
    Promise.all([writeHalf(one, from, to), writeHalf(other, from + BATCH, to)]);
  await write(0, WARM_UP);
  const before = await nodes.measure();
  await write(WARM_UP, WARM_UP + COMMANDS);
  const cpuMs = sum((await nodes.measure()).map((each, at) => each.cpuMs - before[at]!.cpuMs)) / ids.length;
  return { microseconds: (1_000 * cpuMs) / COMMANDS, mebibytes: nodes.measureDiskKibibytes() / 1_024 };
}

async function cost(): Promise<void> {
  const [three, six] = [await measureCost('abc', 0), await measureCost('abcdef', 2)];
  for (const [key, what] of [
    ['microseconds', 'µs of CPU per command'],
    ['mebibytes', 'MiB of disk'],
  ] as const) {
    const ratio = (six[key] / three[key]).toFixed(2);
    console.log(
      `${what}, per node: ${three[key].toFixed(1)} with 3 nodes and 1 group, ${six[key].toFixed(1)} with 6 and 2: ${ratio}`,
    );
  }
}

const PARTS = {
  spread,
  thousand: () => thousand('placed'),
  'thousand-listed': () => thousand('listed'),
  scale,
  cost,
};
const chosen = process.argv.slice(2);
for (const [name, run] of Object.entries(PARTS))
  if (chosen.length === 0 || chosen.includes(name)) await run();
