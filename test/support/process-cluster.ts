import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Cluster, connect } from 'decoraft/client';
import { KeyValueClient } from '../../examples/key-value/src/generated/key-value.client.js';
import { freePeers, NodeProcess, type NodeProcessOptions, until } from './node-process.js';

/** Three node processes of the key-value example with separate disks, which tests can kill. */
export class ProcessCluster {
  readonly directory: string;
  readonly peers: Readonly<Record<string, string>>;
  readonly nodes: readonly NodeProcess[];
  readonly #clusters: Cluster[] = [];

  private constructor(
    directory: string,
    peers: Readonly<Record<string, string>>,
    options: NodeProcessOptions,
  ) {
    this.directory = directory;
    this.peers = peers;
    this.nodes = Object.keys(peers).map((id) => new NodeProcess(id, join(directory, id), peers, options));
  }

  /**
   * Resolves when all three nodes vote, so that any one may fail.
   *
   * @param options Program of the nodes. Default: that of the example.
   */
  static async start(options: NodeProcessOptions = {}): Promise<ProcessCluster> {
    const directory = await mkdtemp(join(tmpdir(), 'decoraft-system-'));
    const cluster = new ProcessCluster(directory, await freePeers(), options);
    cluster.startAll();
    try {
      await Promise.all(cluster.nodes.map((node) => node.whenReady()));
    } catch (error) {
      await cluster.close();
      throw error;
    }
    return cluster;
  }

  get addresses(): readonly string[] {
    return Object.values(this.peers);
  }

  startAll(): void {
    for (const node of this.nodes) if (!node.isRunning) node.start();
  }

  async killAll(): Promise<void> {
    await this.kill(Object.keys(this.peers));
  }

  /** Kills nodes as simultaneously as signals permit. */
  async kill(ids: readonly string[]): Promise<void> {
    await Promise.all(this.nodes.filter(({ id }) => ids.includes(id)).map((node) => node.kill()));
  }

  async connect(addresses: readonly string[] = this.addresses): Promise<Cluster> {
    // The nodes inherit this variable.
    const secret = process.env['DECORAFT_SECRET'];
    const cluster = await connect(addresses, { secret, connectTimeoutMs: 30_000 });
    this.#clusters.push(cluster);
    return cluster;
  }

  async users(timeoutMs = 30_000): Promise<KeyValueClient> {
    return new KeyValueClient(await this.connect(), 'users').with({ timeoutMs });
  }

  /** Awaits a running node that the cluster reports as its leader. */
  async leader(): Promise<NodeProcess> {
    await using cluster = await this.connect();
    return await until('a living leader is known', async () => {
      const { leader } = await cluster.info().catch(() => ({ leader: undefined }));
      return this.nodes.find((node) => node.id === leader && node.isRunning);
    });
  }

  /** Closes all clients. Their calls in flight reject. */
  async disconnect(): Promise<void> {
    await Promise.all(this.#clusters.splice(0).map((cluster) => cluster.close()));
  }

  async close(): Promise<void> {
    await this.killAll();
    await this.disconnect();
    await rm(this.directory, { recursive: true, force: true });
  }

  /** Output of all nodes, for messages of failed tests. */
  get output(): string {
    return this.nodes.map((node) => `--- ${node.id}\n${node.output}`).join('\n');
  }
}
