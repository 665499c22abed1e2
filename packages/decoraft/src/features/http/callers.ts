/** The clients through which HTTP requests reach this node. */
import { type Clock, createRefusal, noopLogger, type Random, type Timer } from '../../toolkit/base/index.js';
import { Cluster, DEFAULT_WINDOW } from '../../toolkit/client/index.js';
import type { SessionId } from '../../toolkit/protocol/index.js';
import {
  type Channel,
  ChannelPool,
  type Dialer,
  openChannel,
  type RpcLimits,
} from '../../toolkit/rpc/index.js';
import {
  type ApiRequest,
  getForwardedFor,
  type Pass,
  type RpcServer,
  type IdentifiedConnection,
} from '../../toolkit/rpc/server/index.js';
import { CallWindow } from './call-window.js';
import { HttpError } from './problems.js';

/** A client without a request for at least this long is closed. */
const IDLE_MS = 10_000;
const SESSION_TIMEOUT_MS = 30_000;
/** See {@link Caller.maxDetachedSessions}. */
const MAX_DETACHED_SESSIONS = 1_000;
/** The unread items of a stream are in the memory of this node. Without a network, a small window costs no time. */
const STREAM_WINDOW_BYTES = 8_192;

export interface CallersOptions {
  readonly server: RpcServer;
  /** Returns the address under which the members list this node. */
  readonly getAddress: () => string;
  readonly clock: Clock;
  readonly random: Random;
}

export const createClosingError = () =>
  createRefusal('Unavailable', 'this node is stopping; retry on another node');

/**
 * Keeps one client for each set of credentials, so that a token is verified once and commands share batches.
 * Visitors have one for each address.
 */
export class Callers {
  readonly #options: CallersOptions;
  readonly #callers = new Map<string, Caller>();
  #isClosed = false;
  #endsStreams = false;

  constructor(options: CallersOptions) {
    this.#options = options;
  }

