import { NO_BYTES } from '../../base/index.js';
import {
  describeUndecided,
  type FaultList,
  getNodeName,
  GROUP_METHOD,
  type GroupFaults,
  groupServiceName,
  type ReportedCall,
  type UndecidedCall,
} from '../../protocol/index.js';
import { type CallContext, decodeValue, encodeValue, type Method, serviceId } from '../../rpc/index.js';
import { listMembers } from '../common/members.js';
import type { PromiseRequest } from '../containment/inquiry.js';
import type { Duty } from '../duties/duty.js';
import { getStartedNode, type GroupHost } from '../node/group-host.js';
import type { RaftNode } from '../node/raft-node.js';
import { callPeer } from '../peers/call-peer.js';
import type { MemberIdentity } from '../snapshots/snapshot-messages.js';
import { checkSender } from './peer-service.js';

const LIST_TIMEOUT_MS = 3_000;

/** The requests about calls that have had a fault. None needs the state, so they work while the group waits. */
export function listFaultMethods(host: GroupHost): readonly Method[] {
  function promise(payload: Uint8Array, call: CallContext): Uint8Array {
    const node = getStartedNode(host);
    const { request, sender } = decodeValue(payload) as { request: PromiseRequest; sender: MemberIdentity };
    checkSender(node, sender, call);
    return encodeValue(node.containment.inquiries.respond(request));
  }

  return [
    { kind: 'unary', name: GROUP_METHOD.promise, handle: promise },
    {
      kind: 'unary',
      name: GROUP_METHOD.listFaults,
      handle: () => encodeValue(listOwnFaults(getStartedNode(host))),
    },
  ];
}

interface MemberFaults {
  readonly id: string;
  /** `undefined` if the member did not respond. */
  readonly list: FaultList | undefined;
}

/** Collects the faults of all members. See `AdminService.listFaults`. */
export async function collectFaults(host: GroupHost): Promise<GroupFaults> {
  const node = getStartedNode(host);
  const call = {
    service: serviceId(groupServiceName(host.group)),
    method: GROUP_METHOD.listFaults,
    payload: NO_BYTES,
  };
  const fetchList = (address: string): Promise<FaultList | undefined> =>
    callPeer(host.ports, { ...call, address, timeoutMs: LIST_TIMEOUT_MS }).then(
      (response) => decodeValue(response) as FaultList,
      () => undefined,
    );
  const members = await Promise.all(
    listMembers(node.members, node.status().configuration).map(async ({ address, id }) => ({
      id,
      list: id === getNodeName(node.id) ? listOwnFaults(node) : await fetchList(address),
    })),
  );
  const leader = members.find(({ id }) => id === getNodeName(node.state.leader));
  return {
    undecided: leader ? leader.list?.undecided : findAwaitedCall(node),
    failed: mergeFailedCalls(members),
    unreachable: members.filter(({ list }) => !list).map(({ id }) => id),
  };
}

function listOwnFaults(node: RaftNode): FaultList {
  return { undecided: findAwaitedCall(node), failed: node.containment.faults.latest };
}

function mergeFailedCalls(members: readonly MemberFaults[]): readonly ReportedCall[] {
  const logged = new Map<string, ReportedCall>();
  const local: ReportedCall[] = [];
  for (const { id, list } of members) {
    for (const call of list?.failed ?? []) {
      const { args, index, key, method, user } = call;
      if (index === undefined) local.push({ ...call, node: id });
      else logged.set(JSON.stringify([index, method, key, user, args]), call);
    }
  }
  return [...logged.values(), ...local].toSorted((left, right) => right.timeMs - left.timeMs);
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
