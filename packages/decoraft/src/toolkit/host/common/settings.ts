import { DecoraftError, is, parseOptions } from '../../base/index.js';

/** The option `settings` of a node. Must be the same on all nodes of a cluster; only `cacheBytes` may differ. */
export interface NodeSettings {
  /**
   * Ticks of 50 ms without a leader before a node campaigns; randomised up to twice this value (Raft §5.2). At least
   * 3, and 10 by default. Raise it only if elections happen without a failure: higher values tolerate slower hosts,
   * but a failover takes longer.
   */
  readonly electionTicks: number;
  /**
   * Milliseconds of CPU time that one call of your code may take: a command, timer, message or query, with its
   * access rule and indexes. A slower call changes nothing, and fails with `ResourceExhausted`. The migration of a
   * machine without entities has ten times as long. At least 50, and 1,000 by default.
   */
  readonly callTimeoutMs: number;
  /**
   * Lets reads with `lease` consistency rely on the leader's lease instead of a round of heartbeats (Raft thesis
   * §6.4.1). Faster, but only safe if no node's clock runs more than 10% faster than another's. It also disables the
   * fast failover. Off by default: `lease` reads are then linearizable. `linearizable` reads never rely on a lease.
   */
  readonly leaseReads: boolean;
  /**
   * Applied entries after which a node takes a snapshot and compacts its log, unless their run time has caused a
   * snapshot earlier. Each command of a batch counts as one. The number grows in proportion once the state without
   * entities and rows exceeds 32 MiB.
   */
  readonly snapshotEntries: number;
  /**
   * Bytes of applied entries after which a node takes a snapshot, or the size of the state in the heap if that is
   * more. The log tail kept after it is at most about half of this. Lower values keep the log smaller.
   */
  readonly snapshotBytes: number;
  /**
   * Quota in bytes for the state of a group, with its rows. Above 80% of it, commands that add data fail with
   * `NoSpace`. A larger snapshot still reaches every follower.
   */
  readonly maxSnapshotBytes: number;
  /**
   * The fraction of the heap limit above which commands that add data fail with `NoSpace`. Snapshots need the rest.
   * Everything in the process counts, except garbage. The same fraction of all memory limits the heap and binary
   * data together. 1 disables both checks.
   */
  readonly maxHeapFraction: number;
  /**
   * The estimated memory of the cached entities and rows of all groups together, in bytes. By default, a 24th of the
   * heap's limit. It must be at most half of what {@link maxHeapFraction} allows; `node --max-old-space-size` raises
   * that.
   */
  readonly cacheBytes?: number;
  /**
   * Milliseconds after which deleted or overwritten data is in no file of a running node's data directory,
   * also in an idle group. A group that changes rewrites its files twice in this time, so allow at least four
   * times as long as that takes. At least 1,000, and 7 days by default. Backups have their own `retentionMs`.
   */
  readonly maxHistoryMs: number;
  /**
   * Entries between comparisons of the replicas' states through the log; 0 disables them. The leader also starts one
   * before its own snapshots, which costs it nothing extra.
   *
   * A comparison costs each server one small entry and as much CPU as a snapshot: about 20 to 60 ms per
   * megabyte in the heap. Like `snapshotEntries`, the number grows with the state. A value of 1 compares after
   * every batch of commands and suits development and small states. The entries of a comparison do not
   * trigger another one.
   */
  readonly stateCheckEntries: number;
}

/**
 * The settings, and the values that are constant for applications. `startNode` refuses the latter. Tests and
 * the simulator pass them to the parts of a node, to reach a limit quickly.
 */
export interface HostSettings extends NodeSettings {
  /** Length of one tick in milliseconds. The Raft core measures all time in ticks. */
  readonly tickMs: number;
  /** Ticks between heartbeats of the leader. */
  readonly heartbeatTicks: number;
  /**
   * Maximum number of proposals pending on this node, including those it forwards to the leader. Above it,
   * calls fail with `Overloaded`. One client (a user, or else a connection) may hold at most as many as are
   * still free, so a greedy client cannot lock out the others.
   */
  readonly maxPendingProposals: number;
  /**
   * Maximum bytes of pending proposals. If none is pending, a proposal of any size is accepted. A proposal
   * takes about six times its size in memory while it is written and replicated.
   */
  readonly maxPendingProposalBytes: number;
  /**
   * Maximum pending proposals of one client. Proposals forwarded by another node count only towards the
   * node's limit.
   */
  readonly maxClientProposals: number;
  /**
   * Maximum bytes of pending proposals of one client. If it has none pending, one of any size is accepted
   * within the node's limit.
   */
  readonly maxClientProposalBytes: number;
  /**
   * Maximum number of reads pending on this node, waiting for a leadership proof or an index. Above it, reads
   * fail with `Overloaded`. Shared between clients like proposals.
   */
  readonly maxPendingReads: number;
  /** Maximum bytes of the arguments of pending reads. */
  readonly maxPendingReadBytes: number;
  /**
   * Milliseconds without a leader after which this node refuses `session` reads with `NoLeader`, so that its
   * clients move to a node that is not cut off. `local` reads continue.
   */
  readonly maxLeaderlessMs: number;
  /**
   * Milliseconds spent applying entries after which a node takes a snapshot, which bounds the replay of a restart.
   * At least 400 for each MiB of state in the heap, because each snapshot encodes all of that. Such a snapshot
   * follows the previous one after 10 s at the earliest.
   */
  readonly snapshotApplyMs: number;
  /**
   * Entries to keep in the log before a snapshot's index, for followers that lag only slightly. Counted like
   * `snapshotEntries`.
   */
  readonly snapshotTailEntries: number;
  /**
   * A learner is promoted to voter once it lacks at most this many committed entries and has applied the log.
   */
  readonly promotionLagEntries: number;
  /**
   * Milliseconds after which the leader drops an unreachable voter that is not among its `peers`; 0 disables
   * this. All peers must respond, and at least three voters remain. A dropped member joins again when it
   * returns.
   */
  readonly dropUnlistedMs: number;
}

