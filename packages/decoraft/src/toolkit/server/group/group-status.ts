import type { DecoraftError } from '../../base/index.js';
import type { CommandHistory } from '../../console/index.js';
import {
  findAwaitedCall,
  type GroupMeters,
  type GroupService,
  type HostPorts,
  listMembers,
  type PendingUpgrade,
  type RaftNode,
  type ReadCounts,
  type SpaceUsage,
  type Volume,
} from '../../host/index.js';
import type { BackupState, GroupMember, UndecidedCall } from '../../protocol/index.js';
import type { QuotaWarning, Replica } from '../../state-machine/index.js';
import type { NodeLog } from '../../storage/index.js';
import type { GroupLifecycle, GroupPhase } from './group-lifecycle.js';

/** The threshold of the shipped alert. */
const RECENT_FAULT_MS = 900_000;

interface BackupStatus {
  readonly url: string;
  readonly errorCount: number;
  /** The longest time for which the backup keeps deleted data, while its store works. */
  readonly maxAgeMs: number;
  /** By how much its oldest entries exceed that time. Only known on the leader. */
  readonly overdueMs: number;
  /**
   * The URLs of this group's histories in the store that this cluster does not continue. Only known on the
   * leader.
   */
  readonly otherHistories: readonly string[];
  /** Only current on the leader. */
  readonly state: BackupState;
  readState(): Promise<BackupState>;
}

interface GroupStatusSources extends Pick<
  GroupStatus,
  'backup' | 'expiry' | 'history' | 'meters' | 'replica' | 'volume'
> {
  readonly lifecycle: GroupLifecycle;
  readonly service: GroupService;
}

/** The current condition of one group on this node, for probes, metrics, the console and placement. */
export class GroupStatus {
  /** The name of the group. */
  readonly group: string;
  readonly isPlaced: boolean;
  readonly ports: HostPorts;
  readonly replica: Replica;
  readonly meters: GroupMeters;
  readonly history: CommandHistory;
  /** Set if the group has a continuous backup. */
  readonly backup: BackupStatus | undefined;
  /** See `HistoryExpiry`. */
  readonly expiry: { readonly ageMs: number; readonly maxAgeMs: number };
  readonly volume: Volume;
  /** Whether this build can run a placed group. Placement sets it for `main`. */
  isDeclared: (group: string) => boolean = () => false;
  readonly #lifecycle: GroupLifecycle;
  readonly #service: GroupService;

  constructor({ backup, expiry, history, lifecycle, meters, replica, service, volume }: GroupStatusSources) {
    this.group = lifecycle.group;
    this.isPlaced = lifecycle.findHosts !== undefined;
    this.ports = lifecycle.ports;
    this.replica = replica;
    this.meters = meters;
    this.history = history;
    this.backup = backup;
    this.expiry = expiry;
    this.volume = volume;
    this.#lifecycle = lifecycle;
    this.#service = service;
  }

  get phase(): GroupPhase {
    return this.#lifecycle.state.phase;
  }

  /** The fatal error that has stopped the node. */
  get failure(): DecoraftError | undefined {
    return this.#lifecycle.state.failure;
  }

  /** Set when this node refuses all requests. */
  get outOfService(): DecoraftError | undefined {
    return this.#lifecycle.outOfService;
  }

  /** The advertised address; empty before the start. */
  get address(): string {
    return this.#lifecycle.discovery.identity.address;
  }

  /** Set once the node has started; stays set after it has stopped. */
  get node(): RaftNode | undefined {
    return this.#lifecycle.node;
  }

  /** The node, unless it is out of service. */
  get servingNode(): RaftNode | undefined {
    return this.#lifecycle.servingNode;
  }

  get log(): NodeLog | undefined {
    return this.#lifecycle.log;
  }

  get members(): readonly GroupMember[] {
    const { node } = this;
    return node ? listMembers(node.members, node.status().configuration) : [];
  }

  /** Whether the node runs, and votes as far as it has applied the log. */
  get isVoter(): boolean {
    const { node, phase } = this;
    return (phase === 'running' || phase === 'closing') && node?.voters.includes(node.id) === true;
  }

  /** The call that has had a fault, while the group waits for a decision on it. */
  get awaitedCall(): UndecidedCall | undefined {
    const node = this.servingNode;
    return node && findAwaitedCall(node);
  }

  /** The methods that have recently run out of time, memory or stack, in the log or on this node. */
  get faultyMethods(): readonly string[] {
    const sinceMs = this.ports.clock.now() - RECENT_FAULT_MS;
    const recent = this.node?.containment.faults.latest.filter(({ timeMs }) => timeMs > sinceMs) ?? [];
    return [...new Set(recent.map(({ method }) => method))];
  }

  /** The users at or near a limit. */
  get quotaWarnings(): readonly QuotaWarning[] {
    const node = this.servingNode;
    try {
      return node ? this.replica.quotas.warnings.list(node.logClock.now()) : [];
    } catch {
      // Monitoring must continue after the disk has failed.
      return [];
    }
  }

  get isDiskFull(): boolean {
    return this.#service.disk.isFull;
  }

  get spaceUsages(): readonly SpaceUsage[] {
    return this.#service.spaceUsages;
  }

  get pendingUpgrades(): readonly PendingUpgrade[] {
    return this.#service.pendingUpgrades;
  }

  get readCounts(): ReadCounts {
    return this.#service.readCounts;
  }
}
