import { DecoraftError, NO_BYTES } from '../../base/index.js';
import {
  type CallDecision,
  describeUndecided,
  type FaultList,
  GROUP_METHOD,
  type UndecidedCall,
} from '../../protocol/index.js';
import { type CallContext, decodeValue, encodeValue, type Method } from '../../rpc/index.js';
import type { PromiseRequest } from '../containment/inquiry.js';
import type { Duty } from '../duties/duty.js';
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
    const node = getStartedNode(host);
    return encodeValue({
      undecided: findAwaitedCall(node),
      failed: node.containment.faults.latest,
    } satisfies FaultList);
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

/**
 * Returns the call at which a leader has stopped. A node that starts also has the positions of its old faults, until
 * it has read their verdicts. Such positions have no report, and must not alarm an operator.
 */
export function findAwaitedCall(node: RaftNode): UndecidedCall | undefined {
  const { undecided } = node.containment.inquiries;
  return undecided?.report && undecided;
}

/** Shows the wait for the decision on a call in the node's log, its probes and the status of its group. */
export function createDecisionDuty(group: string): Duty {
  return {
    waits(node) {
      const call = findAwaitedCall(node);
      if (!call) return [];
      return [
        { what: `a decision on entry ${call.position.index}`, details: describeUndecided(group, call) },
      ];
    },
    describe(node) {
      const call = findAwaitedCall(node);
      return call ? { undecided: call.position } : {};
    },
  };
}
