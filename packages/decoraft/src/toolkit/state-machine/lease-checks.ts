/**
 * Decides on the leader whether a client needs a lease, a session with heartbeats that can hold locks and
 * subscriptions. A brief session only filters repeated commands: see `protocol/brief-sessions.ts`.
 */
import { NO_BYTES } from '../base/index.js';
import {
  type Call,
  type CommandName,
  IMPORT_MACHINE,
  OPERATOR_MACHINE,
  SUBSCRIPTIONS_MACHINE,
  isBriefSession,
  type OpenSessionProposal,
  type Proposal,
} from '../protocol/index.js';
import { needsSession } from './machines/definition.js';
import { getOriginal } from './machines/released-instance.js';
import type { Replica } from './replica.js';

/** Whether to grant a requested brief session. If not, a root group opens a lease, and a split-off part refuses. */
export function grantsBriefSession(replica: Replica, { first }: OpenSessionProposal): boolean {
  const { isChild, isReady } = replica.features.ownership;
  // A part that is still importing has no semantics yet. Accept, so that it makes the client retry: a refusal is final.
  if (!isReady) return true;
  if (!replica.semantics.sessions.mayBeBrief) return false;
  return isChild || !first?.calls.some((call) => needsLease(replica, call));
}

/** Whether a proposal needs a lease but names a brief session, which must be sealed so that it refuses the proposal. */
export function mustSeal(replica: Replica, proposal: Proposal): boolean {
  if (proposal.kind !== 'command' && proposal.kind !== 'subscribe') return false;
  const { session } = proposal.origin;
  if (!isBriefSession(session) || replica.sessions.isSealed(session)) return false;
  return proposal.kind === 'subscribe' || proposal.calls.some((call) => needsLease(replica, call));
}

/**
 * Whether a command may have tied something to the lease in which it has run; true for an unknown one. A command for
 * which that is optional does not count: its client has a separate command for that case.
 */
export function mayHold(
  { dispatcher, features, machines }: Replica,
  [machine, operation]: CommandName,
): boolean {
  if (features.calls.has(machine))
    return [IMPORT_MACHINE, OPERATOR_MACHINE, SUBSCRIPTIONS_MACHINE].includes(machine);
  try {
    const call = machines.translate({ machine, operation, args: NO_BYTES });
    const { name } = dispatcher.resolve('cmd', call).newest;
    return needsSession(getOriginal(machines.find(call.machine)!.newest.instance), name, () => []);
  } catch {
    return true;
  }
}

/**
 * Whether a command needs a lease. A machine without rollback must not even begin it in a brief session. The
 * leader checks that, because the builds of the replicas may differ. If this check misses a command that can
 * roll back, the replicas stop it: see `Command.needsLease`.
 */
function needsLease({ dispatcher, features, keys, machines }: Replica, received: Call): boolean {
  try {
    const call = machines.translate(keys.unwrap(received));
    // Calls of features always need a lease. Imports and the consumers of named subscriptions tie state to
    // their session, and the call of an operator may carry any command.
    if (features.calls.has(call.machine)) return true;
    const { newest, read } = dispatcher.resolve('cmd', call);
    const machine = getOriginal(machines.find(call.machine)!.newest.instance);
    return needsSession(machine, newest.name, () => read(call.args));
  } catch {
    // The call is invalid. The leader's other checks refuse it, with their own error.
    return false;
  }
}
