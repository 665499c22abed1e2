import {
  changeConfiguration,
  type ConfigurationChange,
  decodeConfigurationChange,
  encodeConfigurationChange,
  isJoint,
} from './configuration-change.js';
import { campaignByTransfer } from './election.js';
import { type Configuration, type Entry, type Index, toIndex, NO_NODE } from './entry.js';
import { abortTransfer } from './leadership-transfer.js';
import { appendAsLeader, getProposeRefusal } from './proposals.js';
import { releaseConfirmedReads } from './reads.js';
import { maybeCommit } from './replication.js';
import { becomeFollower } from './roles.js';
import type { RaftState } from './state.js';
import type { ConfigurationChangeRefusal, ConfigurationChangeResult } from './status.js';

const LEAVE_JOINT = encodeConfigurationChange({
  transition: 'auto',
  changes: [],
  context: new Uint8Array(0),
});

/**
 * Appends a configuration change, unless another one may be pending (thesis §4.1). It takes effect when it is
 * applied, as in etcd: every server switches after the change is committed, so two configurations in effect
 * at the same time are always consecutive and their majorities overlap.
 *
 * @throws DecoraftError `InvalidArgument` if the current configuration does not allow the change.
 */
export function proposeConfigurationChange(
  state: RaftState,
  change: ConfigurationChange,
): ConfigurationChangeResult {
  const data = encodeConfigurationChange(change);
  const reason = getProposeRefusal(state, data.length) ?? findChangeRefusal(state, change);
  if (reason) return { ok: false, reason };
  // Validate the change first: an entry that cannot be applied would stop every server.
  changeConfiguration(state.tracker.configuration, change);
  return { ok: true, term: state.term, index: appendChange(state, data) };
}

/** The reason why a leader cannot accept a change now; `undefined` if it can. */
function findChangeRefusal(
  { log, pendingConfigurationIndex, tracker }: RaftState,
  { changes }: ConfigurationChange,
): ConfigurationChangeRefusal | undefined {
  if (pendingConfigurationIndex > log.applied) return 'ConfigurationChangePending';
  const joint = isJoint(tracker.configuration);
  const leaves = changes.length === 0;
  if (joint && !leaves) return 'Joint';
  return !joint && leaves ? 'NotJoint' : undefined;
}

function appendChange(state: RaftState, data: Uint8Array): Index {
  const at = appendAsLeader(state, [{ kind: 'configuration', data }]);
  state.pendingConfigurationIndex = at;
  return at;
}

/** Records that all entries up to `at` have been applied. Configuration changes among them take effect. */
export function advanceApplied(state: RaftState, at: Index): void {
  const { unappliedChanges, log } = state;
  log.appliedTo(at);
  for (let entry = unappliedChanges[0]; entry && entry.index <= at; entry = unappliedChanges[0]) {
    unappliedChanges.shift();
    const change = decodeConfigurationChange(entry.data);
    switchToConfiguration(state, changeConfiguration(state.tracker.configuration, change));
  }
  if (state.mustCampaign) campaignByTransfer(state);
  maybeLeaveJoint(state);
}

/**
 * Leaves a joint configuration that has auto-leave, once it is in effect. A new leader first applies an entry
 * of its own term (§6). Appends nothing during a leadership transfer, because the target could not catch up
 * and would lose the election. Runs on every tick, so that the change continues after the transfer.
 */
export function maybeLeaveJoint(state: RaftState): void {
  const { leadTransferee, log, pendingConfigurationIndex, role, tracker } = state;
  if (role !== 'leader' || !tracker.configuration.autoLeave || leadTransferee !== NO_NODE) return;
  if (pendingConfigurationIndex > log.applied) return;
  appendChange(state, LEAVE_JOINT);
}

/** Puts a configuration into effect (etcd: switchToConfig). */
export function switchToConfiguration(state: RaftState, configuration: Configuration): void {
  const { id, log, settings, term, tracker } = state;
  tracker.configure(configuration);
  state.logger.log('info', 'configuration changed', { ...configuration });
  if (state.role !== 'leader') return;
  if (!tracker.isVoter(id)) {
    // The leader led until its removal was committed and applied; its latest readies informed the others
    // (thesis §4.2.2).
    becomeFollower(state, term, NO_NODE);
    return;
  }
  if (!tracker.isVoter(state.leadTransferee)) abortTransfer(state);
  tracker.refreshProgress(toIndex(Math.max(log.lastIndex, 1)), settings.inflightLimits);
  // The new majority may be smaller, which can commit more entries.
  maybeCommit(state);
  releaseConfirmedReads(state);
}

/** Remembers the configuration changes among entries that are handed out to apply. */
export function trackConfigurationChanges(state: RaftState, entries: readonly Entry[]): void {
  for (const entry of entries) if (entry.kind === 'configuration') state.unappliedChanges.push(entry);
}
