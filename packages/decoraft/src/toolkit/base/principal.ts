import { DecoraftError } from './errors.js';
import { escapeControls } from './safe-text.js';

/** An authenticated user or program. */
export interface Principal {
  /**
   * The subject of its token. IDs that start with `decoraft:` are reserved for nodes, holders of the secret and
   * visitors. In a query, every visitor has the ID `decoraft:visitor`. The options of a node see
   * `decoraft:visitor:ADDRESS`.
   */
  readonly id: string;
  /**
   * The roles of your application, and those of the cluster: `decoraft:admin` may call everything except the
   * methods between nodes, and `decoraft:backend` may touch every entity, whatever its `access`.
   * `decoraft:member` is a user that may also join the membership under its own ID.
   */
  readonly roles: readonly string[];
}

/**
 * The quotas of what one group, or one part of a split group, keeps for a user. The defaults of `entities`,
 * `storedBytes` and `timers` grow with the free room of the group. A value that you set stays fixed.
 */
export interface StoredQuotas {
  /** Entities that the user has created in one group. */
  readonly entities: number;
  /**
   * The estimated size, in bytes, that the user has added to entities, runs and tables in one group. By default, a
   * 16th of the free space. If you set it, the user may add as much again to the fields of machines without
   * entities, and keep half as much in idempotency keys. Otherwise those two limits follow the free heap.
   */
  readonly storedBytes: number;
  /** Pending and failed timers in one group; one more for each KiB of arguments. */
  readonly timers: number;
  /** Pending messages and their dead letters in one group; one more for each KiB of arguments. */
  readonly messages: number;
}

/** The bytes that all users together may fill in one group. The leader derives them from its own space. */
export interface UserRoom {
  readonly heapBytes?: number;
  readonly diskBytes?: number;
}

export interface LoggedQuotas extends StoredQuotas, UserRoom {
  /** The quota for data in the heap, if it differs from `storedBytes`. */
  readonly machineBytes?: number;
}

export const getMachineQuota = (quotas: LoggedQuotas): number => quotas.machineBytes ?? quotas.storedBytes;

/** The origin of a timer, message or run: see `state-machine/timers/attribution.ts`. */
export interface Attribution {
  /** The ID that acts, if it is not the ID that pays. A reserved ID acts without roles. */
  readonly actor?: string | undefined;
  /** The user who owns the data of this work; absent if the data is shared, or its origin is unknown. */
  readonly owner?: string | undefined;
  /** Whether the work follows from a timer of a machine or entity that the actor does not own. */
  readonly followsSharedTimer?: boolean | undefined;
}

/** A principal in the log, or in the replicated state. Its ID and roles select the quotas that pay. */
export interface LoggedPrincipal extends Principal, Attribution {
  /** The quotas that the leader had for it; absent if it had none. */
  readonly quotas?: LoggedQuotas;
}

/** Returns the ID of a user; `undefined` for a principal without quotas. */
export const getUser = (principal: LoggedPrincipal | undefined): string | undefined =>
  principal?.quotas && principal.id;

const SHARED_ACCOUNT = 'decoraft:shared:';

/** Returns the ID that pays for the shared timers which a user has started, and for a backend's work for her. */
export const toSharedAccount = (user: string): string => SHARED_ACCOUNT + user;

/** Returns the user of a shared account, and any other ID as it is. */
export const getAccountHolder = (id: string): string =>
  id.startsWith(SHARED_ACCOUNT) ? id.slice(SHARED_ACCOUNT.length) : id;

/** Returns the user of a shared account, and any other principal as it is. The role of a backend is not hers. */
export function toHolder({ id, roles }: Principal): Principal {
  const holder = getAccountHolder(id);
  return { id: holder, roles: holder === id ? roles : roles.filter((role) => role !== BACKEND_ROLE) };
}

export const getActor = (principal: LoggedPrincipal | undefined): string | undefined =>
  principal?.actor ?? principal?.id;

