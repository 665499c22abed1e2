/** The requests and reports about nodes whose state differs from the acknowledged one: see `verification/`. */
import { createRefusal, DecoraftError, NO_BYTES } from '../../base/index.js';
import { formatAcceptCommand, GROUP_METHOD } from '../../protocol/index.js';
import { type CallContext, decodeValue, type Method } from '../../rpc/index.js';
import { createNotLeaderError } from '../common/errors.js';
import type { Duty } from '../duties/duty.js';
import { getStartedNode, type GroupHost } from '../node/group-host.js';
import type { StateRequest } from '../verification/state-fetcher.js';
import { checkSender } from './peer-service.js';

export function listDivergenceMethods(host: GroupHost): readonly Method[] {
  /** For each member, its last request and the applied index then. An earlier state could precede calls that differ. */
  const offers = new Map<string, { readonly minIndex: number; readonly index: number }>();

  async function offer(payload: Uint8Array, call: CallContext): Promise<Uint8Array> {
    const node = getStartedNode(host);
    const { cause, member, minIndex } = decodeValue(payload) as StateRequest;
    checkSender(node, member, call);
    const { replica, verification } = node;
    if (node.isLeader && node.status().lastIndex < minIndex)
      await node.proposer.proposeOwn({ kind: 'advance-time' });
    verification.assertUsable();
    if (replica.appliedIndex < minIndex)
      throw createRefusal('Unavailable', `it has not applied entry ${minIndex} yet`);
    verification.noteReport(member.id, cause);
    // A large snapshot outlasts the request. The repeated request must not start another one.
    if (offers.get(member.id)?.minIndex !== minIndex) {
      // The cause may be a variable of a module in this process, which would spoil each copy.
      replica.reloadCode();
      offers.set(member.id, { minIndex, index: replica.appliedIndex });
    }
    const { index } = offers.get(member.id)!;
    verification.noteUnrepeatable(index);
    return node.snapshots.offer(member.id, index);
  }

  function accept(payload: Uint8Array, { caller }: CallContext): Uint8Array {
    const node = getStartedNode(host);
    const { containment, verification } = node;
    if (!node.isElected || !containment.hasReadInherited) throw createNotLeaderError(node);
    const index = decodeValue(payload);
    if (!verification.divergence || verification.divergence.index !== index) {
      const problem = `the leader has not diverged at entry ${String(index)}`;
      throw new DecoraftError('NotFound', `${problem}; \`decoraft status\` shows what the group waits for`);
    }
    // The request may be a repeated one, or a member has just provided the acknowledged state.
    if (!verification.hasDiverged || node.fetcher.isRestoring) return NO_BYTES;
    host.ports.logger.log('warn', 'an operator has accepted a state that differs from the acknowledged one', {
      index,
      principal: caller?.principal.id,
    });
    // The entries so far have the former digests, so neither a restart nor a restore may run them again.
    const { lastIndex } = node.status();
    node.snapshots.requireCoverage(lastIndex);
    verification.noteUnrepeatable(lastIndex);
    verification.accept();
    return NO_BYTES;
  }

  return [
    { kind: 'unary', name: GROUP_METHOD.offerState, handle: offer },
    { kind: 'unary', name: GROUP_METHOD.acceptState, handle: accept },
  ];
}

/** Protects the last right state, and shows a divergence in the node's log, its probes and the status of its group. */
export function createDivergenceDuty(group: string): Duty {
  let isSaving = false;
  return {
    maintain({ hasOnlyState, snapshots }) {
      if (isSaving || !hasOnlyState || !snapshots.hasUnsavedCalls || snapshots.isFailing) return;
      // After a crash, even this node might not reach its state again. The snapshot logs its own failure.
      isSaving = true;
      void snapshots
        .renew()
        .catch(() => undefined)
        .then(() => (isSaving = false));
    },
    waits({ fetcher, isElected, verification: { divergence } }) {
      if (!divergence || divergence.isResolved) return [];
      const lastResort = `if no member has it, run \`${formatAcceptCommand(group, divergence.index)}\``;
      const details = [divergence.description, fetcher.progress, isElected ? lastResort : ''];
      return [{ what: 'the acknowledged state', details: details.filter(Boolean).join('; ') }];
    },
    describe: ({ verification: { divergence } }) => (divergence ? { divergence } : {}),
  };
}
