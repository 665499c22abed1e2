/**
 * `npm run drill -- hosts`: runs the command of the systemd unit of `decoraft init` on hosts that are Linux namespaces.
 * While clients write, it follows the procedures in docs/operations for a list of peers, and cuts the power. Needs user
 * namespaces and iproute2. The drills in `engines/` cover releases and rollbacks.
 */
import { deepStrictEqual, match, ok } from 'node:assert';
import { exec } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { type Cluster, connect } from 'decoraft/client';
import { until } from '../../support/node-process.js';
import { assertStored, type Client, Load, type Store } from './load.js';
import { getDataDirectory, Host, type Instance, Network } from './namespaces.js';
import { readUnit, type Unit } from './systemd-unit.js';

const LIMIT_MS = 120_000;
const CLIENTS = 4;
const root = fileURLToPath(new URL('../../../', import.meta.url));
const directory = mkdtempSync(join(tmpdir(), 'decoraft-drill-'));
const project = join(directory, 'shop');
const secret = randomBytes(32).toString('base64url');
const network = new Network(directory);

async function run(command: string, cwd = directory): Promise<void> {
  const local = command.replace('npx decoraft', `node ${join(root, 'packages/cli/dist/main.js')}`);
  await promisify(exec)(local, { cwd, env: { ...process.env, DECORAFT_SECRET: secret } });
}

/** Builds a new project with the packages of this repository. */
async function build(): Promise<void> {
  symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'));
  await run(`npx decoraft init ${project} --systemd`);
  await run('npx decoraft release && npx tsc --noEmit false --rootDir src --outDir dist', project);
}

/** Starts and stops the hosts. */
class Deployment {
  replicas: number;
  /** Part of the addresses of hosts that start from now on. */
  subnet = 0;
  readonly hosts = new Map<number, Host>();
  readonly stops: { readonly durationMs: number; readonly wasLeader: boolean }[] = [];
  readonly #unit: Unit;
  readonly #volumes = mkdtempSync(join(directory, 'volumes-'));

  constructor(unit: Unit) {
    this.#unit = unit;
    this.replicas = unit.replicas;
  }

  get ordinals(): readonly number[] {
    return Array.from({ length: this.replicas }, (_, at) => at);
  }

  get addresses(): readonly string[] {
    return this.ordinals.map((ordinal) => `${this.describe(ordinal).names[0]}:2100`);
  }

  describe(ordinal: number): Instance {
    return this.#unit.describe(
      ordinal,
      this.ordinals.map((at) => `10.0.${this.subnet}.${at + 1}`),
    );
  }

  getVolume(ordinal: number): string {
    return join(this.#volumes, `${ordinal}`);
  }

  start(...ordinals: readonly number[]): void {
    for (const ordinal of ordinals) {
      const ip = `10.0.${this.subnet}.${ordinal + 1}`;
      const [instance, volume] = [this.describe(ordinal), this.getVolume(ordinal)];
      this.hosts.set(ordinal, new Host({ network, instance, ip, build: project, volume }));
    }
  }

  async terminate(ordinal: number): Promise<void> {
    const host = this.hosts.get(ordinal)!;
    const wasLeader = host.isLeader;
    this.hosts.delete(ordinal);
    this.stops.push({ wasLeader, durationMs: await host.stop('SIGTERM') });
  }

  async kill(...ordinals: readonly number[]): Promise<void> {
    await Promise.all(ordinals.map(async (ordinal) => this.hosts.get(ordinal)?.stop('SIGKILL')));
    for (const ordinal of ordinals) this.hosts.delete(ordinal);
  }

  wipe(...ordinals: readonly number[]): void {
    for (const ordinal of ordinals) rmSync(this.getVolume(ordinal), { recursive: true });
  }

  findLeader(): Promise<number> {
    return until('a node leads', () => [...this.hosts].find(([, { isLeader }]) => isLeader)?.[0], LIMIT_MS);
  }

  /** Restarts one host after the other, paced only by the readiness probe. */
  async roll(): Promise<void> {
    for (const ordinal of this.ordinals.toReversed()) {
      await this.terminate(ordinal);
      this.start(ordinal);
      await until(`node ${ordinal} is ready`, () => this.hosts.get(ordinal)?.get('/readyz'), LIMIT_MS);
    }
  }

  /** Waits until all hosts are ready, and are exactly the voters. */
  async settle(): Promise<void> {
    const lines = ['voters', 'voters_up'].map((name) => `decoraft_${name}{group="main"} ${this.replicas}\n`);
    for (const [ordinal, host] of this.hosts) {
      const isSettled = async () => {
        const metrics = await host.get('/metrics');
        return lines.every((line) => metrics?.includes(line)) && host.get('/readyz');
      };
      await until(`node ${ordinal} reaches ${this.replicas} voters`, isSettled, LIMIT_MS);
    }
  }

  async connect(): Promise<Client> {
    const path = join(project, 'dist/generated/key-value.client.js');
    const generated = (await import(path)) as {
      KeyValueClient: { entities(cluster: Cluster, name: string): Store };
    };
    const cluster = await connect(this.addresses, { secret });
    return { cluster, store: generated.KeyValueClient.entities(cluster, 'store') };
  }
}

type Exercises = Readonly<Record<string, (nodes: Deployment) => Promise<void>>>;

