import { createHmac, randomBytes } from 'node:crypto';
import {
  type Clock,
  DecoraftError,
  getErrorMessageWithoutCode,
  hasCode,
  type Logger,
  ThrottledLogger,
  type Timer,
} from '../../base/index.js';
import { type Dialer, isLoopback, parseAddress } from '../connection.js';
import type { RpcLimits } from '../limits.js';
import type { RpcServerOptions } from '../server/options.js';
import { logRefusal } from './access.js';
import { Authenticator, checkSecurityOptions, hasAuthentication } from './authenticator.js';
import { deriveKeys, parseSecrets } from './keys.js';
import { ServerTls } from './server-tls.js';

/** Polling also notices a wall clock that jumps, and files that are replaced through symbolic links. */
const REVIEW_INTERVAL_MS = 1_000;

/** Builds the TLS and the authentication of one server from its options, and keeps both up to date. */
export class ServerSecurity {
  readonly tls: ServerTls | undefined;
  readonly authenticator: Authenticator | undefined;
  readonly refusals: ThrottledLogger;
  readonly #options: RpcServerOptions;
  readonly #clock: Clock;
  #pseudonymKey: Uint8Array | undefined;
  #timer: Timer | undefined;
  #refreshing: Promise<void> | undefined;

  /** @throws DecoraftError `InvalidArgument` */
  constructor(options: RpcServerOptions, limits: RpcLimits, clock: Clock, logger: Logger) {
    checkSecurityOptions(options);
    const { address, insecure, listener, secret, tls: files } = options;
    const { host } = parseAddress(address);
    const keys = secret === undefined ? [] : parseSecrets(secret).map(deriveKeys);
    const refusals = new ThrottledLogger(logger, clock);
    this.#options = options;
    this.#clock = clock;
    this.#pseudonymKey = keys[0]?.pseudonymKey;
    this.refusals = refusals;
    if (!listener && (keys.length > 0 || files))
      this.tls = new ServerTls({ keys, files, host, limits, clock, refusals });
    if (hasAuthentication(options)) this.authenticator = new Authenticator(options, keys, clock, refusals);
    if (listener || insecure || isLoopback(host) || (this.tls && this.authenticator)) return;
    throw new DecoraftError(
      'InvalidArgument',
      `${address} can be reached from other machines, so it needs TLS and authentication; set DECORAFT_SECRET or ` +
        '`secret` to the output of `npx decoraft secret`, listen on 127.0.0.1, or set `insecure: true` if the network itself is protected',
    );
  }

  /** Renews certificates and calls `reviewConnections` regularly, until {@link stop}. */
  start(reviewConnections: () => void): void {
    if (!this.tls && !this.authenticator) return;
    this.#timer = this.#clock.after(REVIEW_INTERVAL_MS, () => {
      this.start(reviewConnections);
      reviewConnections();
      if (this.#refreshing) return;
      this.#refreshing = this.tls
        ?.refresh()
        .catch((thrown: unknown) =>
          logRefusal(this.refusals, `kept the previous certificate: ${getErrorMessageWithoutCode(thrown)}`),
        )
        .finally(() => (this.#refreshing = undefined));
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** See `RpcServer.toPseudonym`. */
  toPseudonym(name: string): string {
    this.#pseudonymKey ??= randomBytes(32);
    return `hidden-${createHmac('sha256', this.#pseudonymKey).update(name).digest('hex').slice(0, 12)}`;
  }

  /** See `RpcServer.dialAsNode`. */
  dialAsNode(node: string, transport: Dialer): Dialer {
    const { listener, secret, tls } = this.#options;
    if (!this.tls && !this.authenticator) return transport;
    if (!listener && secret === undefined && tls?.ca === undefined) {
      throw new DecoraftError(
        'InvalidArgument',
        'with auth or tls, nodes must identify each other; also set DECORAFT_SECRET, secret or tls.ca',
      );
    }
    return {
      dial: (address, events, options) =>
        transport
          .dial(address, events, { ...options, credentials: { node, secret, tls } })
          .catch((cause: unknown) => {
            if (hasCode(cause, 'Unavailable')) throw cause;
            const reason = getErrorMessageWithoutCode(cause);
            logRefusal(this.refusals, `refused a node: ${reason}`, address);
            // Nodes retry until an operator has repaired either side.
            throw new DecoraftError('Unavailable', reason, { cause });
          }),
    };
  }
}
