import { spawnSync } from 'node:child_process';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { type Cluster, connect } from 'decoraft/client';
import { createSecret, createToken } from 'decoraft/server';
import { type Files, Project } from '../../../project/project.js';
import { freePeers, NodeProcess, until } from '../../../support/node-process.js';
import { type AppClient, type AppEntities, FIRST_RELEASE } from './buggy-app.js';

const CLI = fileURLToPath(new URL('../../../../packages/cli/dist/main.js', import.meta.url));
const PRODUCTION = '--import=data:text/javascript,process.env.NODE_ENV="production"';
/** A call may have to outlast several restarts on a busy computer. */
const PATIENT = { timeoutMs: 120_000 };

interface ClientClass {
  new (cluster: Cluster, name: string): AppClient;
  entities(cluster: Cluster, name: string, options: object): AppEntities;
}

/** The released and bundled application of `buggy-app.ts`. */
export class BuggyApp {
  readonly project = new Project(FIRST_RELEASE);
  #clients: Record<string, ClientClass> = {};

  static async build(): Promise<BuggyApp> {
    const app = new BuggyApp();
    await app.release(FIRST_RELEASE);
    app.#clients = await import(await app.project.bundle('clients.ts', 'clients'));
    return app;
  }

  get program(): string {
    return this.project.path('dist/node/node.js');
  }

  /** Replaces the program. Nodes run it from their next start on. */
  async release(files: Files): Promise<void> {
    this.project.write(files);
    await this.project.decoraft('release');
    await this.project.bundle('node.ts', 'node');
  }

  single(cluster: Cluster, type: 'Note' | 'Till'): AppClient {
    return new this.#clients[`${type}Client`]!(cluster, type.toLowerCase()).with(PATIENT);
  }

  entities(cluster: Cluster, type: string, name = `${type.toLowerCase()}s`): AppEntities {
    return this.#clients[`${type}Client`]!.entities(cluster, name, PATIENT);
  }
}

interface ClusterOptions {
  readonly callTimeoutMs?: number;
  readonly heapMebibytes?: number;
}

/** Three processes in production mode, with a continuous backup. A supervisor restarts those that end. */
export class SupervisedCluster {
  readonly secret = createSecret();
  readonly nodes: readonly NodeProcess[];
  restartCount = 0;
  readonly #app: BuggyApp;
  readonly #backup: string;
  readonly #clients: Cluster[] = [];
  readonly #supervisor: NodeJS.Timeout;

  private constructor(
    app: BuggyApp,
    peers: Record<string, string>,
    { callTimeoutMs, heapMebibytes }: ClusterOptions,
  ) {
    const directory = app.project.path(`data/${peers['a']!.split(':')[1]}`);
    this.#app = app;
    this.#backup = pathToFileURL(`${directory}/backup`).href;
    // The replay compares its states with the hashes of these checks.
    const settings = { callTimeoutMs, stateCheckEntries: 50 };
    const more = { secret: this.secret, settings, backup: { to: this.#backup } };
    const program = [
      PRODUCTION,
      ...(heapMebibytes ? [`--max-old-space-size=${heapMebibytes}`] : []),
      app.program,
    ];
    this.nodes = Object.keys(peers).map(
      (id) => new NodeProcess(id, `${directory}/${id}`, peers, { more, program }),
    );
    for (const node of this.nodes) node.start();
    this.#supervisor = setInterval(() => this.#restartEnded(), 50);
  }

  static async start(app: BuggyApp, options: ClusterOptions): Promise<SupervisedCluster> {
    const cluster = new SupervisedCluster(app, await freePeers(), options);
    try {
      await cluster.whenReady();
      return cluster;
    } catch (cause) {
      await cluster.close();
      throw new Error(cluster.output, { cause });
    }
  }

  get addresses(): readonly string[] {
    return this.nodes.map(({ address }) => address);
  }

  get output(): string {
    return this.nodes.map(({ id, output }) => `--- ${id}\n${output}`).join('\n');
  }

  async whenReady(): Promise<void> {
    for (const node of this.nodes)
      await until(`${node.id} is ready`, () =>
        node.whenReady().then(
          () => true,
          () => false,
        ),
      );
  }

  /** Connects as a user without roles, or else as the backend. */
  async connect(user?: string): Promise<Cluster> {
    const { secret } = this;
    const credentials =
      user === undefined
        ? { secret }
        : { token: await createToken({ secret, id: user, roles: [], ttlMs: 86_400_000 }) };
    const client = await connect(this.addresses, { ...credentials, connectTimeoutMs: 60_000 });
    this.#clients.push(client);
    return client;
  }

  /** Throws unless all nodes reach the same index with the same hash. */
  async assertEqualStates(): Promise<void> {
    await this.whenReady();
    await until('all states are equal', async () => {
      const states = await Promise.all(this.nodes.map(readState));
      return new Set(states).size === 1;
    });
  }

  /** Stops the nodes, and throws unless their backup replays. */
  async assertBackupReplays(): Promise<void> {
    await this.close('SIGTERM');
    const args = [CLI, 'history', 'replay', this.#backup, '--check', '--app', this.#app.program];
    const { status, stderr, stdout } = spawnSync(process.execPath, args, {
      cwd: this.#app.project.root,
      encoding: 'utf8',
      timeout: 900_000,
    });
    if (status !== 0) throw new Error(`the backup does not replay:\n${stdout}${stderr}`);
  }

  async close(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    clearInterval(this.#supervisor);
    await Promise.all(this.#clients.splice(0).map((client) => client.close()));
    await Promise.all(this.nodes.map((node) => node.kill(signal)));
  }

  #restartEnded(): void {
    for (const node of this.nodes.filter(({ isRunning }) => !isRunning)) {
      this.restartCount += 1;
      node.start();
    }
  }
}

function readState(node: NodeProcess): Promise<string> {
  const { length } = node.output;
  node.signal('SIGUSR2');
  return until(`${node.id} prints its state`, () => /^state .*\n/m.exec(node.output.slice(length))?.[0]);
}
