import {
  type Access,
  type Clock,
  getErrorMessage,
  type Logger,
  type Principal,
  type RequestedCall,
  toPrincipal,
} from '@decoraft/base';
import type { Metadata } from '../channel.js';
import { RpcError } from '../errors.js';
import type { Caller } from '../service.js';

/** The metadata in which a node names the principal whose call it forwards. */
const FORWARDED_FOR = 'decoraft-principal';

const REPEAT_INTERVAL_MS = 10_000;
const MAX_LINES_PER_INTERVAL = 100;

/** Logs refusals: each message once per host in 10 s, and 100 lines in total, so that an attacker cannot fill the disk. */
export class RefusalLog {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #logged = new Set<string>();
  #sinceMs = -Infinity;

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  log(message: string, remoteAddress?: string): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#sinceMs >= REPEAT_INTERVAL_MS) {
      this.#logged.clear();
      this.#sinceMs = nowMs;
    }
    // Ports and times differ between repetitions.
    const key = `${message} ${remoteAddress}`.replaceAll(/:\d+$|T[\d:.]+Z/g, '');
    if (this.#logged.has(key) || this.#logged.size >= MAX_LINES_PER_INTERVAL) return;
    this.#logged.add(key);
    this.#logger.log('warn', message, remoteAddress === undefined ? {} : { remoteAddress });
  }
}

/** Rules for authenticated callers. Use the same ones on all nodes. */
export interface AccessRules {
  /** The roles of methods that declare none. By default, every authenticated principal may call those. */
  readonly defaultRoles?: readonly string[] | undefined;
  /**
   * Decides on calls of machines and services after their roles have matched, for rules that depend on arguments. Must
   * be synchronous. Any result but `true`, and any error, refuses the call with `PermissionDenied`. Not called for the
   * role `admin`.
   */
  readonly authorize?: ((principal: Principal, call: RequestedCall) => boolean) | undefined;
}

/** The result of an authentication. */
export interface Identity {
  readonly principal: Principal;
  /** The node that the certificate names. */
  readonly node: string | undefined;
  /** In milliseconds since 1970; may be Infinity. */
  readonly expiresAtMs: number;
}

/** Returns the result of a user's function. Throws for a promise, whose rejection must not end the process. */
export function assertSynchronous(result: unknown): unknown {
  if (!(result instanceof Promise)) return result;
  result.catch(() => undefined);
  throw new TypeError('it returned a promise, but must be synchronous');
}

/** Decides on every call. Returns the reason for a refusal, or `undefined` to allow the call. */
function decide(
  rules: AccessRules,
  { node, principal }: Identity,
  access: Access,
  call: RequestedCall,
): string | undefined {
  if (access === 'node') return node === undefined ? 'it needs the certificate of a node' : undefined;
  if (access === 'authenticated' || principal.roles.includes('admin')) return undefined;
  const roles = access ?? rules.defaultRoles;
  if (roles && !roles.some((role) => principal.roles.includes(role))) {
    return `it needs the role ${roles.join(' or ') || 'admin'}; use a token with that role`;
  }
  const verdict = rules.authorize ? assertSynchronous(rules.authorize(principal, call)) : true;
  return verdict === true ? undefined : "the server's authorize() refused it";
}

/** The caller on an authenticated connection. */
export class AuthenticatedCaller implements Caller {
  readonly principal: Principal;
  readonly node: string | undefined;
  readonly #identity: Identity;
  readonly #rules: AccessRules;
  readonly #log: (message: string) => void;

  constructor(identity: Identity, rules: AccessRules, log: (message: string) => void) {
    this.principal = identity.principal;
    this.node = identity.node;
    this.#identity = identity;
    this.#rules = rules;
    this.#log = log;
  }

  checkAccess(access: Access, call: RequestedCall): void {
    let reason: string | undefined;
    try {
      reason = decide(this.#rules, this.#identity, access, call);
    } catch (thrown) {
      this.#log(`authorize() failed: ${JSON.stringify(getErrorMessage(thrown).slice(0, 200))}`);
      reason = "authorize() failed; see the server's log";
    }
    if (reason !== undefined) this.refuse(`call ${call.target}.${call.method}: ${reason}`);
  }

  assertIsNode(id: string): void {
    if (this.node !== id) this.refuse(`act as node ${JSON.stringify(id)}: its certificate has another name`);
  }

  refuse(action: string): never {
    const message = `${JSON.stringify(this.principal.id)} may not ${action}`;
    this.#log(`refused a call: ${message}`);
    throw new RpcError('PermissionDenied', message, { data: { appended: false } });
  }

  toForwarded(metadata: Metadata): Metadata {
    return { ...metadata, [FORWARDED_FOR]: JSON.stringify(this.principal) };
  }

  /** Returns the original caller of a forwarded request, and this caller for all others. */
  resolve(metadata: Metadata): AuthenticatedCaller {
    const forwarded = metadata[FORWARDED_FOR];
    if (forwarded === undefined) return this;
    if (this.node === undefined) this.refuse(`send the metadata ${FORWARDED_FOR}: only nodes forward calls`);
    const principal = toPrincipal(JSON.parse(forwarded) as object);
    return new AuthenticatedCaller({ ...this.#identity, principal }, this.#rules, this.#log);
  }
}
