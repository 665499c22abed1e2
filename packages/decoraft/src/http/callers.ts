/**
 * The clients through which HTTP requests reach this node, and the quotas of the work that is done for them.
 */
import {
  type Clock,
  createRefusal,
  limitNumericKeys,
  noopLogger,
  type Random,
  type Timer,
} from '../base/index.js';
import { Cluster } from '../client/index.js';
import type { SessionId } from '../protocol/index.js';
import { type Account, type Channel, ChannelPool, type Dialer, openChannel } from '../rpc/index.js';
import type { ApiRequest, RpcServer } from '../rpc/server/index.js';
import { HttpError } from './problems.js';

/** A client without a request for at least this long is closed, and its session ends. */
const IDLE_MS = 10_000;
const SESSION_TIMEOUT_MS = 30_000;
/** The part of the node's connections that may wait for the verification of a token. */
const PENDING_FRACTION = 0.25;
/** See {@link Caller.maxDetachedSessions}. */
const MAX_DETACHED_SESSIONS = 1_000;
const DRAIN_MS = 2_000;
/** An estimate of the work that is not measured: sockets, TLS and headers. */
const REQUEST_WORK_MS = 0.05;
const WINDOW = { maxInFlight: 2_048, maxInFlightBytes: 4 << 20, maxOpen: 65_536, maxOpenBytes: 64 << 20 };

export interface CallersOptions {
  readonly server: RpcServer;
  /** Returns the address under which the members list this node. */
  readonly getAddress: () => string;
  readonly clock: Clock;
  readonly random: Random;
}

/** The bodies of all requests and responses that are in memory. */
interface Memory {
  bytes: number;
}

export const createClosingError = () =>
  createRefusal('Unavailable', 'this node is stopping; retry on another node');

/**
 * Keeps one client for each set of credentials, so that a token is verified once and commands share batches.
 */
export class Callers {
  readonly #options: CallersOptions;
  readonly #callers = new Map<string, Caller>();
  /** The clients that the node has neither accepted nor refused, the oldest first. */
  readonly #pending = new Set<Caller>();
  readonly #memory: Memory = { bytes: 0 };
  #isClosed = false;

  constructor(options: CallersOptions) {
    this.#options = options;
  }