/** Returns the ID and roles that act, for the code of a machine, which may store or change them. */
export function copyPrincipal({ actor, id, roles }: LoggedPrincipal): Principal {
  const hasRoles = actor === undefined || !isReserved(actor);
  return { id: actor ?? id, roles: hasRoles ? [...roles] : [] };
}

/** Whether both have the same ID, and the same roles in the same order. */
export function areEqualPrincipals(one: Principal, other: Principal): boolean {
  if (one.id !== other.id || one.roles.length !== other.roles.length) return false;
  return one.roles.every((role, at) => role === other.roles[at]);
}

export function withoutQuotas(principal: LoggedPrincipal | undefined): LoggedPrincipal | undefined {
  return principal && withAttribution({ id: principal.id, roles: principal.roles }, principal);
}

export const hasAttribution = ({ actor, followsSharedTimer, owner }: Attribution): boolean =>
  actor !== undefined || owner !== undefined || followsSharedTimer === true;

/** Replaces the attribution. The fields have a fixed order and none is empty, so all replicas store equal bytes. */
export function withAttribution(
  { id, quotas, roles }: LoggedPrincipal,
  { actor, followsSharedTimer, owner }: Attribution,
): LoggedPrincipal {
  return {
    id,
    roles,
    ...(quotas && { quotas }),
    ...(actor && { actor }),
    ...(owner && { owner }),
    ...(followsSharedTimer && { followsSharedTimer }),
  };
}

/** The principal of all callers of a server without authentication. */
export const ANONYMOUS: Principal = /* @__PURE__ */ Object.freeze({
  id: 'decoraft:anonymous',
  roles: /* @__PURE__ */ Object.freeze([]),
});

const VISITOR = 'decoraft:visitor';

/** Whether an ID is that of a caller without credentials. Also takes the other sources of work, such as numbers. */
export const isVisitor = (id: unknown): boolean => typeof id === 'string' && id.startsWith(VISITOR);

/** Each address pays for itself, but all act under one ID, so that they share the results of live queries. */
export const toVisitor = (id: string): LoggedPrincipal =>
  Object.freeze({ id, roles: ANONYMOUS.roles, actor: VISITOR });

export const getVisitorId = (address: string): string => `${VISITOR}:${address}`;

/** The role of operators, nodes and holders of the secret. */
export const ADMIN_ROLE = 'decoraft:admin';

/** The role of the application's own servers. */
export const BACKEND_ROLE = 'decoraft:backend';

/** The role of a worker that may only act under its own ID. Like any user, it is not trusted. */
export const MEMBER_ROLE = 'decoraft:member';

/**
 * In the roles of a method, stands for those that the node's options give to a method without any. Only Decoraft's
 * own machines use it, because {@link toRoles} refuses it.
 */
export const CONFIGURED_ROLES = 'decoraft:configured';

/** Whether an ID or a role belongs to the cluster, not to the application. */
export const isReserved = (name: string): boolean => name.startsWith('decoraft:');

/**
 * The key of the metadata that names the principal of a call, as JSON: from a node that forwards the call, or
 * from a backend that acts as its user.
 */
export const PRINCIPAL_METADATA = 'decoraft-principal';

/** Every log entry and every forwarded call contains a principal. */
const MAX_PRINCIPAL_CHARACTERS = 1_024;

const isName = (value: unknown): value is string =>
  typeof value === 'string' && value !== '' && value.isWellFormed() && escapeControls(value) === value;

/**
 * Returns a frozen copy without further fields.
 *
 * @throws DecoraftError `InvalidArgument` unless ID and roles are non-empty strings without control
 *   characters, at most 1,024 characters as JSON.
 */
export function toPrincipal({ id, roles }: { readonly id?: unknown; readonly roles?: unknown }): Principal {
  if (!isName(id))
    throw new DecoraftError(
      'InvalidArgument',
      'the id of a principal must be a non-empty string without control characters',
    );
  const principal = Object.freeze({ id, roles: toRoles(roles, 'the roles of a principal') });
  const { length } = JSON.stringify(principal);
  if (length <= MAX_PRINCIPAL_CHARACTERS) return principal;
  throw new DecoraftError(
    'InvalidArgument',
    `the principal has ${length} characters, above the limit of ${MAX_PRINCIPAL_CHARACTERS}; use fewer roles, ` +
      'or select those of a provider with auth.roleMapping',
  );
}

