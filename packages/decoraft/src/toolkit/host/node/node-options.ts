import { createChildLogger, type Logger, type Principal, type Sandbox } from '../../base/index.js';
import { type CallsDiffered, MIN_MESSAGE_BYTES } from '../../protocol/index.js';
import type { Configuration, LogStore, NodeId, RaftOptions } from '../../raft/index.js';
import type { DivergenceFound, MachineUpgraded, MigrationFailed } from '../../state-machine/index.js';
import type { GroupMeters } from '../common/group-meters.js';
import type { GroupState } from '../common/group-state.js';
import type { NodeState } from '../common/node-view.js';
import type { HostPorts } from '../common/ports.js';
import type { HostSettings } from '../common/settings.js';
import type { SharedTicker } from '../common/ticker.js';
import type { ConfiguredPeers, Discovery } from '../peers/discovery.js';
import type { ElectionPacer } from '../peers/election-pacer.js';
import type { PeerConnections } from '../peers/peer-connections.js';

/** Objects shared by all groups of one server. */
export interface SharedServerParts {
  /** Ticks all groups with the same tick length. */
  readonly ticker: SharedTicker;
  readonly connections: PeerConnections;
  /** `undefined` if the group never waits for the elections of others. */
  readonly pacer?: ElectionPacer | undefined;
}

export interface RaftNodeOptions {
  readonly id: NodeId;
  /** Identifies the disk that holds `log` (checklist C45). */
  readonly disk: number;
  /** The advertised address. */
  readonly address: string;
  readonly peers: ConfiguredPeers | undefined;
  readonly discovery: Discovery;
  /** Name of the cluster. An applied entry or snapshot overrides it. */
  readonly clusterId: string;
  /**
   * Name of the cluster that the node has joined. Overrides the log, whose beginning may have an earlier
   * name.
   */
  readonly joinedClusterId: string | undefined;
  /** ID of the group's RPC service, the same on all its servers. */
  readonly service: number;
  /** Already restored from the snapshot of `log`, if there is one. */
  readonly group: GroupState;
  readonly settings: HostSettings;
  /** See `RaftOptions.priority`. */
  readonly priority: number;
  /** The node must be its only writer. */
  readonly log: LogStore;
  readonly ports: HostPorts;
  readonly sandbox: Sandbox;
  readonly shared: SharedServerParts;
  readonly meters: GroupMeters;
  /** See `LogCompactorOptions.limitCompaction`. */
  readonly limitCompaction?: ((through: number) => Promise<number>) | undefined;
  /** Returns the logger that counts towards the quota of a user; `undefined` for other principals. */
  readonly getUserLogger?: (principal: Principal) => Logger | undefined;
  /** See `RaftNode.defersWork`. Called for each entry that this node appends. */
  readonly defersWork?: (() => boolean) | undefined;
  /** Whether the log or the rows wait for free space. Called on every tick. */
  readonly isDiskFull: () => boolean;
  /** Called after role, leader or term has changed. */
  readonly onState: (state: NodeState, previous: NodeState) => void;
  /** Called after entries or a snapshot have been applied. Must not throw. */
  readonly onApplied?: () => void;
  /** Called after a new configuration has taken effect. */
  readonly onConfiguration: (configuration: Configuration) => void;
  /** See the event `diverged`. Must not throw. */
  readonly onDiverged: (found: CallsDiffered | DivergenceFound) => void;
  /**
   * Called on all servers when the group has switched to another version of a machine, or its migration
   * failed.
   */
  readonly onVersion: (change: MachineUpgraded | MigrationFailed) => void;
  /** Called once, after a fatal error has stopped the node. */
  readonly onFatal: (error: unknown) => void;
}

export function getRaftOptions(options: RaftNodeOptions): RaftOptions {
  const { group, id, log, ports, priority, settings } = options;
  return {
    id,
    log,
    hardState: log.hardState(),
    configuration: group.configuration,
    applied: group.appliedIndex,
    electionTicks: settings.electionTicks,
    heartbeatTicks: settings.heartbeatTicks,
    readOnlyOption: settings.leaseReads ? 'lease' : 'safe',
    priority,
    maxMessageBytes: MIN_MESSAGE_BYTES / 2,
    getRetiredIndex: () => group.replica.upgrades.history.retiredIndex,
    random: ports.random,
    logger: createChildLogger(ports.logger, { node: id }),
  };
}

export function getReadsOptions({ ports, settings }: RaftNodeOptions) {
  const { electionTicks, heartbeatTicks, maxPendingReads } = settings;
  return {
    limit: maxPendingReads,
    retryTicks: 2 * heartbeatTicks,
    // Enough for two elections and the first commit of the new leader.
    timeoutTicks: 5 * electionTicks,
    firstContext: Math.floor(ports.random() * 2 ** 52),
  };
}
