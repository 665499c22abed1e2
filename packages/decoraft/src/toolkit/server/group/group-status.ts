import type { DecoraftError } from '../../base/index.js';
import type { ServiceTarget } from '../../client/index.js';
import {
  type Duties,
  findAwaitedCall,
  type GroupMeters,
  type GroupService,
  type HostPorts,
  type HostSettings,
  listMembers,
  type PendingUpgrade,
  type RaftNode,
  type ReadCounts,
  type SpaceUsage,
  type Volume,
} from '../../host/index.js';
import {
  type GroupInfo,
  type GroupMember,
  type Problem,
  toProblem,
  type UndecidedCall,
} from '../../protocol/index.js';
import type { RpcServer } from '../../rpc/server/index.js';
import type { QuotaWarning, Replica } from '../../state-machine/index.js';
import type { NodeLog } from '../../storage/index.js';
import { findInInfo, findInReplica, findStop } from '../health/replica-problems.js';
import type { FeaturePart } from './feature.js';
import { type GroupLifecycle, type GroupPhase, isClosed } from './group-lifecycle.js';
import type { LogTimeKeeper } from './log-time-keeper.js';
import { LeaderClient } from './leader-client.js';

const LEADER_TIMEOUT_MS = 30_000;

interface GroupStatusSources extends Pick<
  GroupStatus,
  'expiry' | 'logTime' | 'meters' | 'nodeId' | 'replica' | 'server' | 'settings' | 'volume'
> {
  readonly lifecycle: GroupLifecycle;
  readonly service: GroupService;
  readonly duties: Duties;
}

/** The current condition of one group on this node, and all that its features may use. */
export class GroupStatus {
  /** The name of the group. */
  readonly group: string;
  /** The ID of this node. */
  readonly nodeId: string;
  readonly isPlaced: boolean;
  readonly host: GroupLifecycle;
  readonly server: RpcServer;
  readonly settings: HostSettings;
  readonly service: GroupService;
  /** Lets this node call the services of operators. They reach the leader of this group, or that of `inGroup`. */
  readonly leaders: ServiceTarget;
  readonly ports: HostPorts;
  readonly replica: Replica;
  readonly meters: GroupMeters;
  /** See `HistoryExpiry`. */
  readonly expiry: { readonly ageMs: number; readonly maxAgeMs: number };
  readonly logTime: LogTimeKeeper;
  readonly volume: Volume;
  /** Set for the main group of a node: see `ReplicaReport.zone`. */
  zone: string | undefined;
  readonly #duties: Duties;
  readonly #parts: FeaturePart[] = [];

  constructor(sources: GroupStatusSources) {
    const { duties, expiry, lifecycle, meters, replica, server, service, settings, volume } = sources;
    this.group = lifecycle.group;
    this.nodeId = sources.nodeId;
    this.isPlaced = lifecycle.findHosts !== undefined;
    this.ports = lifecycle.ports;
    this.replica = replica;
    this.meters = meters;
    this.expiry = expiry;
    this.logTime = sources.logTime;
    this.volume = volume;
    this.host = lifecycle;
    this.server = server;
    this.settings = settings;
    this.service = service;
    this.#duties = duties;
    const leader = new LeaderClient({ ...this.ports, service: lifecycle.service });
    this.leaders = leader.createTarget(this.group, () => ({
      addresses: [this.node?.leaderAddress ?? [], this.members.map(({ address }) => address)].flat(),
      timeoutMs: LEADER_TIMEOUT_MS,
    }));
    duties.add({ close: async () => leader.close() });
  }

  /** The parts of the features, in the order of their names. */
  get parts(): readonly FeaturePart[] {
    return this.#parts;
  }

  /** The part stays until the group is closed. */
  addPart(part: FeaturePart): void {
    this.#parts.push(part);
    this.#duties.add(part);
  }

  /** Returns `undefined` if the group lacks the feature of this class. */
  findPart<Part extends FeaturePart>(type: abstract new (...args: never) => Part): Part | undefined {
    return this.#parts.find((part): part is Part => part instanceof type);
  }

  /** See `Duty.describe`. */
  describe(): Partial<GroupInfo> {
    const node = this.servingNode;
    return node ? this.#duties.describe(node) : {};
  }

  /** Returns `undefined` unless the replica serves. */
  readInfo(): GroupInfo | undefined {
    return this.servingNode && !this.failure && !isClosed(this.phase) ? this.service.readInfo() : undefined;
  }

  /** Returns the problems that this replica shows, except those of dashboards. Calls no other node. */
  findProblems(info = this.readInfo()): readonly Problem[] {
    const node = this.node!;
    const findings = info
      ? [...findInReplica(this, node), ...findInInfo(info, this.group), ...this.#duties.findProblems(node)]
      : [findStop(this, isClosed(this.phase))];
    return findings.map((finding) => toProblem(finding, { group: this.group, node: this.nodeId }));
  }

  get phase(): GroupPhase {
    return this.host.state.phase;
  }

  /** The fatal error that has stopped the node. */
  get failure(): DecoraftError | undefined {
    return this.host.state.failure;
  }

  /** Set when this node refuses all requests. */
  get outOfService(): DecoraftError | undefined {
    return this.host.outOfService;
  }

  /** The advertised address; empty before the start. */
  get address(): string {
    return this.host.discovery.identity.address;
  }

  /** Set once the node has started; stays set after it has stopped. */
  get node(): RaftNode | undefined {
    return this.host.node;
  }

  /** The node, unless it is out of service. */
  get servingNode(): RaftNode | undefined {
    return this.host.servingNode;
  }

  get log(): NodeLog | undefined {
    return this.host.log;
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
    return this.service.disk.isFull;
  }

  get spaceUsages(): readonly SpaceUsage[] {
    return this.service.spaceUsages;
  }

  get pendingUpgrades(): readonly PendingUpgrade[] {
    return this.service.pendingUpgrades;
  }

  get readCounts(): ReadCounts {
    return this.service.readCounts;
  }
}
