import type { Cluster } from 'decoraft/client';
import { PAUSE_SERVICE, PauseServiceClient } from 'decoraft/internal/features/pauses';
import type { NodeDescription } from 'decoraft/internal/node';
import { toIndex } from 'decoraft/internal/raft';
import { type Dialer, openChannel } from 'decoraft/internal/rpc';
import type { RaftService } from 'decoraft/parts';
import { entities } from 'decoraft/server';
import { onTestFinished } from 'vitest';
import { createRequest } from '../../../features/http/support.js';
import { RawUser } from '../security/raw-user.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { DownloadClient } from './generated/download.client.js';
import { Download, Echo, Pool, Relay, Sink } from './generated/operations.js';
import { PoolClient } from './generated/pool.client.js';
import { RelayClient } from './generated/relay.client.js';
import { SinkClient } from './generated/sink.client.js';
import type { Action } from './sink.machine.js';

export const ROUTES = ['command', 'http', 'timer', 'message', 'step', 'signal'] as const;
export type Route = (typeof ROUTES)[number];

export const SERVICE_CALLS = 32;
const SECRET = 'the secret of the nodes in the tests of limits';

export const createMachines = (pool = new Pool()) => ({
  pool,
  paused: new Pool(),
  sinks: entities(Sink),
  relays: entities(Relay),
  downloads: entities(Download),
});

/** Nodes on a virtual clock, whose tokens are an ID and roles, separated by commas. The node `a` leads. */
export class Arena {
  /** The warnings of the nodes, and the errors that {@link attempt} has caught. */
  readonly problems: string[] = [];
  readonly echo = new Echo();
  /** Work takes no virtual time. Raise this to make the nodes measure some. */
  workedMs = 0;
  /** Time in which the host has not let the nodes run. */
  stalledMs = 0;
  readonly cluster: VirtualCluster = new VirtualCluster(
    {},
    {
      logger: { log: (level, message) => void (level === 'warn' && this.problems.push(message)) },
      clock: (_id, clock) => ({
        now: () => clock.now(),
        monotonicMs: () => clock.monotonicMs() + this.workedMs + this.stalledMs,
        cpuMs: () => this.workedMs,
        after: (delayMs, callback) => clock.after(delayMs, callback),
      }),
      dialer: (id) => this.#createNodeDialer(id),
    },
  );

  static async start(options: Partial<NodeDescription>, ids = ['a']): Promise<Arena> {
    const arena = new Arena();
    const { cluster, echo } = arena;
    onTestFinished(() => cluster.close());
    for (const id of ids) {
      await cluster.startNode(id, {
        peers: Object.fromEntries(ids.map((each) => [each, cluster.address(each)])),
        secret: SECRET,
        auth: ({ token = '' }) => ({ id: token.split(',')[0]!, roles: token.split(',').slice(1) }),
        machines: createMachines(),
        services: { echo: { service: echo, limits: { maxConcurrentCalls: SERVICE_CALLS } } },
        ...options,
      });
    }
    await cluster.leadBy('a', ['main']);
    if (options.groupLimits)
      await cluster.until('the limits apply', () => arena.leader.replica.limits.agreed);
    return arena;
  }

  get leader(): RaftService {
    return this.cluster.node('a');
  }

  /** The size of the entries in the leader's log. These tests are too short for a snapshot. */
  get loggedBytes(): number {
    const log = this.leader.log!;
    const entries = log.entries(toIndex(1), toIndex(log.lastIndex() + 1), Infinity);
    return entries.reduce((sum, { data }) => sum + data.length, 0);
  }

  async signIn(token: string): Promise<User> {
    return new User(this, token, await this.cluster.connect({ token }, [this.cluster.address('a')]));
  }

  async dial(token: string, node = 'a'): Promise<RawUser> {
    const { clock, network } = this.cluster;
    const channel = await openChannel(this.cluster.address(node), { clock, token, transport: network });
    onTestFinished(() => channel.close());
    return new RawUser(channel);
  }

  /** Makes the messages to the machine `paused` pile up. */
  async pause(): Promise<void> {
    const { cluster } = this;
    await cluster.during(
      new PauseServiceClient(cluster.node('a').groupStatus.leaders, PAUSE_SERVICE).pause('paused'),
    );
  }

  /** The network in memory has no TLS, which would identify a node. */
  #createNodeDialer(id: string): Dialer {
    return {
      dial: async (address, events) => {
        const certificate = { commonName: id, uris: [`decoraft://cluster/${id}`] };
        const { server } = this.cluster.assembled(/-(\w+):/.exec(address)![1]!);
        return server.connect({ certificate, remoteAddress: `${id}:1` }, events).connection;
      },
    };
  }

  /** Waits for a request that may be refused. */
  async attempt(request: Promise<unknown>): Promise<void> {
    await this.cluster.during(request).catch((thrown: unknown) => this.problems.push(String(thrown)));
  }
}

export class User {
  readonly token: string;
  readonly client: Cluster;
  readonly #arena: Arena;
  #lastRun = 0;
  #startingRelay: Promise<void> | undefined;

  constructor(arena: Arena, token: string, client: Cluster) {
    this.#arena = arena;
    this.token = token;
    this.client = client;
  }

  /** Returns the client of a sink, or without a key that of the pool. */
  open(key?: string): PoolClient | SinkClient {
    if (key === undefined) return new PoolClient(this.client, 'pool');
    return SinkClient.entities(this.client, 'sinks').get(key);
  }

  /** Resolves when the cluster has accepted the action. On most routes, it runs later. */
  async perform(route: Route, action: Action): Promise<unknown> {
    const { key } = action;
    if (route === 'command') return this.open(key).act(action);
    if (route === 'http') return this.fetch(`${key === undefined ? 'pool' : `sinks/${key}`}/act`, { action });
    if (route === 'timer') return this.open(key).actLater(action);
    if (route === 'message') return this.open(`outbox-${this.token}`).tell(action);
    if (route === 'step') return this.relay.start([action]);
    this.#startingRelay ??= this.relay.start([]);
    await this.#startingRelay;
    return this.relay.order(action);
  }

  /** The user's only run of `Relay`. */
  get relay(): RelayClient {
    return RelayClient.entities(this.client, 'relays').get(this.token);
  }

  /** Starts a run that calls a service `count` times. */
  async download(count: number, length: number): Promise<DownloadClient> {
    const run = DownloadClient.entities(this.client, 'downloads').get(this.#createRunId());
    await run.start(count, length);
    return run;
  }

  /** Rejects unless the status is a success. */
  async fetch(path: string, body?: object, headers: Record<string, string> = {}): Promise<Response> {
    const request = createRequest(`http://a/api/${path}`, body, {
      authorization: `Bearer ${this.token}`,
      ...headers,
    });
    const response = await this.#arena.cluster.assembled('a').http.fetch(request);
    if (!response.ok) throw new Error(await response.text());
    return response;
  }

  #createRunId(): string {
    this.#lastRun += 1;
    return `${this.token}-${this.#lastRun}`;
  }
}
