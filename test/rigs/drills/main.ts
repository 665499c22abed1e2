/**
 * `npm run drill -- deployment [kubernetes|docker|systemd…]`: deploys the project of `decoraft init` and follows the
 * procedures in docs/operations, while clients write. Needs Linux with user namespaces, and iproute2.
 */
import { deepStrictEqual, match, ok } from 'node:assert';
import { exec } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { type Cluster, connect } from 'decoraft/client';
import { until } from '../../support/node-process.js';
import { Container, getDataDirectory, Network } from './containers.js';
import { assertStored, type Client, type KeyValue, Load, type Store } from './load.js';
import { type Instance, type Platform, PLATFORMS, readDockerfile } from './platforms.js';

const LIMIT_MS = 120_000;
const CLIENTS = 4;
const root = fileURLToPath(new URL('../../../', import.meta.url));
const directory = mkdtempSync(join(tmpdir(), 'decoraft-drill-'));
const [first, second] = [join(directory, 'v1'), join(directory, 'v2')];
const secret = randomBytes(32).toString('base64url');
const network = new Network(directory);

async function run(command: string, cwd = directory): Promise<void> {
  const local = command.replace('npx decoraft', `node ${join(root, 'packages/cli/dist/main.js')}`);
  await promisify(exec)(local, { cwd, env: { ...process.env, DECORAFT_SECRET: secret } });
}

/**
 * Builds two versions as the Dockerfile does, with the packages of this repository. The second has a new
 * query.
 */
async function build(): Promise<void> {
  symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'));
  await run(`npx decoraft init ${first} --name shop --docker --kubernetes --systemd`);
  await run('npx decoraft release', first);
  cpSync(first, second, { recursive: true });
  const machine = join(second, 'src/key-value.machine.ts');
  const query = '@qry size(): number { return this.value?.length ?? 0; }';
  writeFileSync(machine, readFileSync(machine, 'utf8').replace('@qry', `${query}\n@qry`));
  await run('npx decoraft release', second);
  for (const image of [first, second])
    for (const step of readDockerfile(image).buildSteps) await run(step, image);
}

/** Starts and stops the containers of one platform. */
class Deployment {
  image = first;
  replicas: number;
  /** Part of the addresses of containers that start from now on. */
  subnet = 0;
  readonly containers = new Map<number, Container>();
  readonly stops: { readonly durationMs: number; readonly wasLeader: boolean }[] = [];
  readonly #platform: Platform;
  readonly #volumes = mkdtempSync(join(directory, 'volumes-'));
  #started = 0;

  constructor(platform: Platform) {
    this.#platform = platform;
    this.replicas = platform.replicas;
  }

  get ordinals(): readonly number[] {
    return Array.from({ length: this.replicas }, (_, at) => at);
  }

  get addresses(): readonly string[] {
    return this.ordinals.map((ordinal) => `${this.describe(ordinal).names[0]}:2100`);
  }

