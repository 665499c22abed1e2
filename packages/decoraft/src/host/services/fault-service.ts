import { DecoraftError, NO_BYTES, type Wait } from '../../base/index.js';
import { type CallDecision, type FaultList, GROUP_METHOD } from '../../protocol/index.js';
import { type CallContext, decodeValue, encodeValue, type Method } from '../../rpc/index.js';
import type { PromiseRequest } from '../containment/inquiry.js';
import { getLeaderNode, getStartedNode, type GroupHost } from '../node/group-host.js';
import type { RaftNode } from '../node/raft-node.js';
import type { MemberIdentity } from '../snapshots/snapshot-messages.js';
import { checkSender } from './peer-service.js';

/** The requests about calls that have had a fault. None needs the state, so they work while the group waits. */
export function listFaultMethods(host: GroupHost): readonly Method[] {
  function promise(payload: Uint8Array, call: CallContext): Uint8Array {
    const node = getStartedNode(host);
    const { request, sender } = decodeValue(payload) as { request: PromiseRequest; sender: MemberIdentity };
    checkSender(node, sender, call);
    return encodeValue(node.containment.inquiries.respond(request));
  }

  function list(): Uint8Array {
    const { faults, inquiries } = getStartedNode(host).containment;
    return encodeValue({ undecided: inquiries.undecided, failed: faults.latest } satisfies FaultList);
  }

  function decide(payload: Uint8Array, { caller }: CallContext): Uint8Array {
    const { action, index } = Object(decodeValue(payload)) as CallDecision;
    if (action !== 'skip' && action !== 'run')
      throw new DecoraftError('InvalidArgument', `action must be skip or run, got ${String(action)}`);
    getLeaderNode(host).containment.inquiries.decide({ action, index });
    host.ports.logger.log('warn', `an operator has decided to ${action} a call`, {
      index,
      principal: caller?.principal.id,
    });
    return NO_BYTES;
  }

  return [
    { kind: 'unary', name: GROUP_METHOD.promise, handle: promise },
    { kind: 'unary', name: GROUP_METHOD.listFaults, handle: list },
    { kind: 'unary', name: GROUP_METHOD.decideCall, handle: decide },
  ];
}

/** Lists the wait for the decision on a call: see `PendingWaits`. */
export function listDecisionWaits(node: RaftNode): readonly Wait[] {
  const { undecided } = node.containment.inquiries;
  if (!undecided) return [];
  const { position, report, silentMembers } = undecided;
  const restart = silentMembers.length > 0 ? `start ${silentMembers.join(' and ')} again, or ` : '';
  const problem = `${report?.method ?? 'a call'} exceeds a limit, but an earlier leader may have acknowledged it`;
  const details = `${problem}; ${restart}run \`decoraft skip ${position.index}\``;
  return [{ what: `a decision on entry ${position.index}`, details }];
}
