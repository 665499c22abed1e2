import { DecoraftError, type Random } from '../toolkit/base/index.js';
import type {
  AcceptedConnection,
  BoundListener,
  ConnectionEvents,
  Dialer,
  DialOptions,
  Listener,
  RpcLimits,
} from '../toolkit/rpc/index.js';
import { choose, millisecondsBetween, type Scheduler } from './scheduler.js';
import { ABNORMAL_CLOSURE, Pipe, SimulatedConnection } from './simulated-connection.js';
import type { SimulatedProcess } from './simulated-process.js';

/** Whether a rule applies to packets from one machine to another. */
export type LinkRule = (from: string, to: string) => boolean;

/** Disturbs Raft's one-way messages. `drop`, `duplicate` and `reorder` are probabilities from 0 to 1. */
export interface Storm {
  readonly drop: number;
  readonly duplicate: number;
  /** Messages that arrive after later ones. */
  readonly reorder: number;
  /** Maximum delay of duplicated and reordered messages, in milliseconds. */
  readonly delayMs: number;
}

/** Ends a disturbance. */
export type Undo = () => void;

const USUAL_MS = { min: 0.1, end: 0.6 } as const;
/** Latency of packets that wait in a full queue. */
const TAIL = { share: 0.02, min: 1, end: 8 } as const;

/**
 * The links between all machines: which are cut, refused or slow. Each direction is separate. Disturbances
 * add up; a link works again when all of them have ended.
 */
export class Links {
  /** The time at which the last packet that a slow link has delayed arrives. That link may have healed. */
  lastSlowArrivalMs = 0;
  readonly #random: Random;
  readonly #getNowMs: () => number;
  readonly #cuts: LinkRule[] = [];
  readonly #refusals: LinkRule[] = [];
  readonly #storms: Storm[] = [];
  readonly #slow: { readonly rule: LinkRule; readonly extraMs: number }[] = [];
  /** Called when a cut ends. */
  onHealed: () => void = () => undefined;

  constructor(random: Random, getNowMs: () => number) {
    this.#getNowMs = getNowMs;
    this.#random = random;
  }

