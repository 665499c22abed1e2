import {
  type Access,
  ADMIN_ROLE,
  assertSynchronous,
  BACKEND_ROLE,
  type CallName,
  CONFIGURED_ROLES,
  createRefusal,
  findMissingRole,
  getErrorMessage,
  getErrorMessageWithoutCode,
  isPublic,
  isReserved,
  isTrusted,
  isVisitor,
  leaveRealm,
  type Principal,
  PRINCIPAL_METADATA,
  type RequestedCall,
  type ThrottledLogger,
  toPrincipal,
  toSharedAccount,
  toVisitor,
} from '../../base/index.js';
import type { Metadata } from '../channel.js';
import type { Caller } from '../service.js';
import type { Account, Accounts } from './quotas.js';

/** The call that `authorize` sees when a backend acts as a user. */
export const ACT_AS: CallName = { kind: 'rpc', target: 'decoraft', method: 'actAs' };
const ONLY_PUBLIC_QUERIES =
  'a caller without a token may only call public queries; log in, or connect with a token';
/** An estimate for both nodes. Otherwise a call that the leader refuses would cost its user nothing. */
const FORWARD_WORK_MS = 0.2;

/**
 * Logs a refusal once per host and period of the logger, so that an attacker cannot fill the disk.
 *
 * @param logger The logger of the user's account, if a user has caused the line.
 */
export function logRefusal(logger: ThrottledLogger, message: string, remoteAddress?: string): void {
  // Ports and times differ between repetitions.
  const key = `${message} ${remoteAddress}`.replaceAll(/:\d+$|T[\d:.]+Z/g, '');
  logger.logOnce(key, 'warn', message, remoteAddress === undefined ? {} : { remoteAddress });
}

/** Rules for authenticated callers. Use the same ones on all nodes. */
export interface AccessRules {
  /**
   * Roles by name, for classes that you do not own. The key `machine.method` replaces the roles that the
   * method declares; the key `machine` applies to methods that declare none. The same holds for services. The
   * role `*` means every user, but no visitor. The node does not start if all methods of `machine` declare roles,
   * or if a key changes the roles of a method that `ref` calls.
   */
  readonly roles?: Readonly<Record<string, readonly string[]>> | undefined;
  /** The roles of all remaining methods. By default, only the role `decoraft:admin` may call those. */
  readonly defaultRoles?: readonly string[] | undefined;
  /**
   * Decides on calls of machines and services after their roles have matched, for rules that depend on
   * arguments. Must be synchronous. Any result but `true`, and any error, refuses the call with
   * `PermissionDenied`. Not called for the role `decoraft:admin`. It sees the requests that reach the node, and not
   * the calls that their methods then make.
   */
  readonly authorize?: ((principal: Principal, call: RequestedCall) => boolean) | undefined;
}

/**
 * Identifies one token of a principal (RFC 7519, §4.1.6 and §4.1.7). Fields that the token lacks are
 * `undefined`.
 */
export interface TokenInfo {
  /** The claim `jti`. */
  readonly id: string | undefined;
  /** The claim `iat`, in milliseconds since 1970: a whole second, rounded down. */
  readonly issuedAtMs: number | undefined;
}

/** The result of an authentication. */
export interface Identity {
  readonly principal: Principal;
  /** The node that the certificate names. */
  readonly node: string | undefined;
  /** In milliseconds since 1970; may be Infinity. */
  readonly expiresAtMs: number;
  readonly token?: TokenInfo | undefined;
  /** Whether the function `auth` has returned it, whose result may change. */
  readonly isLookedUp?: boolean | undefined;
}

/** Returns the roles of a method: those that it declares, unless the options of the node decide. */
export function resolveRoles(
  { defaultRoles, roles: byName }: AccessRules,
  { method, target }: Pick<CallName, 'method' | 'target'>,
  declared: readonly string[] | undefined,
): readonly string[] | undefined {
  const find = (name: string) => (byName && Object.hasOwn(byName, name) ? byName[name] : undefined);
  const replacement = byName && find(`${target}.${method}`);
  if (replacement) return replacement;
  if (!takesConfiguredRoles(declared)) return declared;
  const configured = find(target) ?? defaultRoles;
  return declared?.flatMap((role) => (role === CONFIGURED_ROLES ? (configured ?? []) : role)) ?? configured;
}

/** Whether a key of `roles` that names a whole machine or service applies to a method with these declared roles. */
export function takesConfiguredRoles(declared: Access): boolean {
  return declared === undefined || (typeof declared !== 'string' && declared.includes(CONFIGURED_ROLES));
}

function describeUndeclaredRoles({ kind, method, target }: CallName): string {
  return (
    `it declares no roles, so it is for the secret and the role decoraft:admin. If users should call it, write ` +
    `@${kind}({ roles: ['ROLE'] }), or set the node's option roles: { '${target}.${method}': ['ROLE'] }; ` +
    `the role '*' means every user`
  );
}

/** The surroundings of a caller. */
export interface CallerScope {
  readonly rules: AccessRules;
  /** Without it, no principal has quotas. */
  readonly accounts?: Accounts;
  readonly log: (message: string, account: Account | undefined) => void;
}

/** The caller on an authenticated connection. Decides on every call. */
export class AuthenticatedCaller implements Caller {
  readonly principal: Principal;
  readonly node: string | undefined;
  readonly account: Account | undefined;
  /** Whether this is a node or a backend, whose connection may carry the calls of other principals. */
  readonly servesOthers: boolean;
  readonly #identity: Identity;
  readonly #scope: CallerScope;

