/**
 * The options of a server, with their defaults and checks. They apply to every server, whether `startNode` or
 * the application creates it.
 */
import {
  assertSpelling,
  type Clock,
  createSafeLogger,
  DecoraftError,
  is,
  isObject,
  type Logger,
  MAX_INT32,
  parseOptions,
  type Variables,
} from '../../base/index.js';
import { getHeapLimitBytes } from '../../heap/index.js';
import type { Listener } from '../connection.js';
import { resolveLimits, type RpcLimits } from '../limits.js';
import { hasAuthentication, type SecurityOptions } from '../security/authenticator.js';
import type { ServerInterceptor } from './service-registry.js';
import { stderrLogger } from './stderr-logger.js';

/** Options of `RpcServer`. */
export interface RpcServerOptions extends SecurityOptions {
  /** `host:port` or `[::1]:port`. Port 0 selects a free port. */
  readonly address: string;
  /**
   * Accepts unencrypted connections from other hosts. With `secret` or `auth`, clients still need a token. Without
   * them, it also lets the server start in production. Default: `DECORAFT_INSECURE`.
   */
  readonly insecure?: boolean | undefined;
  /**
   * Browser origins that may connect, such as `https://app.example.org`, exactly as browsers send them:
   * without a path, a trailing slash or the default port. None by default, not even the server's own host.
   * Clients other than browsers send no `Origin` and are always accepted.
   */
  readonly origins?: readonly string[] | undefined;
  /** Wrap the handlers of all services. The first one is the outermost. */
  readonly interceptors?: readonly ServerInterceptor[] | undefined;
  /** Limits of connections. */
  readonly limits?: Partial<RpcLimits> | undefined;
  /**
   * Whether callers in the same process connect without a socket. The same checks, limits and errors apply,
   * and messages are copied. True by default; ignored if `listener` is set.
   */
  readonly shortcut?: boolean | undefined;
  /** By default WebSockets. A custom listener is responsible for its own encryption. */
  readonly listener?: Listener | undefined;
  /** Also the default of its Raft groups. By default, warnings and errors go to standard error. */
  readonly logger?: Logger | undefined;
  readonly clock?: Clock | undefined;
  /**
   * Like `setImmediate`, which is the default.
   *
   * @internal
   */
  readonly soon?: ((callback: () => void) => void) | undefined;
  /**
   * Replaces `process.env`, which must not influence a simulation.
   *
   * @internal
   */
  readonly variables?: Variables | undefined;
}

/** The options of a server, completed from its environment and the defaults. */
export interface ResolvedServerOptions extends RpcServerOptions {
  readonly insecure: boolean;
  readonly logger: Logger;
  readonly variables: Variables;
}

const ROLES = is.listOf(is.text, 'a list of roles');

/** The options that `startNode` passes on to its server. */
export const SERVER_TYPES = {
  insecure: is.boolean,
  secret: is.matching(
    'a string or a list of strings',
    (value) => typeof value === 'string' || Array.isArray(value),
  ),
  tls: is.matching('an object with the paths cert and key', isObject),
  auth: is.either('a function, or an object with issuer and audience', is.object, is.callback),
  authorize: is.callback,
  defaultRoles: ROLES,
  roles: is.recordOf(ROLES, 'an object with a list of roles for each name'),
  quotas: is.either('an object or a function', is.object, is.callback),
  isRevoked: is.callback,
  visitors: is.options<NonNullable<SecurityOptions['visitors']>>({
    trustedProxies: is.listOf(is.text, 'a list of addresses'),
  }),
  origins: is.listOf(is.text, 'a list of origins'),
  interceptors: is.listOf(is.callback, 'a list of functions'),
  limits: is.object,
  logger: is.withMethod('log'),
};

const SERVER = is.options<RpcServerOptions>({
  address: is.checkedLater,
  ...SERVER_TYPES,
  shortcut: is.boolean,
  listener: is.withMethod('listen'),
  clock: is.withMethod('after'),
  soon: is.callback,
  variables: is.checkedLater,
});

/** The computer of a process in a simulation. */
export interface SimulatedHost {
  /** Also its host name. */
  readonly id: string;
  /** Returns the options that replace those of a server, so that it uses no real socket, clock or key. */
  getServerOptions(): Partial<RpcServerOptions>;
}

/** A running simulation sets this, so that the user's own code starts its servers in the simulated network. */
export const simulation = {
  findHost: (): SimulatedHost | undefined => undefined,
};

/** @throws DecoraftError `InvalidArgument` for an unknown or invalid option, and for an open server in production. */
export function resolveServerOptions(own: RpcServerOptions): ResolvedServerOptions {
  parseOptions('RpcServer', SERVER, own);
  const given = own.listener ? own : { ...own, ...simulation.findHost()?.getServerOptions() };
  const { variables = process.env } = given;
  assertSpelling(variables, ['NODE_ENV']);
  const { secret = given.tls?.ca === undefined ? variables['DECORAFT_SECRET'] : undefined } = given;
  const { insecure = variables['DECORAFT_INSECURE']?.trim() === 'true' } = given;
  if (variables['NODE_ENV'] === 'production' && !insecure && !hasAuthentication({ ...given, secret })) {
    throw new DecoraftError(
      'InvalidArgument',
      'NODE_ENV is production, but the node has no secret, so every program and proxy on this host could read and ' +
        'change all data; set DECORAFT_SECRET to the output of `npx decoraft secret`, or set `insecure: true`',
    );
  }
  const logger = createSafeLogger(given.logger ?? stderrLogger());
  // The largest result must fit, both as a live result and as unsent bytes.
  const leastBytes = 2 * resolveLimits(given.limits).maxMessageBytes;
  const maxUserHeapBytes = Math.min(MAX_INT32, Math.max(leastBytes, Math.floor(getHeapLimitBytes() / 8)));
  return { ...given, insecure, limits: { maxUserHeapBytes, ...given.limits }, logger, secret, variables };
}
