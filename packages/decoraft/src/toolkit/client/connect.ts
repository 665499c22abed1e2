import {
  type Clock,
  DecoraftError,
  getErrorMessage,
  hasCode,
  is,
  type Logger,
  noopLogger,
  parseOptions,
  type Random,
  retry,
  runOutsideHolders,
  runOutsideStream,
  systemClock,
  systemRandom,
  withTimeout,
} from '../base/index.js';
import { checkGroupName, checkMaxMessageBytes, decodeToken } from '../protocol/index.js';
import {
  ChannelPool,
  checkConnectionLimits,
  type ClientCredentials,
  type ConnectionLimits,
  type Dialer,
  resolveLimits,
  toSharedLimits,
} from '../rpc/index.js';
import { Cluster } from './cluster.js';
import { DEFAULT_WINDOW, type PendingLimits, WINDOW } from './commands/in-flight-window.js';
import type { Interceptor } from './connection/interceptors.js';
import { Login } from './connection/login.js';
import { selectError } from './connection/nodes.js';
import { checkMetadata, isSignal, type Metadata } from './connection/options.js';

/** Options of {@link connect}; all have defaults. */
export interface ConnectOptions extends ClientCredentials {
  /**
   * If true, the client continues as a visitor (anonymous user) while the `token` function returns `undefined`, and
   * can call public queries. A login or logout is then the reset `userChanged`. The nodes need the option
   * `visitors`. Not together with `secret` or `tls`. False by default.
   */
  readonly allowVisitor?: boolean;
  /** How long to try to reach a first node, in milliseconds; 10,000 by default. */
  readonly connectTimeoutMs?: number;
  /** The Raft group, if the servers host several; `main` by default. `Cluster.group` connects to others. */
  readonly group?: string;
  /**
   * How long the cluster keeps this client's session without a heartbeat, in milliseconds: 5,000 to 86,400,000;
   * 30,000 by default. When the session expires, its locks are released, and pending commands and loops over events
   * fail with `SessionExpired`. The client opens a new session, and registers its callbacks and ephemeral entries
   * again. Lower values free the locks of crashed clients sooner. A brief session has no heartbeats, and ends after
   * four times this time without a command.
   */
  readonly sessionTimeoutMs?: number;
  /**
   * For the tools of operators: a group that has reached its limit `sessions` still opens 1,000 reserved
   * sessions. Nodes, the console and the command line use them. Ignored for a principal without the role
   * `decoraft:admin`. False by default.
   */
  readonly reservedSession?: boolean;
  /** Limits for the pending commands of this client. Beyond them, commands reject with `Overloaded`. */
  readonly window?: Partial<PendingLimits>;
  /**
   * A read token from another client's `cluster.readToken()`: live queries and `session` queries see at least what
   * that client has seen.
   */
  readonly readToken?: string;
  /** Wrap every call made through the connection; the first is the outermost. */
  readonly interceptors?: readonly Interceptor[];
  /**
   * Sent with every request, including the client's own heartbeats and event streams. Metadata in a call's
   * options overrides it key by key. A function is called for each request.
   */
  readonly metadata?: Metadata | (() => Metadata);
  /** Opens connections; WebSockets by default. */
  readonly transport?: Dialer;
  /** Limits of connections. `maxConnections` has no effect in a client. */
  readonly limits?: Partial<ConnectionLimits>;
  /** An object with `log(level, message, fields)`. Silent by default. */
  readonly logger?: Logger;
  readonly clock?: Clock;
  /** For tests. Clients of one cluster must draw different numbers, because these identify new sessions. */
  readonly random?: Random;
  /** Aborts connecting: `connect` rejects with the signal's reason. Has no effect once connected. */
  readonly signal?: AbortSignal;
}

type Defaulted = 'clock' | 'connectTimeoutMs' | 'interceptors' | 'logger' | 'random' | 'sessionTimeoutMs';

const OPTIONS = is.options<
  ConnectOptions & Required<Pick<ConnectOptions, Defaulted>> & { window: PendingLimits }
>({
  allowVisitor: is.withDefault(is.boolean, false),
  connectTimeoutMs: is.withDefault(is.delayMs, 10_000),
  group: is.checkedLater,
  sessionTimeoutMs: is.withDefault(is.number(5_000, 24 * 60 * 60 * 1_000), 30_000),
  reservedSession: is.withDefault(is.boolean, false),
  window: is.withDefault(WINDOW, {}),
  readToken: is.checkedLater,
  secret: is.checkedLater,
  token: is.checkedLater,
  tls: is.object,
  interceptors: is.withDefault(is.listOf(is.callback, 'an array of functions'), []),
  metadata: is.checkedLater,
  transport: is.withMethod('dial'),
  limits: is.object,
  logger: is.withDefault(is.withMethod('log'), noopLogger),
  clock: is.withDefault(is.withMethod('after'), systemClock),
  random: is.withDefault(is.callback, systemRandom),
  signal: is.matching('an AbortSignal', isSignal),
});