  describe(ordinal: number): Instance {
    return this.#platform.describe(
      ordinal,
      this.ordinals.map((at) => `10.0.${this.subnet}.${at + 1}`),
    );
  }

  getVolume(ordinal: number): string {
    return join(this.#volumes, `${ordinal}`);
  }

  start(...ordinals: readonly number[]): void {
    for (const ordinal of ordinals) {
      const ip = `10.0.${this.subnet}.${this.#platform.hasFloatingAddresses ? ++this.#started : ordinal + 1}`;
      const [instance, volume] = [this.describe(ordinal), this.getVolume(ordinal)];
      this.containers.set(ordinal, new Container({ network, instance, ip, image: this.image, volume }));
    }
  }

  async terminate(ordinal: number): Promise<void> {
    const container = this.containers.get(ordinal)!;
    const wasLeader = container.isLeader;
    this.containers.delete(ordinal);
    this.stops.push({ wasLeader, durationMs: await container.stop('SIGTERM') });
  }

  async kill(...ordinals: readonly number[]): Promise<void> {
    await Promise.all(ordinals.map(async (ordinal) => this.containers.get(ordinal)?.stop('SIGKILL')));
    for (const ordinal of ordinals) this.containers.delete(ordinal);
  }

  wipe(...ordinals: readonly number[]): void {
    for (const ordinal of ordinals) rmSync(this.getVolume(ordinal), { recursive: true });
  }

  findLeader(): Promise<number> {
    return until(
      'a node leads',
      () => [...this.containers].find(([, { isLeader }]) => isLeader)?.[0],
      LIMIT_MS,
    );
  }

  /** Restarts one container after the other, paced only by the readiness probe. */
  async roll(image = this.image): Promise<void> {
    this.image = image;
    for (const ordinal of this.ordinals.toReversed()) {
      await this.terminate(ordinal);
      this.start(ordinal);
      await until(`node ${ordinal} is ready`, () => this.containers.get(ordinal)?.get('/readyz'), LIMIT_MS);
    }
  }

  /** Waits until all containers are ready, and are exactly the voters. */
  async settle(): Promise<void> {
    const lines = ['voters', 'voters_up'].map((name) => `decoraft_${name}{group="main"} ${this.replicas}\n`);
    for (const [ordinal, container] of this.containers) {
      const isSettled = async () => {
        const metrics = await container.get('/metrics');
        return lines.every((line) => metrics?.includes(line)) && container.get('/readyz');
      };
      await until(`node ${ordinal} reaches ${this.replicas} voters`, isSettled, LIMIT_MS);
    }
  }

  async connect(): Promise<Client> {
    const path = join(this.image, 'dist/generated/key-value.client.js');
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
  async 'roll out a new version'(nodes) {
    await nodes.roll(second);
    const { cluster, store } = await nodes.connect();
    // The load has written this key before the roll-out, with the key as its value.
    const entity = store.get('0/0') as KeyValue & { size(): Promise<number> };
    deepStrictEqual(await entity.size(), '0/0'.length);
    await cluster.close();
  },
  async 'roll back'(nodes) {
    await run(`npx decoraft rollback --force --addresses ${nodes.addresses.join()}`);
    await nodes.roll(first);
  },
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
  async 'open a volume from a second container'(nodes) {
    const { options } = nodes.containers.get(0)!;
    const variables = { ...options.instance.variables, DECORAFT_LISTEN: '0.0.0.0:2100' };
    const instance = { ...options.instance, names: ['twin'], variables };
    const twin = new Container({ ...options, instance, ip: '10.0.254.1' });
    await until('the second container is refused', () => twin.output.includes('is in use'), LIMIT_MS);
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
  const survivor = nodes.containers.get(ordinal)!;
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

/** The procedure in docs/operations/backups.md. */
async function backUpAndRestore(nodes: Deployment): Promise<void> {
  const [instance, volume] = [nodes.describe(0), nodes.getVolume(0)];
  const folder = `${volume}.backup`;
  await run(`npx decoraft backup --addresses ${nodes.addresses.join()} --to ${folder}`);
  await run(`npx decoraft backups ${folder} --verify`);
  await nodes.kill(...nodes.ordinals);
  nodes.wipe(...nodes.ordinals);
  const data = getDataDirectory(instance, volume);
  await run(
    `npx decoraft restore ${folder} --to ${data} --id ${instance.hostName} --address ${nodes.addresses[0]}`,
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
const chosen = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(PLATFORMS);
ok(
  chosen.every((name) => name in PLATFORMS),
  `choose among ${Object.keys(PLATFORMS).join(', ')}`,
);
console.log(`After a failure, the logs stay in ${directory}.`);
await build();
for (const name of chosen) {
  console.log(name);
  await drill(new Deployment(PLATFORMS[name as keyof typeof PLATFORMS](first, secret)));
}
rmSync(directory, { recursive: true });
