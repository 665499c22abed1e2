import { DecoraftError, withTimeout } from '../../base/index.js';
import { decodeProposal, GROUP_METHOD } from '../../protocol/index.js';
import type { CallContext, Method } from '../../rpc/index.js';
import type { MachineUpgradeCoordinator } from '../duties/machine-versions.js';
import { getLeaderNode, type GroupHost } from '../node/group-host.js';

/** Below the time after which `ClusterAdmin` repeats its request. */
const MAX_SWITCH_WAIT_MS = 1_000;

const timedOut = () => new Error('a member does not respond');

/** Lets an operator pause and resume the timers, messages and runs of machines. */
export function createPauseMethod(host: GroupHost, upgrades: MachineUpgradeCoordinator): Method {
  async function handle(payload: Uint8Array, { caller }: CallContext): Promise<Uint8Array> {
    const proposal = decodeProposal(payload);
    if (proposal.kind !== 'pause')
      throw new DecoraftError('InvalidArgument', `expected a pause proposal, got ${proposal.kind}`);
    const { clock, logger } = host.ports;
    const node = getLeaderNode(host);
    const { split } = node.replica;
    if (split.isChild) throw split.createRootError('pause or resume machines');
    if (!proposal.isPaused) {
      // An operator resumes right after deploying the correction, which the leader may not have noticed yet.
      await withTimeout(clock, MAX_SWITCH_WAIT_MS, upgrades.trySwitch(node), timedOut).catch(() => undefined);
    }
    const action = `${proposal.isPaused ? 'pause' : 'resume'} ${proposal.machine ?? 'all machines'}`;
    // Before the entry, whose outcome this node may never see.
    logger.log('warn', `an operator requests to ${action}`, { principal: caller?.principal.id });
    const { outcome } = await node.proposer.proposeOwn(proposal);
    if (outcome.kind === 'value') return outcome.value;
    throw new DecoraftError(outcome.code, outcome.message);
  }

  return { kind: 'unary', name: GROUP_METHOD.pause, handle };
}
