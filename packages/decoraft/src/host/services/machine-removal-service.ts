/** The leader's part of the removal of a machine. `state-machine/features/removal/` has the overview. */
import { DecoraftError, NO_BYTES } from '../../base/index.js';
import {
  encodeProposal,
  GROUP_METHOD,
  type MachineContents,
  type MachineRemovalRequest,
} from '../../protocol/index.js';
import { type CallContext, decodeValue, encodeValue, type Method } from '../../rpc/index.js';
import type { Replica } from '../../state-machine/index.js';
import { getLeaderNode, type GroupHost } from '../node/group-host.js';

export function createMachineRemovalMethod(host: GroupHost): Method {
  async function handle(payload: Uint8Array, { caller }: CallContext): Promise<Uint8Array> {
    const { proposer, reads, replica } = getLeaderNode(host);
    const { action, name } = readRequest(payload);
    if (action === 'preview') {
      await reads.linearize();
      return encodeValue(countContents(replica, name));
    }
    if (replica.split.isChild) throw replica.split.createRootError(`${action} machines`);
    const proposal = encodeProposal({ kind: `${action}-machine`, name });
    const { outcome } = await proposer.proposeStamped(proposal, caller);
    if (outcome.kind === 'error') throw new DecoraftError(outcome.code, outcome.message);
    const change =
      action === 'remove' ? `removed machine ${name} with its data` : `allowed a new machine ${name}`;
    host.ports.logger.log('warn', `an operator has ${change}`, { principal: caller?.principal.id });
    return NO_BYTES;
  }
  return { kind: 'unary', name: GROUP_METHOD.removeMachine, handle };
}

function countContents({ entities, named, removals, timers }: Replica, name: string): MachineContents {
  const id = removals.select(name)?.activated.machine;
  const store = id === undefined ? undefined : entities.stores.get(id);
  return {
    entities: store?.status.count ?? 0,
    timers: store?.timerCount ?? timers.all().find(({ machine }) => machine === id)?.waiting.length ?? 0,
    namedSubscriptions: named.all.filter(({ machine }) => machine === id).map((topic) => topic.name),
  };
}

function readRequest(payload: Uint8Array): MachineRemovalRequest {
  const { action, name } = Object(decodeValue(payload)) as MachineRemovalRequest;
  if (typeof name !== 'string')
    throw new DecoraftError('InvalidArgument', `name must be a registered name, got ${typeof name}`);
  if (!['preview', 'remove', 'reuse'].includes(action))
    throw new DecoraftError('InvalidArgument', "action must be 'preview', 'remove' or 'reuse'");
  return { action, name };
}
