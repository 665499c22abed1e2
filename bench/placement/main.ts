/**
 * Measures placement with real processes: `npm run bench -- placement [PART…]`. See `PARTS`.
 * Each part takes one to three minutes.
 */
import { spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { type Cluster, connect } from 'decoraft/client';
import { openPlacement } from 'decoraft/features/placement';
import { getSlot, SLOT_COUNT } from 'decoraft/internal/protocol';
import { ClusterAdmin } from 'decoraft/server';
import { KeyValueClient } from '../../examples/key-value/src/generated/key-value.client.js';
import { freePeers, NodeProcess, until } from '../../test/support/node-process.js';
import { NoteClient } from '../state/generated/note.client.js';
import { RoomClient } from '../state/generated/room.client.js';
import { callEach } from '../state/rig.js';
import { getProgramPath, TYPESCRIPT_FLAGS } from '../support/processes.js';
import { median } from '../support/quantiles.js';

interface Measures {
  readonly cpuMs: number;
  readonly replicas: number;
  readonly led: readonly string[];
  readonly terms: number;
}

const LIMIT_MS = 600_000;
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
const mean = (values: readonly number[]): number => sum(values) / values.length;
const list = (values: readonly number[]): string => values.map(Math.round).join('/');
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

  /** Splits the group `g0`. */
  async split(): Promise<void> {
    await this.#client!.node(this.addresses[0]!).service('bench').call('split', [], { timeoutMs: LIMIT_MS });
  }

  /** Adds three nodes, and splits the group `g0`. */
  async growAndSplit(): Promise<void> {
    await this.add('def');
    await this.untilBalanced(1);
    const startMs = performance.now();
    await this.split();
    console.log(`  split in ${formatSince(startMs)}: ${describeCounts(await this.untilBalanced(2))}`);
  }

  /** Kills all nodes, and starts them again. @returns The time of the start. */
  async restart(): Promise<number> {
    await Promise.all(this.processes.map((node) => node.kill()));
    for (const node of this.processes) node.start();
    return performance.now();
  }

  /** By node. */
  measureDiskKibibytes(): readonly number[] {
    // `du` fails if a file vanishes meanwhile, but its sum is still right.
    return this.processes.map(({ dataDir }) =>
      Number.parseInt(spawnSync('du', ['-sk', dataDir]).stdout.toString()),
    );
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
  await pause(5_000);
  const before = await nodes.measure();
  await pause(20_000);
  console.log(
    `  in the next 20 s: ${describeState(await nodes.measure()) === describeState(before) ? 'no move, no election' : 'CHANGES'}`,
  );
}

/** Splits a group into 64 parts on three nodes, and measures them while no client calls. */
async function idle(): Promise<void> {
  await using nodes = new Nodes({ placed: 1, hasEntities: true });
  await nodes.add('abc');
  for (let parts = 1; parts < 64; parts++) await nodes.split();
  await nodes.untilBalanced(64);
  await pause(10_000);
  const before = await nodes.measure();
  await pause(20_000);
  const percents = (await nodes.measure()).map(({ cpuMs }, at) => (cpuMs - before[at]!.cpuMs) / 200);
  console.log(`64 idle parts on 3 nodes: ${list(percents)} % of a core`);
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
  for (const id of 'def') await openPlacement(admin).setDraining(id, true);
  await until('they are empty', async () => {
    const { nodes: all } = await pause(250).then(() => openPlacement(admin).overview());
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
  return { microseconds: (1_000 * cpuMs) / COMMANDS, mebibytes: mean(nodes.measureDiskKibibytes()) / 1_024 };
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

/** Like `cost`, for one cluster before and after a split. One client rewrites random entities. */
async function splitCost(): Promise<void> {
  const [ENTITIES, COMMANDS, IN_FLIGHT] = [100_000, 160_000, 1_000];
  await using nodes = new Nodes({ placed: 1, hasEntities: true });
  await nodes.add('abc');
  await nodes.untilBalanced(1);
  await using cluster = await connect(nodes.addresses, { group: 'g0' });
  const notes = NoteClient.entities(cluster, 'notes', { timeoutMs: LIMIT_MS });
  const write = (at: number) => notes.get(`note-${at}`).write('x'.repeat(500));
  const rewrite = (count: number) => callEach(0, count, IN_FLIGHT, () => write(randomInt(ENTITIES)));
  const measureDisk = () => nodes.measureDiskKibibytes().map((each) => each / 1_024);
  const measure = async () => {
    await rewrite(COMMANDS / 4);
    const before = await nodes.measure();
    // The log grows between snapshots, so one moment says little.
    const disks: (readonly number[])[] = [];
    while (disks.length < 20) disks.push(await rewrite(COMMANDS / 20).then(measureDisk));
    const cpu = (await nodes.measure()).map(
      ({ cpuMs }, at) => (1_000 * (cpuMs - before[at]!.cpuMs)) / COMMANDS,
    );
    const disk = cpu.map((_, at) => mean(disks.map((each) => each[at]!)));
    console.log(`  by node: ${list(cpu)} µs of CPU per command, ${list(disk)} MiB of disk`);
    return { cpu: mean(cpu), disk: mean(disk) };
  };
  console.log(`${ENTITIES} entities on 3 nodes in 1 group, then on 6 in 2`);
  await callEach(0, ENTITIES, IN_FLIGHT, write);
  const three = await measure();
  await nodes.growAndSplit();
  for (let seconds = 0; seconds <= 40; seconds += await pause(10_000, 10))
    console.log(`  ${seconds} s later, without commands: ${list(measureDisk())} MiB`);
  const six = await measure();
  console.log(
    `  ratios: CPU ${(six.cpu / three.cpu).toFixed(2)}, disk ${(six.disk / three.disk).toFixed(2)}`,
  );
}

/** Messages between entities of a split group. The latency is from the call to the event of the receiver. */
async function messages(): Promise<void> {
  const [ROOMS, MESSAGES, IN_FLIGHT] = [2_000, 15_000, 500];
  await using nodes = new Nodes({ placed: 1, hasEntities: true });
  await nodes.add('abc');
  await nodes.untilBalanced(1);
  await nodes.growAndSplit();
  await using cluster = await connect(nodes.addresses, { group: 'g0' });
  const rooms = RoomClient.entities(cluster, 'rooms', { timeoutMs: LIMIT_MS });
  const keys = Array.from({ length: ROOMS }, (_, at) => `room-${at}`);
  const parent = keys.filter((key) => getSlot(key) < SLOT_COUNT / 2);
  const child = keys.filter((key) => !parent.includes(key));
  const tell = (to: string, at = 0) => rooms.get(parent[at % parent.length]!).tell(to, '');
  const getCpuMs = async () => sum((await nodes.measure()).map(({ cpuMs }) => cpuMs));
  for (let round = 0; round < 3; round++) {
    for (const [what, [probe = '', ...others]] of Object.entries({
      'within a group': parent,
      'to a child': child,
    })) {
      let onArrived: (() => void) | undefined;
      const unsubscribe = await rooms.get(probe).onPosted(() => onArrived?.());
      const measureOne = async (): Promise<number> => {
        const sentMs = performance.now();
        await Promise.all([new Promise<void>((resolve) => (onArrived = resolve)), tell(probe)]);
        return performance.now() - sentMs;
      };
      const [cpuMs, startMs] = [await getCpuMs(), performance.now()];
      await callEach(0, MESSAGES, IN_FLIGHT, (at) => tell(others[at % others.length]!, at));
      // This message queues up after the others.
      await measureOne();
      const perSecond = (1_000 * MESSAGES) / (performance.now() - startMs);
      const microseconds = (1_000 * ((await getCpuMs()) - cpuMs)) / MESSAGES;
      const latenciesMs: number[] = [];
      while (latenciesMs.length < 30) latenciesMs.push(await pause(randomInt(50)).then(measureOne));
      await unsubscribe();
      console.log(
        `${what}: ${Math.round(perSecond)} messages/s, ${Math.round(microseconds)} µs of CPU on all nodes; alone, a median of ${median(latenciesMs).toFixed(1)} ms`,
      );
    }
  }
}

const PARTS = {
  spread,
  idle,
  scale,
  cost,
  'split-cost': splitCost,
  messages,
};
const chosen = process.argv.slice(2);
for (const [name, run] of Object.entries(PARTS))
  if (chosen.length === 0 || chosen.includes(name)) await run();