const MEBIBYTE = 1 << 20;
const DAY_MS = 86_400_000;
const HEARTBEAT_TICKS = 2;

const NODE_SETTING_TYPES = {
  electionTicks: is.withDefault(is.integer(1), 10),
  callTimeoutMs: is.withDefault(is.integer(50), 1_000),
  leaseReads: is.withDefault(is.boolean, false),
  snapshotEntries: is.withDefault(is.integer(1), 1_000_000),
  snapshotBytes: is.withDefault(is.integer(1), 256 * MEBIBYTE),
  maxSnapshotBytes: is.withDefault(is.integer(1), 16_384 * MEBIBYTE),
  maxHeapFraction: is.withDefault(is.number(0.01, 1), 0.5),
  cacheBytes: is.integer(0),
  maxHistoryMs: is.withDefault(is.integer(1_000), 7 * DAY_MS),
  stateCheckEntries: is.withDefault(is.integer(0), 100_000),
};

const NODE_SETTINGS = is.options<NodeSettings>({
  ...NODE_SETTING_TYPES,
  electionTicks: is.integer(HEARTBEAT_TICKS + 1),
});

const SETTINGS = is.options<HostSettings>({
  ...NODE_SETTING_TYPES,
  tickMs: is.withDefault(is.delayMs, 50),
  heartbeatTicks: is.withDefault(is.integer(1), HEARTBEAT_TICKS),
  maxPendingProposals: is.withDefault(is.integer(1), 16_384),
  maxPendingProposalBytes: is.withDefault(is.integer(1), 32 * MEBIBYTE),
  maxClientProposals: is.withDefault(is.integer(1), 4_096),
  maxClientProposalBytes: is.withDefault(is.integer(1), 8 * MEBIBYTE),
  maxPendingReads: is.withDefault(is.integer(1), 16_384),
  maxPendingReadBytes: is.withDefault(is.integer(1), 16 * MEBIBYTE),
  maxLeaderlessMs: is.withDefault(is.integer(1), 5_000),
  snapshotApplyMs: is.withDefault(is.integer(1), 500),
  snapshotTailEntries: is.withDefault(is.integer(0), 10_000),
  promotionLagEntries: is.withDefault(is.integer(0), 1_000),
  dropUnlistedMs: is.withDefault(is.integer(0), 30_000),
});

/**
 * Checks the option `settings` as an application may set it.
 *
 * @throws DecoraftError `InvalidArgument`, naming the setting, if a setting is unknown or its value is
 *   invalid.
 */
export function checkNodeSettings(given: Partial<NodeSettings> = {}): void {
  parseOptions('settings', NODE_SETTINGS, given);
}

/**
 * Applies the given settings over the defaults.
 *
 * @throws DecoraftError `InvalidArgument`, naming the setting, if a setting is unknown or its value is
 *   invalid.
 */
export function resolveSettings(given: Partial<HostSettings> = {}): HostSettings {
  const settings = parseOptions('settings', SETTINGS, given);
  const { electionTicks, heartbeatTicks } = settings;
  if (electionTicks > heartbeatTicks) return settings;
  const message = `settings: electionTicks must be above heartbeatTicks, ${heartbeatTicks}, got ${electionTicks}`;
  throw new DecoraftError('InvalidArgument', message);
}

export const DEFAULT_SETTINGS: HostSettings = resolveSettings();

/** The shortest election timeout in milliseconds. */
export function getElectionTimeoutMs({ electionTicks, tickMs }: HostSettings): number {
  return electionTicks * tickMs;
}

/** The size of a snapshot up to which `snapshotEntries` and `stateCheckEntries` apply as they are. */
const BASE_SNAPSHOT_BYTES = 32 * MEBIBYTE;

/** Returns by how much the intervals of snapshots and comparisons grow for a snapshot of this size. */
export function getIntervalFactor(snapshotBytes: number): number {
  return Math.max(1, snapshotBytes / BASE_SNAPSHOT_BYTES);
}
