import { type Cluster, connect, type ConnectOptions, webSocketDialer } from 'decoraft/client';
import { createSecret, createToken, type DecoraftNode, type NodeOptions, startNode } from 'decoraft/server';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePeers, until } from '../../../support/node-process.js';
import { startTunedNode, type TunedNodeOptions } from '../../../support/tuned-node.js';
import { Desk, Vault } from './generated/operations.js';
import { VaultClient } from './generated/vault.client.js';

export const PATIENT = { timeoutMs: 60_000 };
export const POLL = { timeout: 30_000 };

export interface SecureNodeOptions extends Partial<NodeOptions> {
  /** Values that are constant in `startNode`. With them, the node is assembled by {@link startTunedNode}. */
  readonly tuning?: Pick<TunedNodeOptions, 'limits' | 'settings'>;
}

/** Nodes in this process, with TLS sockets and files. */
export class SecureCluster {
  readonly secret = createSecret();
  readonly directory = mkdtempSync(join(tmpdir(), 'decoraft-secure-'));
  readonly nodes = new Map<string, DecoraftNode>();
  peers: Record<string, string> = {};
  log = '';
  readonly #clients: Cluster[] = [];

  async startAll(options: SecureNodeOptions = {}, ids = ['a', 'b', 'c']): Promise<void> {
    this.peers = await freePeers(ids);
    await Promise.all(ids.map((id) => this.start(id, options)));
    await until('all nodes vote', () => [...this.nodes.values()].every(({ raft }) => raft.isServing));
    await this.findLeader();
  }

  /** Starts or restarts a node. */
  async start(id: string, { tuning, ...options }: SecureNodeOptions = {}): Promise<DecoraftNode> {
    await this.nodes.get(id)?.close();
    const description = {
      id,
      peers: this.peers,
      secret: this.secret,
      dataDir: join(this.directory, id),
      segmentBytes: 262_144,
      handleSignals: false,
      machines: { vault: new Vault() },
      services: { desk: new Desk() },
      logger: {
        log: (_level, message, fields) => void (this.log += `${message} ${JSON.stringify(fields)}\n`),
      },
      ...options,
    } satisfies NodeOptions;
    const node = await (tuning ? startTunedNode({ ...description, ...tuning }) : startNode(description));
    this.nodes.set(id, node);
    return node;
  }

  findLeader(): Promise<DecoraftNode> {
    return until(
      'a leader is elected',
      () => [...this.nodes.values()].find(({ raft }) => raft.isLeader),
      60_000,
    );
  }

  createToken(id: string, ...roles: string[]): Promise<string> {
    return createToken({ secret: this.secret, id, roles });
  }

  async connect(options: ConnectOptions, addresses = Object.values(this.peers)) {
    const client = await connect(addresses, {
      connectTimeoutMs: 60_000,
      sessionTimeoutMs: 600_000,
      transport: webSocketDialer({ shortcut: false }),
      ...options,
    });
    this.#clients.push(client);
    return { client, vault: new VaultClient(client, 'vault').with(PATIENT) };
  }

  async close(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()));
    await Promise.all([...this.nodes.values()].map((node) => node.close()));
    rmSync(this.directory, { recursive: true, force: true });
  }
}
