import { ByteReader, DecoraftError } from '../../base/index.js';
import { decodeProposal, GROUP_METHOD, readMessageSelection } from '../../protocol/index.js';
import { type CallContext, encodeValue, type Method } from '../../rpc/index.js';
import { getLeaderNode, type GroupHost } from '../node/group-host.js';

/** Lets an operator list, retry and discard the messages that have failed or wait. */
export function listMessageMethods(host: GroupHost): readonly Method[] {
  async function list(payload: Uint8Array): Promise<Uint8Array> {
    const node = getLeaderNode(host);
    await node.snapshots.whenRestored();
    return encodeValue(node.replica.messages.list(readMessageSelection(new ByteReader(payload))));
  }

  async function findRange(payload: Uint8Array): Promise<Uint8Array> {
    const node = getLeaderNode(host);
    await node.snapshots.whenRestored();
    return encodeValue(node.replica.messages.ranges.findProgress(new ByteReader(payload).u53()));
  }

  async function resolve(payload: Uint8Array, { caller }: CallContext): Promise<Uint8Array> {
    const proposal = decodeProposal(payload);
    if (proposal.kind !== 'resolve-messages')
      throw new DecoraftError(
        'InvalidArgument',
        `expected a resolve-messages proposal, got ${proposal.kind}`,
      );
    const node = getLeaderNode(host);
    await node.snapshots.whenRestored();
    const { count, lastId, records } = node.replica.messages.list(proposal.selection);
    const { command, id, key, sender } = records[0] ?? {};
    // Before the entry, whose outcome this node may never see. Arguments may be secret.
    host.ports.logger.log('warn', `an operator requests to ${proposal.action} ${count} message(s)`, {
      principal: caller?.principal.id,
      first: { id, sender, command, key },
      lastId,
    });
    const { outcome } = await node.proposer.proposeOwn(proposal);
    if (outcome.kind === 'value') return outcome.value;
    throw new DecoraftError(outcome.code, outcome.message);
  }

  return [
    { kind: 'unary', name: GROUP_METHOD.listMessages, handle: list },
    { kind: 'unary', name: GROUP_METHOD.findRange, handle: findRange },
    { kind: 'unary', name: GROUP_METHOD.resolveMessages, handle: resolve },
  ];
}