  /** Silently holds back all packets that match the rule. */
  cut(rule: LinkRule): Undo {
    const undo = add(this.#cuts, rule);
    return () => {
      undo();
      this.onHealed();
    };
  }

  /** Refuses new connections that match the rule. */
  refuse(rule: LinkRule): Undo {
    return add(this.#refusals, rule);
  }

  storm(storm: Storm): Undo {
    return add(this.#storms, storm);
  }

  slow(rule: LinkRule, extraMs: number): Undo {
    return add(this.#slow, { rule, extraMs });
  }

  isCut(from: string, to: string): boolean {
    return this.#cuts.some((rule) => rule(from, to));
  }

  isRefused(from: string, to: string): boolean {
    return this.#refusals.some((rule) => rule(from, to));
  }

  /** All active storms combined; `undefined` if there are none. */
  get activeStorm(): Storm | undefined {
    if (this.#storms.length <= 1) return this.#storms[0];
    const worst = (pick: (storm: Storm) => number): number => Math.max(...this.#storms.map(pick));
    return {
      drop: worst(({ drop }) => drop),
      duplicate: worst(({ duplicate }) => duplicate),
      reorder: worst(({ reorder }) => reorder),
      delayMs: worst(({ delayMs }) => delayMs),
    };
  }

  /** Latency of the next packet. */
  latencyMs(from: string, to: string): number {
    const isLate = this.#random() < TAIL.share;
    const { end, min } = isLate ? TAIL : USUAL_MS;
    let latencyMs = millisecondsBetween(this.#random, min, end);
    for (const { extraMs, rule } of this.#slow) {
      if (!rule(from, to)) continue;
      latencyMs += extraMs;
      this.lastSlowArrivalMs = Math.max(this.lastSlowArrivalMs, this.#getNowMs() + latencyMs);
    }
    return latencyMs;
  }
}

function add<Item>(list: Item[], item: Item): Undo {
  list.push(item);
  return () => {
    const at = list.indexOf(item);
    if (at >= 0) list.splice(at, 1);
  };
}

type Accept = (connection: AcceptedConnection) => ConnectionEvents;

/** A process that listens on an address. */
interface Port {
  readonly process: SimulatedProcess;
  readonly accept: Accept;
  readonly limits: RpcLimits;
  readonly accepted: Set<SimulatedConnection>;
  onEmptied: (() => void) | undefined;
}

interface Connection {
  readonly ends: readonly [SimulatedConnection, SimulatedConnection];
  readonly pipes: readonly [Pipe, Pipe];
}

export interface NetworkOptions {
  readonly scheduler: Scheduler;
  readonly latency: Random;
  readonly storm: Random;
}

/** Interval between connection attempts that get no response (TCP SYN retransmission). */
const REDIAL_MS = 500;
/**
 * Time that both sides need for the WebSocket handshake. It follows the TCP handshake and takes one more
 * round trip.
 */
const HANDSHAKE_MS = [1, 15] as const;

/** Connections between simulated machines, over links that can fail. */
export class SimulatedNetwork {
  readonly links: Links;
  readonly counts = { dropped: 0, duplicated: 0, reordered: 0 };
  /** Called with every message that a machine sends, before it is disturbed or delivered. */
  onSent: (machine: string, bytes: Uint8Array) => void = () => undefined;
  readonly #options: NetworkOptions;
  readonly #ports = new Map<string, Port>();
  /** Machine names by address, whether or not a process listens there. */
  readonly #machines = new Map<string, string>();
  readonly #up = new Set<string>();
  readonly #connections = new Set<Connection>();
  /** Connections whose handshake is in progress. */
  readonly #opening = new Set<{ readonly call: Dial; readonly port: Port; readonly fail: () => void }>();
  /** Dials whose handshake a power cut has interrupted. Only their timeout ends them. */
  readonly #lostDials = new Set<Dial>();
  /** Dials whose last SYN was lost, with their target machines. They try again after {@link REDIAL_MS}. */
  readonly #retryingDials = new Map<Dial, string>();
  /** The machines of the processes that have become servers. */
  readonly #moved = new WeakMap<SimulatedProcess, string>();
  #dialled = 0;

  constructor(options: NetworkOptions) {
    this.#options = options;
    this.links = new Links(options.latency, () => options.scheduler.nowMs);
    this.links.onHealed = () => {
      for (const { pipes } of this.#connections) for (const pipe of pipes) pipe.healed();
    };
  }

  /** Whether a process still waits for a handshake that an earlier fault has interrupted or delayed. */
  get hasLostDial(): boolean {
    const delayed = [...this.#retryingDials].filter(([{ machine }, target]) =>
      this.#isReachable(machine, target),
    );
    const dials = [...this.#lostDials, ...delayed.map(([dial]) => dial)];
    return dials.some(({ options, process }) => process.isAlive && !options.signal.aborted);
  }

  /** Starts a machine, so that its kernel responds, at this address if given. */
  switchOn(machine: string, address?: string): void {
    this.#up.add(machine);
    if (address !== undefined) this.#machines.set(address, machine);
  }

  /** Puts a process on a machine of its own, with all its present and future connections. */
  moveProcess(process: SimulatedProcess, machine: string): void {
    this.switchOn(machine);
    this.#moved.set(process, machine);
    for (const { ends } of this.#connections)
      for (const end of ends) if (end.process === process) end.machine = machine;
  }

  /**
   * Ends the connections of a process. After a kill, its kernel closes them. After a power cut, the peers
   * notice nothing until they write and the machine is up again.
   */
  ended(process: SimulatedProcess, machine: string, how: 'killed' | 'power-cut'): void {
    for (const [address, port] of this.#ports) if (port.process === process) this.#ports.delete(address);
    if (how === 'power-cut') this.#up.delete(machine);
    for (const opening of this.#opening) {
      if (opening.port.process !== process) continue;
      this.#opening.delete(opening);
      if (how === 'killed') opening.fail();
      else this.#lostDials.add(opening.call);
    }
    for (const { ends, pipes } of this.#connections) {
      for (const side of [0, 1] as const) {
        if (ends[side].process !== process || ends[side].isGone) continue;
        ends[side].vanish();
        if (how === 'killed') pipes[side].close({ code: ABNORMAL_CLOSURE, reason: '' });
      }
    }
  }

  /** Breaks one connection between two machines accepted by `among`. Returns whether there was one. */
  breakOne(
    random: Random,
    among: (machine: string, other: string) => boolean,
    how: 'cut' | 'half-open',
  ): boolean {
    const connections = [...this.#connections].filter(({ ends: [one, other] }) =>
      among(one.machine, other.machine),
    );
    if (connections.length === 0) return false;
    const { ends } = choose(random, connections);
    const side = random() < 0.5 ? 0 : 1;
    reset(ends[side]);
    if (how === 'cut') reset(ends[side === 0 ? 1 : 0]);
    return true;
  }

  dialer(machine: string, process: SimulatedProcess): Dialer {
    const getMachine = (): string => this.#moved.get(process) ?? machine;
    return {
      dial: (address, events, options) =>
        this.#dial({
          get machine() {
            return getMachine();
          },
          process,
          address,
          events,
          options,
        }),
    };
  }

  listener(process: SimulatedProcess): Listener {
    return {
      listen: (address, accept, limits): Promise<BoundListener> => {
        if (this.#ports.has(address)) {
          return Promise.reject(new DecoraftError('Unavailable', `${address} is in use`));
        }
        const port: Port = { process, accept, limits, accepted: new Set(), onEmptied: undefined };
        this.#ports.set(address, port);
        return Promise.resolve({
          address,
          close: () => {
            this.#ports.delete(address);
            if (port.accepted.size === 0) return Promise.resolve();
            return new Promise<void>((resolve) => void (port.onEmptied = resolve));
          },
        });
      },
    };
  }

  #dial(call: Dial): Promise<SimulatedConnection> {
    const { address, options, process } = call;
    return new Promise((resolve, reject) => {
      const { signal } = options;
      const fail = (isRefused = false): void =>
        reject(new DecoraftError('Unavailable', `cannot connect to ${address}`, { data: { isRefused } }));
      const attempt = (): void => {
        if (signal.aborted) return;
        const delayMs = this.#reach(call, resolve, fail);
        if (delayMs !== undefined) process.schedule(delayMs, 'redial', attempt);
      };
      signal.addEventListener('abort', () => {
        this.#retryingDials.delete(call);
        fail();
      });
      attempt();
    });
  }

  #isReachable(machine: string, target: string): boolean {
    return this.#up.has(target) && !this.links.isCut(machine, target) && !this.links.isCut(target, machine);
  }

  /** Sends one SYN. Returns the time until the next attempt if it was lost. */
  #reach(
    call: Dial,
    resolve: (connection: SimulatedConnection) => void,
    fail: (isRefused?: boolean) => void,
  ): number | undefined {
    const { links } = this;
    const { address, machine, process } = call;
    const target = this.#machines.get(address);
    if (target === undefined) return void process.schedule(0, 'unknown-host', fail);
    if (!this.#isReachable(machine, target)) {
      this.#retryingDials.set(call, target);
      return REDIAL_MS;
    }
    this.#retryingDials.delete(call);
    const thereMs = links.latencyMs(machine, target);
    const port = this.#ports.get(address);
    if (!port?.process.isAlive || links.isRefused(machine, target)) {
      process.schedule(thereMs + links.latencyMs(target, machine), 'refused', () => fail(true));
      return undefined;
    }
    const secondMs = links.latencyMs(target, machine) + links.latencyMs(machine, target);
    const openMs = thereMs + secondMs + millisecondsBetween(this.#options.latency, ...HANDSHAKE_MS);
    const opening = {
      call,
      port,
      fail: () => void process.schedule(links.latencyMs(target, machine), 'reset', fail),
    };
    this.#opening.add(opening);
    port.process.schedule(openMs, 'accept', () => {
      this.#opening.delete(opening);
      this.#accept(call, port, target, resolve);
    });
    return undefined;
  }

  #accept(call: Dial, port: Port, target: string, resolve: (connection: SimulatedConnection) => void): void {
    const { events, machine, options, process } = call;
    const { closeTimeoutMs, maxMessageBytes } = options.limits;
    const from = `${machine}:${++this.#dialled}`;
    const onGone = (): void => this.#forget(connection);
    const client = new SimulatedConnection({
      machine,
      process,
      remoteAddress: call.address,
      closeTimeoutMs,
      maxMessageBytes,
      onGone,
    });
    const server = new SimulatedConnection({
      machine: target,
      process: port.process,
      remoteAddress: from,
      closeTimeoutMs,
      maxMessageBytes: port.limits.maxMessageBytes,
      onGone: () => {
        port.accepted.delete(server);
        onGone();
      },
    });
    const connection: Connection = {
      ends: [client, server],
      pipes: [this.#pipe(client, server, closeTimeoutMs), this.#pipe(server, client, closeTimeoutMs)],
    };
    [client.pipe, server.pipe] = connection.pipes;
    client.events = events;
    this.#connections.add(connection);
    port.accepted.add(server);
    const node = options.credentials?.node;
    const certificate =
      node === undefined ? undefined : { commonName: node, uris: [`decoraft://cluster/${node}`] };
    const serverEvents = port.accept(Object.assign(server, { certificate }));
    server.events = {
      message: (message) => serverEvents.message(message),
      drained: () => serverEvents.drained(),
      closed: (code, reason) => {
        serverEvents.closed(code, reason);
        if (port.accepted.size === 0) port.onEmptied?.();
      },
    };
    if (process.isAlive)
      process.schedule(this.links.latencyMs(target, machine), 'connected', () => resolve(client));
    else client.vanish();
  }

  #forget(connection: Connection): void {
    if (connection.ends.every((end) => end.isGone)) this.#connections.delete(connection);
  }

  #pipe(from: SimulatedConnection, to: SimulatedConnection, closeTimeoutMs: number): Pipe {
    const { scheduler, storm } = this.#options;
    return new Pipe({
      from,
      to,
      scheduler,
      random: storm,
      links: this.links,
      closeTimeoutMs,
      isUp: (machine) => this.#up.has(machine),
      sent: (machine, bytes) => this.onSent(machine, bytes),
      count: (kind) => void (this.counts[kind] += 1),
    });
  }
}

function reset(end: SimulatedConnection): void {
  if (!end.isGone) end.process.schedule(0, 'reset', () => end.ended({ code: ABNORMAL_CLOSURE, reason: '' }));
}

interface Dial {
  readonly machine: string;
  readonly process: SimulatedProcess;
  readonly address: string;
  readonly events: ConnectionEvents;
  readonly options: DialOptions;
}