  constructor(identity: Identity, scope: CallerScope) {
    this.principal = identity.principal;
    this.node = identity.node;
    this.account = scope.accounts?.get(identity.principal);
    this.servesOthers = identity.principal.roles.some(isTrusted);
    this.#identity = identity;
    this.#scope = scope;
  }

  get hasAuthorize(): boolean {
    return this.#scope.rules.authorize !== undefined;
  }

  checkAccess(access: Access, call: CallName, readArguments: () => readonly unknown[]): Principal {
    const reason = this.#findRefusal(access, call, readArguments);
    if (reason !== undefined) this.refuse(`call ${call.target}.${call.method}: ${reason}`);
    return this.principal;
  }

  /** The part of {@link checkAccess} that needs no arguments. */
  checkRoles(access: Access, call: CallName): void {
    const reason = this.#findRefusal(access, call);
    if (reason !== undefined) this.refuse(`call ${call.target}.${call.method}: ${reason}`);
  }

  #findRefusal(access: Access, call: CallName, readArguments?: () => readonly unknown[]): string | undefined {
    const { principal } = this;
    const { rules } = this.#scope;
    if (access === 'anyone') return undefined;
    const roles = typeof access === 'string' ? undefined : resolveRoles(rules, call, access);
    // Every call of every transport passes here, so a new method is closed to visitors.
    if (isVisitor(principal.id) && !isPublic(roles)) return ONLY_PUBLIC_QUERIES;
    if (access === 'node') return this.node === undefined ? 'it needs the certificate of a node' : undefined;
    if (access === 'authenticated' || principal.roles.includes(ADMIN_ROLE)) return undefined;
    const missingRole = roles ? findMissingRole(principal, roles) : describeUndeclaredRoles(call);
    if (missingRole !== undefined || !rules.authorize || !readArguments) return missingRole;
    const args = readArguments();
    leaveRealm();
    try {
      const verdict = assertSynchronous(rules.authorize(principal, { ...call, args }));
      return verdict === true ? undefined : "the server's authorize() refused it";
    } catch (thrown) {
      this.#log(`authorize() failed: ${JSON.stringify(getErrorMessage(thrown).slice(0, 200))}`);
      return "authorize() failed; see the server's log";
    }
  }

  #log(message: string): void {
    this.#scope.log(message, this.account);
  }

  assertIsNode(id: string): void {
    if (this.node !== id) this.refuse(`act as node ${JSON.stringify(id)}: its certificate has another name`);
  }

  refuse(action: string): never {
    const message = `${JSON.stringify(this.principal.id)} may not ${action}`;
    this.#log(`refused a call: ${message}`);
    throw createRefusal(isVisitor(this.principal.id) ? 'Unauthenticated' : 'PermissionDenied', message);
  }

  toForwarded(metadata: Metadata): Metadata {
    this.account?.spend(FORWARD_WORK_MS);
    return { ...metadata, [PRINCIPAL_METADATA]: JSON.stringify(this.principal) };
  }

  /** Returns the caller that a request names, and otherwise this one. Throws `PermissionDenied` or `InvalidArgument`. */
  resolve(metadata: Metadata): AuthenticatedCaller {
    const named = metadata[PRINCIPAL_METADATA];
    if (named === undefined) return this;
    if (!this.servesOthers)
      this.refuse(`act as another user: that needs the secret or the role ${BACKEND_ROLE}`);
    const principal = parsePrincipal(named);
    if (this.node !== undefined) return this.#toCaller(principal);
    this.#checkActing(principal);
    if (!principal.roles.includes(BACKEND_ROLE)) return this.#toCaller(principal);
    // The call keeps the rights of a backend, so it must not count as the user's own: she only pays for it.
    return this.#toCaller({ id: toSharedAccount(principal.id), roles: principal.roles });
  }

  #toCaller(principal: Principal): AuthenticatedCaller {
    return new AuthenticatedCaller({ ...this.#identity, principal }, this.#scope);
  }

  /** A backend must gain no role by acting as a user, and must not escape `authorize`. */
  #checkActing(user: Principal): void {
    const action = `act as ${JSON.stringify(user.id)}`;
    const reserved = [user.id, ...user.roles.filter((role) => role !== BACKEND_ROLE)].find(isReserved);
    if (reserved !== undefined)
      this.refuse(`${action}: ${reserved} belongs to the cluster; name one of your users`);
    const { roles } = this.principal;
    if (roles.includes(ADMIN_ROLE)) return;
    const missing = user.roles.find((role) => !roles.includes(role));
    if (missing !== undefined)
      this.refuse(`${action} with the role ${missing}; add that role to the backend's own token`);
    this.checkAccess([BACKEND_ROLE], ACT_AS, () => [user]);
  }
}

/** Whether a request acts with the rights of a user, which only a node with authentication can check. */
export function actsAsUser(metadata: Metadata): boolean {
  const named = metadata[PRINCIPAL_METADATA];
  return named !== undefined && !parsePrincipal(named).roles.includes(BACKEND_ROLE);
}

function parsePrincipal(json: string): Principal {
  try {
    const principal = toPrincipal(JSON.parse(json) as object);
    return isVisitor(principal.id) ? toVisitor(principal.id) : principal;
  } catch (thrown) {
    throw createRefusal('InvalidArgument', `actAs: ${getErrorMessageWithoutCode(thrown)}`);
  }
}