/**
 * Returns a frozen copy.
 *
 * @throws DecoraftError `InvalidArgument` unless `roles` is a list of non-empty strings, and for a reserved role
 *   that does not exist.
 */
export function toRoles(roles: unknown, what: string): readonly string[] {
  if (!Array.isArray(roles) || !roles.every(isName))
    throw new DecoraftError('InvalidArgument', `${what} must be a list of names, such as ['editor']`);
  const unknown = roles.find((role) => isReserved(role) && !isTrusted(role) && role !== MEMBER_ROLE);
  if (unknown === undefined) return Object.freeze([...roles]);
  throw new DecoraftError(
    'InvalidArgument',
    `${what}: the cluster has no role ${unknown}; use ${ADMIN_ROLE}, ${BACKEND_ROLE}, ${MEMBER_ROLE}, or a name without that prefix`,
  );
}

/** The role that every authenticated principal has. */
export const EVERY_USER = '*';

/** The roles of a public query. {@link toRoles} refuses the second, so no other method and no token can have it. */
export const PUBLIC_ROLES: readonly string[] = [EVERY_USER, VISITOR];

/** Whether these are the roles of a public query. */
export const isPublic = (roles: readonly string[] | undefined): boolean => roles?.includes(VISITOR) === true;

/** The operation or method that a call names. */
export interface CallName {
  readonly kind: 'cmd' | 'qry' | 'sub' | 'rpc';
  /** The Raft group of a machine. */
  readonly group?: string;
  /** The registered name of the machine or service. */
  readonly target: string;
  readonly method: string;
}

/** A call that needs permission. */
export interface RequestedCall extends CallName {
  /**
   * Decoded arguments; do not change them. A stream is `undefined`, and a method on raw bytes has its
   * payload.
   */
  readonly args: readonly unknown[];
}

/**
 * The callers that a method accepts.
 *
 * - A list: principals with one of these roles, if `authorize` agrees, and those with the role `decoraft:admin`.
 * - `undefined`: the same with the server's `roles` or `defaultRoles`; without those, only `decoraft:admin`.
 * - `authenticated`: every principal but visitors, regardless of the server's rules.
 * - `anyone`: the same, and visitors. For the requests that carry queries, each of which is checked again.
 * - `node`: only connections with the certificate of a node.
 */
export type Access = readonly string[] | 'anyone' | 'authenticated' | 'node' | undefined;

/**
 * Returns the current caller if it may make the call. Otherwise throws `PermissionDenied`, or `Unauthenticated` for
 * a visitor.
 *
 * @param readArguments Called only after the roles have matched: for `authorize`, and to limit the
 *   arguments of a user. Its errors are passed on.
 */
export interface CheckAccess {
  (access: Access, call: CallName, readArguments: () => readonly unknown[]): Principal;
  /** The caller, before the check. A fault while its arguments are read counts against it. */
  readonly principal?: Principal | undefined;
}

/** Whether a role may touch every key, whatever the access rule of an entity or index says. */
export const isTrusted = (role: string): boolean => role === ADMIN_ROLE || role === BACKEND_ROLE;

/** Whether a caller is a user or a visitor. A node without authentication has no principals, and trusts all callers. */
export const isUntrusted = (caller: Principal | undefined): boolean =>
  caller !== undefined && !caller.roles.some(isTrusted);

/** Returns the reason why a principal with credentials may not call a method with these roles, if there is one. */
export function findMissingRole(principal: Principal, roles: readonly string[]): string | undefined {
  const isAllowed = (role: string): boolean => role === ADMIN_ROLE || roles.includes(role);
  if (roles.includes(EVERY_USER) || principal.roles.some(isAllowed)) return undefined;
  return `it needs the role ${roles.join(' or ') || ADMIN_ROLE}; use a token with that role`;
}