const RECONNECT_BACKOFF = { baseMs: 25, maxMs: 1_000 } as const;

/**
 * Connects to a cluster.
 *
 * @param addresses `host:port`, `host:port#<pin>` or URLs of some nodes. One is enough; with several,
 *   connecting works while any of them is up. If all are the URLs of proxies, the client dials no other address.
 * @returns A connection that follows the leader and reconnects until it is closed.
 * @throws DecoraftError `InvalidArgument` for invalid addresses or options, `Unavailable` if no node responds
 *   within `connectTimeoutMs`, `Unauthenticated` if the credentials do not match the cluster, or the
 *   `token` function has no token and `allowVisitor` is not set.
 */
export function connect(addresses: readonly string[], options: ConnectOptions = {}): Promise<Cluster> {
  return runOutsideHolders(() => runOutsideStream(() => openCluster(addresses, options)));
}

async function openCluster(addresses: readonly string[], options: ConnectOptions): Promise<Cluster> {
  const parsed = parseOptions('connect', OPTIONS, options);
  const { clock, connectTimeoutMs, group, metadata, random, readToken, secret, signal, tls, token } = parsed;
  checkConnectionLimits(parsed.limits);
  const limits = resolveLimits(parsed.limits);
  checkAddresses(addresses);
  checkMaxMessageBytes(limits.maxMessageBytes);
  if (group !== undefined) checkGroupName(group);
  // Reject an invalid token before connecting.
  if (readToken !== undefined) decodeToken(readToken);
  if (typeof metadata !== 'function' && metadata !== undefined) checkMetadata(metadata);
  const { allowVisitor } = parsed;
  if (allowVisitor && (secret ?? tls) !== undefined) {
    const message =
      'connect: with allowVisitor, a visitor would get the rights of `secret` or `tls`; remove one of them';
    throw new DecoraftError('InvalidArgument', message);
  }
  if ('token' in options && token === undefined && secret !== undefined) {
    const message =
      'connect: `token` is undefined, so the caller would get the rights of `secret`; pass only one of them';
    throw new DecoraftError('InvalidArgument', message);
  }
  signal?.throwIfAborted();
  const login = token === undefined ? undefined : new Login({ allowVisitor, clock, random, token });
  const pool = new ChannelPool({
    clock,
    random,
    backoff: RECONNECT_BACKOFF,
    transport: parsed.transport,
    // A node lowers these limits unless this client is a backend.
    limits: toSharedLimits(limits),
    secret,
    opener: login,
    tls,
    // The first pin in any address also applies to the addresses that the cluster reports.
    pin: addresses.map((address) => /#(.*)/.exec(address)?.[1]).find((pin) => pin !== undefined),
    metadata: typeof metadata === 'function' ? () => validMetadata(metadata()) : metadata,
  });
  try {
    await reachAny(pool, addresses, clock, connectTimeoutMs, signal);
    return new Cluster({
      ...parsed,
      addresses,
      pool,
      login,
      startsBrief: login !== undefined,
      window: { ...DEFAULT_WINDOW, ...parsed.window },
      keepsStandbys: (secret ?? token ?? tls) !== undefined,
    });
  } catch (thrown) {
    pool.close();
    throw thrown;
  }
}

function validMetadata(metadata: Metadata): Metadata {
  checkMetadata(metadata);
  return metadata;
}

function checkAddresses(addresses: unknown): void {
  if (!Array.isArray(addresses)) {
    throw new DecoraftError(
      'InvalidArgument',
      `connect: addresses must be an array such as ['localhost:7000'], got ${typeof addresses}`,
    );
  }
  if (addresses.length === 0) {
    throw new DecoraftError(
      'InvalidArgument',
      'connect: addresses is empty; pass the address of at least one node',
    );
  }
}

/** Retries all addresses until one responds. Fails at once if an address is invalid. */
async function reachAny(
  pool: ChannelPool,
  addresses: readonly string[],
  clock: Clock,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  const stopTrying = new AbortController();
  let lastError: unknown;
  const dial = () =>
    Promise.any(addresses.map((address) => pool.channel(address, { signal: stopTrying.signal })));
  // Retry without a delay: the pool itself limits how often each address is dialled.
  const getDelayMs = (thrown: unknown): number => {
    lastError = selectError(thrown);
    if (hasCode(lastError, 'InvalidArgument', 'Unauthenticated')) throw lastError;
    return 0;
  };
  const createTimeoutError = (): DecoraftError => {
    const detail = lastError === undefined ? 'no response' : getErrorMessage(lastError);
    const message = `no node responded within ${timeoutMs} ms (tried ${addresses.join(', ')}): ${detail}`;
    return new DecoraftError('Unavailable', message, { cause: lastError });
  };
  try {
    const reached = retry(dial, { clock, signal: stopTrying.signal, getDelayMs });
    await withTimeout(clock, timeoutMs, reached, createTimeoutError, signal);
  } finally {
    stopTrying.abort();
  }
}