  /** Await `connected` before using the result. @throws DecoraftError `Unauthenticated`, `Unavailable` */
  get(request: ApiRequest): Caller {
    if (this.#isClosed) throw createClosingError();
    const { certificate, remoteAddress } = request;
    const { server } = this.#options;
    const token = server.authenticates ? readToken(request) : undefined;
    // The option `auth` may decide by the token, the certificate and the host.
    const host = remoteAddress.slice(0, remoteAddress.lastIndexOf(':'));
    const sender = { remoteAddress, forwardedFor: getForwardedFor(request) };
    const visitorAddress = token === undefined ? server.findVisitorAddress(sender) : undefined;
    const key = `${host} ${visitorAddress ?? ''} ${token ?? ''} ${certificate ? JSON.stringify(certificate) : ''}`;
    let caller = this.#callers.get(key);
    if (caller) return caller;
    const forget = (): void => void this.#callers.delete(key);
    caller = new Caller(this.#options, { ...sender, certificate, token }, forget);
    this.#callers.set(key, caller);
    if (this.#endsStreams) caller.endStreams();
    return caller;
  }

  get size(): number {
    return this.#callers.size;
  }

  /** Ends all streams, and refuses new ones. */
  endStreams(): void {
    this.#endsStreams = true;
    for (const caller of this.#callers.values()) caller.endStreams();
  }

  refuseRequests(): void {
    this.#isClosed = true;
  }

  /** Cancels the running calls, and closes the sessions. */
  async close(): Promise<void> {
    await Promise.all(Array.from(this.#callers.values(), (caller) => caller.close()));
  }
}

function readToken(request: ApiRequest): string | undefined {
  const header = request.headers['authorization'];
  if (header === undefined) return readCookie(request);
  const token = /^Bearer +(\S+)$/i.exec(String(header))?.[1];
  if (token !== undefined) return token;
  throw new HttpError(401, 'Unauthenticated', 'send the token as Authorization: Bearer TOKEN');
}

/**
 * An `EventSource` cannot set headers, and a URL ends up in logs. Browsers add cookies to the requests of any
 * page, so this one only opens streams, and only for a page whose origin is the node's or has been checked.
 */
function readCookie({ headers, method }: ApiRequest): string | undefined {
  const { accept, cookie = '', origin, 'sec-fetch-site': site = 'same-origin' } = headers;
  if (method !== 'GET' || accept !== 'text/event-stream') return undefined;
  if (origin === undefined && site !== 'same-origin') return undefined;
  const [first, second] = String(cookie).matchAll(/(?:^|;) *decoraft-token=([^;\s]+)/g);
  // Another host of the domain may have planted one.
  if (second)
    throw new HttpError(401, 'Unauthenticated', 'the cookie decoraft-token is set twice; delete one');
  return first?.[1];
}

interface Credentials extends Pick<ApiRequest, 'certificate' | 'remoteAddress'> {
  readonly forwardedFor: string | undefined;
  readonly token: string | undefined;
}

/** One client. It ends with its connection: when its token expires or is revoked, and when the node stops. */
export class Caller {
  /** Rejects with the reason why the node has refused the client. */
  readonly connected: Promise<Cluster>;
  /** Called by {@link endStreams}. */
  readonly streams = new Set<() => void>();
  /** By group: the sessions of ended streams of events, with the time of that end. The oldest first. */
  readonly detachedSessions = new Map<string, Map<SessionId, number>>();
  readonly #options: CallersOptions;
  readonly #windows = new WeakMap<object, CallWindow>();
  readonly #credentials: Credentials;
  readonly #forget: () => void;
  /** The address of this node. */
  readonly address: string;
  /** Returns the first connection as the gate has identified it. */
  #getIdentified: (() => IdentifiedConnection | undefined) | undefined;
  #cluster: Cluster | undefined;
  #timer: Timer | undefined;
  #running = 0;
  #wasUsed = false;
  #hasEnded = false;
  #acceptsStreams = true;

  constructor(options: CallersOptions, credentials: Credentials, forget: () => void) {
    this.#options = options;
    this.#credentials = credentials;
    this.#forget = forget;
    this.address = options.getAddress();
    this.connected = this.#connect();
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  get acceptsStreams(): boolean {
    return this.#acceptsStreams;
  }

  get #identified(): IdentifiedConnection {
    return this.#getIdentified!()!;
  }

  get #limits(): RpcLimits {
    return { ...this.#options.server.limits, streamWindowBytes: STREAM_WINDOW_BYTES };
  }

  /** Sessions that wait for a client to resume must leave room for those in use. */
  get maxDetachedSessions(): number {
    return Math.min(
      MAX_DETACHED_SESSIONS,
      (this.#identified.caller?.account?.quotas.sessions ?? Infinity) / 2,
    );
  }

  /** Each route has its own window, so that a slow operation delays no other. */
  getWindow(route: object): CallWindow {
    if (!this.#windows.has(route)) this.#windows.set(route, new CallWindow(this.#options.clock));
    return this.#windows.get(route)!;
  }

  /** Opens another connection with the same credentials. */
  openChannel(): Promise<Channel> {
    const { clock } = this.#options;
    const { token } = this.#credentials;
    return openChannel(this.address, {
      clock,
      limits: this.#limits,
      token,
      transport: this.#createDialer(),
    });
  }

  /** Counts a request until {@link end}. @throws DecoraftError `Overloaded` */
  async begin(): Promise<Pass> {
    // Also slows a user whose requests are all refused.
    await this.#identified.caller?.account?.whenReady();
    const pass = this.#identified.begin();
    this.#running += 1;
    this.#wasUsed = true;
    return pass;
  }

  end(pass: Pass): void {
    pass.end();
    this.#running -= 1;
  }

  /** Ends the streams, and the waits for workflows, because they may never end by themselves. */
  endStreams(): void {
    this.#acceptsStreams = false;
    for (const end of this.streams) end();
  }

  async close(): Promise<void> {
    // A client that is still connecting closes itself afterwards.
    this.#end();
    await this.#cluster?.close();
  }

  async #connect(): Promise<Cluster> {
    const { clock, random } = this.#options;
    const { token } = this.#credentials;
    const transport = this.#createDialer(() => this.#close());
    const pool = new ChannelPool({ clock, random, limits: this.#limits, token, transport });
    try {
      await pool.channel(this.address);
    } catch (thrown) {
      pool.close();
      this.#end();
      throw thrown;
    }
    this.#cluster = new Cluster({
      addresses: [this.address],
      pool,
      clock,
      random,
      logger: noopLogger,
      sessionTimeoutMs: SESSION_TIMEOUT_MS,
      startsBrief: true,
      window: DEFAULT_WINDOW,
      interceptors: [],
      keepsStandbys: false,
    });
    if (this.#hasEnded) this.#close();
    else this.#closeWhenIdle();
    return this.#cluster;
  }

  /** Reaches only this node, which forwards what needs the leader, as for a client behind a proxy. */
  #createDialer(onClosed?: () => void): Dialer {
    const { certificate, forwardedFor, remoteAddress } = this.#credentials;
    return {
      dial: async (address, events) => {
        if (address !== this.address) throw createRefusal('Unavailable', `${address} is another node`);
        const { connection, getIdentified } = this.#options.server.connect(
          { certificate, forwardedFor, remoteAddress },
          {
            ...events,
            closed(code, reason) {
              events.closed(code, reason);
              onClosed?.();
            },
          },
        );
        this.#getIdentified ??= getIdentified;
        return connection;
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
    this.endStreams();
  }
}
