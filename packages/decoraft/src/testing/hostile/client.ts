import {
  DecoraftError,
  hasCode,
  NO_BYTES,
  type Principal,
  type Random,
  sleep,
} from '../../toolkit/base/index.js';
import {
  decodeQuery,
  decodeResponse,
  DEFAULT_GROUP,
  encodeProposal,
  GROUP_METHOD,
  groupServiceName,
  operationId,
} from '../../toolkit/protocol/index.js';
import { type Channel, methodId, openChannel, serviceId } from '../../toolkit/rpc/index.js';
import type { Quotas } from '../../toolkit/rpc/server/index.js';
import { InvariantViolated } from '../checkers/history.js';
import type { SimulatedCluster } from '../cluster.js';
import { choose, MachineClock, millisecondsBetween, type Randomness } from '../scheduler.js';
import type { SimulatedProcess } from '../simulated-process.js';
import type { World } from '../world.js';
import { HostileMessages } from './messages.js';

export const HOSTILE: Principal = { id: 'simulation-hostile', roles: [] };

/** Small, so that a short run reaches all of them. */
export const HOSTILE_QUOTAS = {
  connections: 3,
  sessions: 8,
  subscriptions: 80,
  keptBytes: 65_536,
  entities: 3,
  storedBytes: 2_000,
  timers: 20,
  messages: 10,
} as const satisfies Partial<Quotas>;

const GROUP = serviceId(groupServiceName(DEFAULT_GROUP));
const CALL = { timeoutMs: 3_000 };
const MAX_CHANNELS = 12;
const MAX_PAUSE_MS = 100;
/** The part of the connections and HTTP requests that have no token. */
const VISITOR_SHARE = 0.15;
const PUBLIC_QUERY = 'read';

/**
 * A process with a valid token that sends bursts of {@link HostileMessages} to all nodes, and awaits nothing.
 */
export class HostileClient {
  readonly #world: World;
  readonly #cluster: SimulatedCluster;
  readonly #random: Random;
  readonly #process: SimulatedProcess;
  readonly #messages: HostileMessages;
  readonly #visitorChannels = new WeakSet<Channel>();
  #channels: Channel[] = [];
  #isStopped = false;

  constructor(world: World, cluster: SimulatedCluster, randomness: Randomness) {
    this.#world = world;
    this.#cluster = cluster;
    this.#random = randomness.fork(HOSTILE.id);
    this.#messages = new HostileMessages(this.#random);
    this.#process = world.process({
      name: HOSTILE.id,
      clock: new MachineClock(world.scheduler, 0),
      random: this.#random,
      onUncaught: (error) => world.fail(error),
    });
    world.network.switchOn(HOSTILE.id);
  }

  start(): void {
    this.#process.schedule(0, 'start', () => void this.#run());
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #run(): Promise<void> {
    const random = this.#random;
    while (!this.#isStopped) {
      this.#channels = this.#channels.filter(({ isOpen }) => isOpen);
      if (this.#channels.length >= MAX_CHANNELS || random() < 0.02) this.#channels.shift()?.close();
      if (this.#channels.length === 0 || random() < 0.1) this.#expectRefusal(this.#connect());
      if (this.#channels.length > 0) this.#sendBurst(choose(random, this.#channels));
      await sleep(this.#process.clock, millisecondsBetween(random, 0, MAX_PAUSE_MS));
    }
  }

  #sendBurst(channel: Channel): void {
    for (let left = choose(this.#random, [1, 1, 2, 10]); left > 0; left--)
      this.#expectRefusal(this.#attack(channel));
  }

  /** A node may refuse anything, but `Internal` means that it has met something unforeseen. */
  #expectRefusal(work: Promise<unknown>): void {
    work.catch((thrown: unknown) => {
      if (hasCode(thrown, 'Internal')) this.#world.fail(thrown);
    });
  }

  async #connect(): Promise<void> {
    const { clock } = this.#process;
    const transport = this.#world.network.dialer(HOSTILE.id, this.#process);
    const address = choose(this.#random, this.#cluster.addresses);
    const token = this.#drawToken();
    const channel = await openChannel(address, { clock, transport, token });
    this.#channels.push(channel);
    if (token === undefined) this.#visitorChannels.add(channel);
  }

  #drawToken(): string | undefined {
    return this.#random() < VISITOR_SHARE ? undefined : JSON.stringify(HOSTILE);
  }

  #reportVisitor(action: string): void {
    const finding = `a visitor could ${action}`;
    this.#world.fail(new InvariantViolated({ fact: 'visitors', finding, nodes: [], indexes: [] }));
  }

  /** Runs in the process of a node, like a request that its port has received. */
  #attackOverHttp(): void {
    const token = this.#drawToken();
    const request = this.#messages.drawRequest(token);
    const { api, process } = choose(this.#random, this.#cluster.nodes);
    if (!api || !process) return;
    const ended = new AbortController();
    const send = async (): Promise<void> => {
      // Never reads a stream, so its items pile up.
      const { body, status } = await api({ ...request, ended: ended.signal });
      if (token === undefined && status === 200 && !request.path.endsWith(`/${PUBLIC_QUERY}`))
        this.#reportVisitor(`request ${request.path}`);
      const isDiskFault = /"title":"(?:DiskFailed|Corrupted)"/.test(body as string);
      if (status === 500 && !isDiskFault)
        throw new DecoraftError('Internal', `${request.path}: ${body as string}`);
    };
    process.schedule(0, 'http', () => this.#expectRefusal(send()));
    process.schedule(choose(this.#random, [0, 20, CALL.timeoutMs]), 'http-end', () => ended.abort());
  }

  async #attack(channel: Channel): Promise<unknown> {
    const messages = this.#messages;
    const call = (method: string, payload: Uint8Array) =>
      channel.call(GROUP, methodId(method), payload, CALL);
    // Reads only the first item, so the others pile up.
    const open = (method: string, payload: Uint8Array) =>
      channel.stream(GROUP, methodId(method), payload, CALL)[Symbol.asyncIterator]().next();
    const isVisitor = this.#visitorChannels.has(channel);
    const query = async (payload: Uint8Array): Promise<void> => {
      const { replies } = decodeResponse(await call(GROUP_METHOD.query, payload));
      const served = decodeQuery(payload).calls.filter((_, at) => replies[at]?.outcome.kind === 'value');
      if (isVisitor && served.some(({ operation }) => operation !== operationId(PUBLIC_QUERY)))
        this.#reportVisitor('call a query that is not public');
    };
    if (this.#random() < 0.15) return this.#attackOverHttp();
    if (this.#random() < (isVisitor ? 0.2 : 0.7)) {
      const proposal = messages.drawProposal();
      const [reply] = decodeResponse(await call(GROUP_METHOD.propose, encodeProposal(proposal))).replies;
      if (isVisitor) this.#reportVisitor(`propose ${proposal.kind}`);
      return reply?.outcome.kind === 'value' && messages.noteApplied(proposal, reply);
    }
    const anyMethod = choose(this.#random, Object.values(GROUP_METHOD));
    return choose<() => unknown>(this.#random, [
      () => query(messages.drawQuery()),
      () => call(GROUP_METHOD.relayKeepAlive, messages.drawPositions()),
      () => open(GROUP_METHOD.relayEvents, messages.drawPositions()),
      async () => {
        const { done, value } = await open(GROUP_METHOD.live, NO_BYTES);
        return done || call(GROUP_METHOD.watch, messages.drawWatch(value));
      },
      () => call(anyMethod, encodeProposal(messages.drawProposal())),
      () => channel.send(GROUP, methodId(anyMethod), messages.drawPositions()),
    ])();
  }
}
