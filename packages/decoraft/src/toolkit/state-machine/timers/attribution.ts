/**
 * # Actors, payers and owners
 *
 * A timer or message inherits the principal of its command. That principal has three meanings, which end at
 * different points:
 *
 * - **Owning** ends at the first machine or entity that the user does not own, because that one may add the data
 *   of other users.
 * - **Acting** ends when a timer of such a machine leads to another timer, which could repeat forever. The machine
 *   then acts in its own name, without roles.
 * - **Paying** ends at the same point, if other callers use that machine too. The user's *shared account* pays from
 *   then on. It has the same quotas as the user, but no client can spend them. There is one for each user: with one
 *   for each entity, a user could multiply its quotas, and with one for all, it could stop the timers of all others.
 */
import {
  getActor,
  isReserved,
  isTrusted,
  type LoggedPrincipal,
  toSharedAccount,
  withAttribution,
} from '../../base/index.js';
import type { RequestedTimer, StateMachine } from '../api/machine.js';
import type { CommandPosition } from '../entry/position.js';

export interface Caller extends Pick<CommandPosition, 'cause' | 'principal'> {
  /** See `InstanceChange.isNested`. */
  readonly isNested?: boolean;
}

/** The relation of an entity to its users. A single machine is always shared. */
export interface Belonging {
  /** See `StateMachine.declareOwner`. Empty if declared as shared; `undefined` without a declaration. */
  readonly declaredOwner: string | undefined;
  isOnlyUsedBy(user: string): boolean;
}

/** The machine or entity whose command requests a timer or message. */
export interface Requester extends Belonging {
  /** Returns `machine`, or `machine/key` for an entity. */
  formatAddress(): string;
}

/**
 * See {@link Belonging.declaredOwner}.
 *
 * @param stored The result of the entity's last call of `declareOwner`.
 */
export function findDeclaredOwner(
  machine: StateMachine,
  key: string,
  stored: string | undefined,
): string | undefined {
  return (machine.constructor as typeof StateMachine).access === 'owner' ? key : stored;
}

/** Returns the user who owns the arguments of a command, if any does. */
export function findCallOwner({ cause, isNested, principal }: Caller): string | undefined {
  // The arguments of a nested call come from another entity, which may have added the data of other users.
  if (!principal || isNested) return undefined;
  if (cause === 'message' || cause === 'timer') return principal.owner;
  return isReserved(principal.id) ? undefined : principal.id;
}

/** Returns the principal of a new timer or message. */
export function attribute(
  position: Caller,
  requester: Requester,
  { continuesCall, to }: Pick<RequestedTimer, 'continuesCall' | 'to'>,
): LoggedPrincipal | undefined {
  const { cause, principal } = position;
  if (!principal) return undefined;
  const { declaredOwner } = requester;
  const callOwner = findCallOwner(position);
  if (continuesCall)
    return withAttribution(principal, { ...principal, owner: to && (declaredOwner ?? callOwner) });

  const isShared = isCausedByUser(principal) && getActor(principal) !== declaredOwner;
  const followsSharedTimer = principal.followsSharedTimer === true || (isShared && cause === 'timer');
  if (!to && isShared && followsSharedTimer) return handOver(principal, requester);
  const owner = callOwner === declaredOwner ? callOwner : undefined;
  return withAttribution(principal, { actor: principal.actor, owner, followsSharedTimer });
}

/** The work of backends and operators keeps their rights, because it is the application's own. */
function isCausedByUser({ actor, id, roles }: LoggedPrincipal): boolean {
  return actor !== undefined || !(isReserved(id) || roles.some(isTrusted));
}

function handOver(principal: LoggedPrincipal, requester: Requester): LoggedPrincipal {
  const keepsPayer = isReserved(principal.id) || requester.isOnlyUsedBy(principal.id);
  const id = keepsPayer ? principal.id : toSharedAccount(principal.id);
  const actor = `decoraft:timer:${requester.formatAddress()}`;
  return withAttribution({ ...principal, id }, { actor, followsSharedTimer: true });
}
