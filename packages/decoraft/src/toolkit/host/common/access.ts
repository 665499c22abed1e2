import {
  type Access,
  ADMIN_ROLE,
  type CheckAccess,
  createRefusal,
  DecoraftError,
  InputLimit,
  limitInput,
} from '../../base/index.js';
import { getRootGroup, GROUP_METHOD, SESSION_CLUSTER, type SessionId } from '../../protocol/index.js';
import type { CallContext, Method } from '../../rpc/index.js';
import type { Replica } from '../../state-machine/index.js';

const ADMIN = [ADMIN_ROLE];

/**
 * The callers of each method of a group. Methods for all principals check each call of a machine, and the
 * owner of the session, themselves. Methods for `anyone` must append nothing to the log.
 */
const GROUP_ACCESS: Readonly<Record<keyof typeof GROUP_METHOD, NonNullable<Access>>> = {
  propose: 'authenticated',
  query: 'anyone',
  live: 'anyone',
  watch: 'anyone',
  keepAlive: 'authenticated',
  events: 'authenticated',
  relayKeepAlive: 'authenticated',
  relayEvents: 'authenticated',
  mayHold: 'authenticated',
  info: 'anyone',
  children: 'anyone',
  report: ADMIN,
  join: ADMIN,
  joinCheck: ADMIN,
  listFaults: 'node',
  step: 'node',
  promise: 'node',
  identify: 'node',
  stepInParts: 'node',
  forward: 'node',
  installSnapshot: 'node',
  offerSnapshot: 'node',
  offerState: 'node',
  readSnapshot: 'node',
  stateHashes: 'node',
  compareStates: 'node',
  machines: 'node',
  firstMachines: 'node',
  checkMachines: 'node',
  activeMachines: 'node',
  memberDisk: 'node',
  memberStatus: 'node',
  checkMembership: 'node',
  viewers: 'node',
  noSpace: 'node',
};

const ACCESS_BY_NAME: ReadonlyMap<string, Access> = new Map(
  Object.entries(GROUP_METHOD).map(([key, name]) => [name, GROUP_ACCESS[key as keyof typeof GROUP_METHOD]]),
);

/**
 * The methods that bring the work of clients, and so wait for their turn. All others pass them: those of the log and
 * of operators, and the heartbeats of sessions.
 */
const SCHEDULED_METHODS: ReadonlySet<string> = new Set([
  GROUP_METHOD.propose,
  GROUP_METHOD.forward,
  GROUP_METHOD.query,
  GROUP_METHOD.live,
  GROUP_METHOD.watch,
  GROUP_METHOD.events,
  GROUP_METHOD.relayEvents,
  GROUP_METHOD.mayHold,
]);

/**
 * Adds the access of {@link GROUP_ACCESS} and the scheduling to a method of a group. Other methods need
 * `decoraft:admin` by default.
 */
export function addAccess(method: Method): Method {
  const access = ACCESS_BY_NAME.get(method.name) ?? method.access ?? ADMIN;
  return { ...method, access, scheduling: SCHEDULED_METHODS.has(method.name) ? 'start' : 'none' };
}

/**
 * Returns the check for calls of a group's machines; `undefined` on a server without authentication. The
 * children of a split group have the rules of their root.
 */
export function createAccessCheck({ caller }: CallContext, group: string): CheckAccess | undefined {
  return (
    caller &&
    ((access, { kind, method, target }, readArguments) =>
      caller.checkAccess(access, { kind, group: getRootGroup(group), target, method }, readArguments))
  );
}

/**
 * Like {@link createAccessCheck}, and also refuses the arguments of a user that are too costly to decode.
 */
export function createNewCallCheck(context: CallContext, group: string): CheckAccess | undefined {
  const checkAccess = createAccessCheck(context, group);
  if (!checkAccess || !context.caller?.account) return checkAccess;
  const { argumentBytes } = context.caller.account.quotas;
  const check: CheckAccess = (access, name, readArguments) => {
    let args: readonly unknown[] | undefined;
    const readOnce = () => (args ??= limitInput(new InputLimit(argumentBytes), readArguments));
    const principal = checkAccess(access, name, readOnce);
    readOnce();
    return principal;
  };
  return Object.assign(check, { principal: context.caller.principal });
}

/** Returns the error of a call that is no longer awaited. A caller whose deadline has passed may still receive it. */
export function createAbandonedError({ remainingMs }: CallContext): DecoraftError {
  return remainingMs === 0
    ? new DecoraftError('DeadlineExceeded', 'the call has waited until its deadline')
    : new DecoraftError('Cancelled', 'the caller cancelled the call or disconnected');
}

/** Like {@link measure}, for work after an `await`: many requests of a user may continue in one turn. */
export async function measureWhenReady<Result>(context: CallContext, work: () => Result): Promise<Result> {
  const workIfAwaited = (): Result => {
    if (context.isAwaited) return work();
    throw createAbandonedError(context);
  };
  const account = context.caller?.account;
  return account ? account.runWhenReady(workIfAwaited) : workIfAwaited();
}

/** Runs synchronous work that the caller has requested: see `Account.measure`. */
export function measure<Result>({ caller }: CallContext, work: () => Result): Result {
  return caller?.account ? caller.account.measure(work) : work();
}

/** Returns `SessionExpired` if another cluster than this one has opened the session of a request. */
export function findForeignSessionError(
  cluster: number,
  { metadata }: CallContext,
): DecoraftError | undefined {
  const opener = metadata[SESSION_CLUSTER];
  if (opener === undefined || Number(opener) === cluster) return undefined;
  const message = 'the session belongs to another cluster; this one was recreated or restored from a backup';
  return createRefusal('SessionExpired', `${message}; the next command opens a new session`, {
    cluster,
  });
}

/**
 * Protects the cached replies, events and locks of a session from other principals. Throws
 * `PermissionDenied`.
 */
export function assertOwnSession(
  { sessions }: Replica,
  session: SessionId | undefined,
  { caller }: CallContext,
): void {
  if (!caller || session === undefined || !sessions.isForeign(session, caller.principal)) return;
  caller.refuse(`use session ${session}: another principal has opened it; connect again`);
}

/**
 * Returns an error if a session is the active consumer of a named subscription that the caller may not consume.
 * Sessions belong to an ID, so another token of that ID must neither acknowledge events nor keep it alive.
 */
export function findConsumerRefusal(
  { checker, features: { named } }: Replica,
  session: SessionId,
  context: CallContext,
  group: string,
): DecoraftError | undefined {
  if (!context.caller || !named.isActive) return undefined;
  try {
    for (const { active, key } of named.all) {
      if (active?.session === session)
        measure(context, () => checker.checkSubscription(key, createAccessCheck(context, group)!));
    }
    return undefined;
  } catch (thrown) {
    return DecoraftError.from(thrown);
  }
}