  /** Await `connected` before using the result. @throws DecoraftError `Unauthenticated`, `Unavailable` */
  get(request: ApiRequest): Caller {
    if (this.#isClosed) throw createClosingError();
    const { certificate, remoteAddress } = request;
    const token = this.#options.server.authenticates ? readToken(request) : undefined;
    // The option `auth` may decide by the token, the certificate and the host.
    const host = remoteAddress.slice(0, remoteAddress.lastIndexOf(':'));
    const key = `${host} ${token ?? ''} ${certificate ? JSON.stringify(certificate) : ''}`;
    let caller = this.#callers.get(key);
    if (caller) return caller;
    const forget = (): void => void this.#callers.delete(key);
    caller = new Caller(this.#options, { certificate, remoteAddress, token }, this.#memory, forget);
    this.#callers.set(key, caller);
    this.#limitPending(caller);
    return caller;
  }

  /** A connection in memory outlives the socket of its request, so the limit of sockets does not cover it. */
  #limitPending(caller: Caller): void {
    const remove = (): void => void this.#pending.delete(caller);
    caller.connected.then(remove, remove);
    const [oldest] = this.#pending.add(caller);
    if (this.#pending.size <= Math.ceil(PENDING_FRACTION * this.#options.server.limits.maxConnections))
      return;
    this.#pending.delete(oldest!);
    oldest!.abandon();
  }

  /** Ends all streams, waits briefly for running calls, and closes the sessions. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(Array.from(this.#callers.values(), (caller) => caller.drain()));
  }
}

function readToken({ headers }: ApiRequest): string | undefined {
  const header = headers['authorization'];
  if (header === undefined) return undefined;
  const token = /^Bearer +(\S+)$/i.exec(String(header))?.[1];
  if (token !== undefined) return token;
  throw new HttpError(401, 'Unauthenticated', 'send the token as Authorization: Bearer TOKEN');
}

type Credentials = Pick<ApiRequest, 'certificate' | 'remoteAddress'> & { readonly token: string | undefined };

/** One client. It ends with its connection: when its token expires or is revoked, and when the node stops. */
export class Caller {
  /** Rejects with the reason why the node has refused the client. */
  readonly connected: Promise<Cluster>;
  /** Called when the client ends. */
  readonly streams = new Set<() => void>();
  /** By group: the sessions of ended streams of events, with the time of that end. The oldest first. */
  readonly detachedSessions = new Map<string, Map<SessionId, number>>();
  readonly #options: CallersOptions;
  readonly #credentials: Credentials;
  readonly #memory: Memory;
  readonly #forget: () => void;
  readonly #address: string;
  #account: Account | undefined;
  #pool: ChannelPool | undefined;
  #cluster: Cluster | undefined;
  #timer: Timer | undefined;
  #running = 0;
  #wasUsed = false;
  #hasEnded = false;

  constructor(options: CallersOptions, credentials: Credentials, memory: Memory, forget: () => void) {
    this.#options = options;
    this.#credentials = credentials;
    this.#memory = memory;
    this.#forget = forget;
    this.#address = options.getAddress();
    this.connected = this.#connect();
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  get maxBodyBytes(): number {
    return Math.min(
      this.#options.server.limits.maxMessageBytes,
      this.#account?.quotas.messageBytes ?? Infinity,
    );
  }

  /** Sessions that wait for a client to resume must leave room for those in use. */
  get maxDetachedSessions(): number {
    return Math.min(MAX_DETACHED_SESSIONS, (this.#account?.quotas.sessions ?? Infinity) / 2);
  }

  /** Rejects {@link connected}, which must be pending. */
  abandon(): void {
    this.#pool?.close();
    this.#pool = undefined;
  }

  /** Opens another connection with the same credentials. */
  openChannel(): Promise<Channel> {
    const { clock, server } = this.#options;
    const { token } = this.#credentials;
    return openChannel(this.#address, {
      clock,
      limits: server.limits,
      token,
      transport: this.#createDialer(),
    });
  }

  /** Counts a request until {@link end}. @throws DecoraftError `Overloaded` */
  begin(): void {
    this.#account?.spend(REQUEST_WORK_MS);
    this.#account?.acquire('calls');
    this.#running += 1;
    this.#wasUsed = true;
  }

  end(): void {
    this.#account?.release('calls');
    this.#running -= 1;
  }

  /** Counts the memory of a body until {@link release}. @throws DecoraftError `Overloaded` */
  hold(bytes: number): void {
    const shared = { limit: this.#options.server.limits.maxServerCallBytes, used: this.#memory.bytes };
    if (shared.used > 0 && shared.used + bytes > shared.limit)
      throw createRefusal('Overloaded', `this node holds ${shared.used} bytes of HTTP bodies; retry later`);
    this.#account?.acquire('keptBytes', bytes, { shared });
    this.#memory.bytes += bytes;
  }

  release(bytes: number): void {
    this.#account?.release('keptBytes', bytes);
    this.#memory.bytes -= bytes;
  }

  /** Runs synchronous work as soon as the user's quota allows. */
  work<Result>(work: () => Result): Result | Promise<Result> {
    const account = this.#account;
    if (!account) return work();
    return account.whenReady()?.then(() => this.work(work)) ?? account.measure(() => limitNumericKeys(work));
  }

  async drain(): Promise<void> {
    const cluster = await this.connected.catch(() => undefined);
    this.#end();
    const timer = this.#options.clock.after(DRAIN_MS, () => void cluster?.close());
    await cluster?.drain();
    timer.cancel();
  }

  async #connect(): Promise<Cluster> {
    const { clock, random, server } = this.#options;
    const { token } = this.#credentials;
    const transport = this.#createDialer(() => this.#close());
    const pool = (this.#pool = new ChannelPool({ clock, random, limits: server.limits, token, transport }));
    try {
      await pool.channel(this.#address);
    } catch (thrown) {
      pool.close();
      this.#end();
      throw this.#pool
        ? thrown
        : createRefusal('Overloaded', 'this node verifies too many tokens; retry later');
    }
    this.#cluster = new Cluster({
      addresses: [this.#address],
      pool,
      clock,
      random,
      logger: noopLogger,
      sessionTimeoutMs: SESSION_TIMEOUT_MS,
      onSessionExpired: 'renew',
      window: WINDOW,
      interceptors: [],
      keepsStandbys: false,
    });
    if (this.#hasEnded) this.#close();
    else this.#closeWhenIdle();
    return this.#cluster;
  }

  /** Reaches only this node, which forwards what needs the leader, as for a client behind a proxy. */
  #createDialer(onClosed?: () => void): Dialer {
    const { certificate, remoteAddress } = this.#credentials;
    const authenticated = (_bytes: number, account?: Account): void => void (this.#account = account);
    return {
      dial: async (address, events) => {
        if (address !== this.#address) throw createRefusal('Unavailable', `${address} is another node`);
        return this.#options.server.connect(
          { authenticated, certificate, remoteAddress },
          {
            ...events,
            closed(code, reason) {
              events.closed(code, reason);
              onClosed?.();
            },
          },
        );
      },
    };
  }

  #closeWhenIdle(): void {
    this.#timer = this.#options.clock.after(IDLE_MS, () => {
      if (this.#running === 0 && !this.#wasUsed) return this.#close();
      this.#wasUsed = this.#running > 0;
      this.#closeWhenIdle();
    });
  }

  #close(): void {
    this.#end();
    void this.#cluster?.close();
  }

  #end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#timer?.cancel();
    this.#forget();
    for (const end of this.streams) end();
  }
}
