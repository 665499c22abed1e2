/** The leader's part in the choice between a lease and a brief session: see `protocol/brief-sessions.ts`. */
import { type Call, isBriefSession, type OpenSessionProposal, type Proposal } from '../protocol/index.js';
import { needsSession } from './machines/definition.js';
import { getOriginal } from './machines/released-instance.js';
import type { Replica } from './replica.js';

/** Whether a request for a brief session gets one. Otherwise the root opens a lease, and a part refuses. */
export function grantsBriefSession(replica: Replica, { first }: OpenSessionProposal): boolean {
  const { isChild, isReady } = replica.features.ownership;
  // A new part has no semantics yet. It tells the client to retry, whereas a refusal would be for good.
  if (!isReady) return true;
  if (!replica.semantics.sessions.mayBeBrief) return false;
  return isChild || !first?.calls.some((call) => needsLease(replica, call));
}

/** Whether a proposal needs a lease, but names a brief session that would still run it. */
export function mustSeal(replica: Replica, proposal: Proposal): boolean {
  if (proposal.kind !== 'command' && proposal.kind !== 'subscribe') return false;
  const { session } = proposal.origin;
  if (!isBriefSession(session) || replica.sessions.isSealed(session)) return false;
  return proposal.kind === 'subscribe' || proposal.calls.some((call) => needsLease(replica, call));
}

/**
 * A machine without rollback must not even begin such a command. The replicas cannot decide that, because their builds
 * may differ. They stop the commands that can roll back and that this check misses: see `Command.needsLease`.
 */
function needsLease({ dispatcher, features, keys, machines }: Replica, received: Call): boolean {
  try {
    const call = machines.translate(keys.unwrap(received));
    // Imports and the consumers of named subscriptions hold things, and the call of an operator may carry any command.
    if (features.calls.has(call.machine)) return true;
    const { newest, read } = dispatcher.resolve('cmd', call);
    const machine = getOriginal(machines.find(call.machine)!.newest.instance);
    return needsSession(machine, newest.name, () => read(call.args));
  } catch {
    // The checks of calls refuse an invalid one, with their own error.
    return false;
  }
}