/** No call may fail. */
const PLANNED: Exercises = {
  'restart one by one': (nodes) => nodes.roll(),
  async 'replace the leader by an empty disk'(nodes) {
    const leader = await nodes.findLeader();
    await nodes.terminate(leader);
    nodes.wipe(leader);
    nodes.start(leader);
  },
  async 'scale to five'(nodes) {
    nodes.replicas = 5;
    nodes.start(3, 4);
  },
  async 'scale to three'(nodes) {
    nodes.replicas = 3;
    await Promise.all([nodes.terminate(3), nodes.terminate(4)]);
  },
  async 'change every address'(nodes) {
    nodes.subnet++;
    await nodes.roll();
  },
  async 'open a volume from a second host'(nodes) {
    const { options } = nodes.hosts.get(0)!;
    const variables = { ...options.instance.variables, DECORAFT_LISTEN: '0.0.0.0:2100' };
    const instance = { ...options.instance, names: ['twin'], variables };
    const twin = new Host({ ...options, instance, ip: '10.0.254.1' });
    await until('the second host is refused', () => twin.output.includes('is in use'), LIMIT_MS);
    match(twin.output, /is in use by process 1 on /);
    deepStrictEqual(await twin.exitCode, 1);
    await twin.stop('SIGKILL');
  },
};

/** Calls may fail, but no acknowledged write may be lost. */
const UNPLANNED: Exercises = {
  async 'lose the leader and its disk'(nodes) {
    const leader = await nodes.findLeader();
    await nodes.kill(leader);
    nodes.wipe(leader);
    nodes.start(leader);
  },
  async 'lose power, and all addresses'(nodes) {
    await nodes.kill(...nodes.ordinals);
    nodes.subnet++;
    nodes.start(...nodes.ordinals);
  },
};

/** Cuts the power of two nodes and restores it, and prints how closely the probes of the third follow. */
async function measureProbes(nodes: Deployment, role: 'leader' | 'follower'): Promise<void> {
  const ordinal = ((await nodes.findLeader()) + (role === 'leader' ? 0 : 1)) % nodes.replicas;
  const survivor = nodes.hosts.get(ordinal)!;
  const others = nodes.ordinals.filter((other) => other !== ordinal);
  const measureUntil = async (isReady: boolean): Promise<number> => {
    const startMs = performance.now();
    await until('/readyz changes', async () => Boolean(await survivor.get('/readyz')) === isReady, LIMIT_MS);
    return Math.round(performance.now() - startMs);
  };
  const killing = nodes.kill(...others);
  const failsMs = await measureUntil(false);
  await killing;
  const hasLeader = async () => (await survivor.get('/metrics'))?.includes('has_leader{group="main"} 1');
  await until('the survivor has no leader', async () => (await hasLeader()) === false, LIMIT_MS);
  ok(await survivor.get('/livez'));
  nodes.start(...others);
  await nodes.findLeader();
  const succeedsMs = await measureUntil(true);
  await nodes.settle();
  console.log(
    `  /readyz of a ${role} fails ${failsMs} ms after the quorum is lost, succeeds ${succeedsMs} ms after the election`,
  );
}

/** The procedure in docs/copies/backups.md. */
async function backUpAndRestore(nodes: Deployment): Promise<void> {
  const [instance, volume] = [nodes.describe(0), nodes.getVolume(0)];
  const folder = `${volume}.backup`;
  await run(`npx decoraft backup create --addresses ${nodes.addresses.join()} --to ${folder}`);
  await run(`npx decoraft backup list ${folder} --verify`);
  await nodes.kill(...nodes.ordinals);
  nodes.wipe(...nodes.ordinals);
  const data = getDataDirectory(instance, volume);
  await run(
    `npx decoraft backup restore ${folder} --erasures none --replace --to ${data} --id ${instance.hostName} --address ${nodes.addresses[0]}`,
  );
  nodes.start(...nodes.ordinals.toReversed());
  await nodes.settle();
}

async function drill(nodes: Deployment): Promise<void> {
  nodes.start(...nodes.ordinals);
  await nodes.settle();
  const load = new Load(await Promise.all(Array.from({ length: CLIENTS }, () => nodes.connect())));
  for (const [name, step] of Object.entries({ ...PLANNED, ...UNPLANNED })) {
    await step(nodes);
    await nodes.settle();
    const before = load.acknowledged.length;
    await until('the clients write', () => load.acknowledged.length > before + 10 * CLIENTS, LIMIT_MS);
    const { calls, failures, slowestMs } = await load.endPeriod();
    console.log(
      `  ${name.padEnd(40)}${calls} calls, ${failures.length} failed, slowest ${Math.round(slowestMs)} ms`,
    );
    if (name in PLANNED) deepStrictEqual(failures, []);
  }
  await load.stop();
  deepStrictEqual(load.violations, []);
  await assertStored(await nodes.connect(), load.acknowledged);
  await measureProbes(nodes, 'leader');
  await measureProbes(nodes, 'follower');
  await backUpAndRestore(nodes);
  await assertStored(await nodes.connect(), load.acknowledged);
  await nodes.kill(...nodes.ordinals);
  const { stops } = nodes;
  const slowestMs = Math.round(Math.max(...stops.map(({ durationMs }) => durationMs)));
  const leaders = stops.filter(({ wasLeader }) => wasLeader).length;
  console.log(`  0 of ${load.acknowledged.length} acknowledged writes lost, also after backup and restore`);
  console.log(
    `  SIGTERM to exit: at most ${slowestMs} ms in ${stops.length} stops, ${leaders} of them of a leader`,
  );
}

// The first process of a namespace has no default action.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));
console.log(`After a failure, the logs stay in ${directory}.`);
await build();
await drill(new Deployment(readUnit(join(project, 'shop.service'), secret)));
rmSync(directory, { recursive: true });
