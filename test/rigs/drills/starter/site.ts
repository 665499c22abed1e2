import { proxyUpgrade, ProxyServer } from 'httpxy';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { pathToFileURL } from 'node:url';
import { freePeers, NodeProcess, until } from '../../../support/node-process.js';
import type { Build } from './build.js';

interface Server {
  readonly node: NodeProcess;
  readonly webAddress: string;
  /** The HTTP requests in flight. */
  requests: number;
}

/** The servers of the starter, behind a load balancer that passes each request or WebSocket to a random ready server. */
export class Site {
  /** The address that users open. */
  readonly origin: string;
  readonly #folder: string;
  readonly #servers = new Map<string, Server>();
  readonly #ready = new Set<Server>();
  readonly #sockets = new Set<Duplex>();

  private constructor(folder: string, origin: string) {
    this.#folder = folder;
    this.origin = origin;
  }

  /** Starts only the balancer. The data directory of each node is `folder/ID`. */
  static async create(folder: string): Promise<Site> {
    const site = new Site(folder, `http://${(await freePeers(['site']))['site']}`);
    process.on('exit', () => site.#saveLogsAndKill());
    await site.#balance();
    return site;
  }

  get nodes(): readonly NodeProcess[] {
    return Array.from(this.#servers.values(), ({ node }) => node);
  }

  /** Adds servers to the list of peers, without starting them. */
  async add(ids: readonly string[]): Promise<void> {
    const peers = await freePeers(ids);
    for (const [id, webAddress] of Object.entries(await freePeers(ids)))
      this.#servers.set(id, {
        node: new NodeProcess(id, join(this.#folder, id), peers),
        webAddress,
        requests: 0,
      });
  }

  async start(id: string, build: Build): Promise<void> {
    const server = this.#servers.get(id)!;
    const variables = [
      'NODE_ENV=production',
      `PAGE_ORIGIN=${this.origin}`,
      `PORT=${server.webAddress.split(':')[1]}`,
      `DECORAFT_ID=${id}`,
      `DECORAFT_DATA=${server.node.dataDir}`,
      `DECORAFT_PEERS=${this.nodes.map((node) => `${node.id}=${node.address}`).join()}`,
      `DECORAFT_BACKUP=${pathToFileURL(join(this.#folder, 'backup')).href}`,
    ];
    const path = join(this.#folder, `${id}.env`);
    writeFileSync(path, variables.join('\n'));
    server.node.start([`--env-file=${build.path('.env')}`, `--env-file=${path}`, build.path('dist/node.js')]);
    await server.node.whenReady();
    this.#ready.add(server);
  }

  /** Restarts one server after another. The balancer first lets its HTTP requests finish, but not its WebSockets. */
  async deploy(ids: readonly string[], build: Build): Promise<void> {
    for (const id of ids) {
      const server = this.#servers.get(id)!;
      server.node.assertRunning();
      this.#ready.delete(server);
      await until(`${id} has finished its requests`, () => server.requests === 0);
      await server.node.kill('SIGTERM');
      await this.start(id, build);
    }
  }

  /** Makes all pages reconnect, as a restart of the balancer would. */
  dropSockets(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill('SIGTERM')));
  }

  async #balance(): Promise<void> {
    const proxy = new ProxyServer();
    const choose = (): Server => [...this.#ready][randomInt(this.#ready.size)]!;
    const balancer = createServer({ keepAliveTimeout: 0 }, (request, response) => {
      const server = choose();
      server.requests += 1;
      response.on('close', () => (server.requests -= 1));
      proxy
        .web(request, response, { target: `http://${server.webAddress}`, agent: false })
        .catch(() => response.destroy());
    });
    balancer.on('upgrade', (request, socket, head) => {
      this.#sockets.add(socket.on('close', () => this.#sockets.delete(socket)));
      proxyUpgrade(`ws://${choose().webAddress}`, request, socket, head).catch(() => socket.destroy());
    });
    await once(balancer.listen(Number(new URL(this.origin).port), '127.0.0.1'), 'listening');
  }

  #saveLogsAndKill(): void {
    for (const node of this.nodes) {
      writeFileSync(`${node.dataDir}.log`, node.output);
      void node.kill();
    }
  }
}
