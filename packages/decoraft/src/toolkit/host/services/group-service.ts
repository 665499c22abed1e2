import { isUntrusted, isVisitor, type Principal } from '../../base/index.js';
import {
  countCommands,
  countQueries,
  getNodeName,
  GROUP_METHOD,
  type GroupInfo,
  type GroupLimits,
} from '../../protocol/index.js';
import { type Account, encodeValue, type Method, type Service } from '../../rpc/index.js';
import { listMembers } from '../common/members.js';
import type { Duties } from '../duties/duty.js';
import { DiskStatus } from '../duties/disk-status.js';
import { InitialLimitsProposer } from '../duties/initial-limits.js';
import { MachineUpgradeCoordinator, type PendingUpgrade } from '../duties/machine-versions.js';
import { completeMemberChanges, locateMembers } from '../duties/member-upkeep.js';
import { OutdatedPeerCheck } from '../duties/outdated-peers.js';
import { handleMemberStatus, isNotified, RemovalCheck } from '../duties/removal.js';
import { Rollbacks } from '../duties/rollbacks.js';
import { SessionKeeper } from '../duties/session-keeper.js';
import { SpaceQuota, type SpaceQuotaOptions, type SpaceUsage } from '../duties/space-quota.js';
import { unloadOldReleases } from '../duties/unloading.js';
import { SwitchWait } from '../duties/switch-wait.js';
import { SessionMemory } from '../duties/session-memory.js';
import { SessionQuotas, UserWork } from '../duties/user-limits.js';
import { encodeFirstProposal, isNewGroup } from '../members/first-versions.js';
import { handleSupportedVersions } from '../members/supported-versions.js';
import { getStartedNode, type GroupHost } from '../node/group-host.js';
import { createAdmissionControllers } from './admission-controller.js';
import { listCommandChecks } from './command-checks.js';
import { CommandService } from './command-service.js';
import { createDivergenceDuty, listDivergenceMethods } from './divergence-service.js';
import { EventService } from './event-service.js';
import { createDecisionDuty, listFaultMethods } from './fault-service.js';
import { groupWaits } from './group-waits.js';
import { LeaderForwarder } from './leader-forwarder.js';
import { LiveQueryService } from './live-queries.js';
import { maskResponse } from './masked-replies.js';
import { PeerService } from './peer-service.js';
import { QueryService, type ReadCounts } from './query-service.js';
import { RaftMessageService } from './raft-message-service.js';
import { addReadDetour } from './read-detour.js';
import { SessionSequencer } from './session-sequencer.js';
import { SplitService } from './split-service.js';
import { ViewerBalance } from './viewer-balance.js';

export interface GroupServiceOptions extends Omit<SpaceQuotaOptions, 'ports'> {
  readonly host: GroupHost;
  /** The constructor adds to this list the duties (background tasks) that every group has. */
  readonly duties: Duties;
  /** This server's limit: see `RpcLimits`. */
  readonly maxMessageBytes: number;
  /** Returns `undefined` for a principal without quotas. Must not throw. */
  readonly getAccount: (principal: Principal) => Account | undefined;
  /** Must not throw. */
  readonly isRevoked: (principal: Principal) => boolean;
  /** Initial limits of a new group. */
  readonly limits: Partial<GroupLimits> | undefined;
}

/** A group's RPC service for clients and other nodes: lists its methods, and the duties that they need. */
export class GroupService implements Service {
  readonly methods: readonly Method[];
  readonly messages: RaftMessageService;
  readonly disk: DiskStatus;
  readonly switchWait: SwitchWait;
  readonly sessions: SessionKeeper;
  readonly upgrades: MachineUpgradeCoordinator;
  readonly rollbacks: Rollbacks;
  readonly #host: GroupHost;
  readonly #duties: Duties;
  readonly #queries: QueryService;
  readonly #space: SpaceQuota;

  constructor(options: GroupServiceOptions) {
    const { duties, host, service, settings } = options;
    const { ports } = host;
    const memory = new SessionMemory({
      clock: ports.clock,
      getAccount: options.getAccount,
      expire: (node, ended) => this.sessions.expire(node, ended),
    });
    const quotas = new SessionQuotas(options.getAccount, memory);
    const sessions = (this.sessions = new SessionKeeper({ ...options, quotas }));
    const disk = (this.disk = new DiskStatus());
    const forwarder = new LeaderForwarder(service, ports);
    const upgrades = (this.upgrades = new MachineUpgradeCoordinator({ service, settings, ports }));
    const space = (this.#space = new SpaceQuota({ ...options, ports }));
    const admission = createAdmissionControllers(settings, ports.clock);
    const { proposals, reads } = admission;
    this.switchWait = new SwitchWait({ ports, service, settings, upgrades });
    this.#host = host;
    this.#duties = duties;
    this.messages = new RaftMessageService(host);
    this.#queries = new QueryService(host, settings, upgrades);
    const sequencer = new SessionSequencer();
    const checks = listCommandChecks({
      group: host.group,
      clock: ports.clock,
      disk,
      space,
      quotas,
      sessions,
      sequencer,
      duties,
    });
    const commands = new CommandService({ ...options, forwarder, upgrades, checks });
    const balance = new ViewerBalance(host, service, this.#queries);
    const live = new LiveQueryService(host, this.#queries, admission, balance);
    const removal = new RemovalCheck(host, service);
    const rollbacks = (this.rollbacks = new Rollbacks(host, service));
    duties.add(
      { leadershipChanged: () => sequencer.forgetAll() },
      commands,
      this.#queries,
      live,
      balance,
      unloadOldReleases(ports.clock),
      completeMemberChanges,
      new InitialLimitsProposer(options.limits),
      disk,
      sessions,
      memory,
      space,
      new UserWork(ports.clock, options.getAccount),
      createDecisionDuty(host.group),
      createDivergenceDuty(host.group),
      { waits: (node) => groupWaits({ node, channels: ports.channels, admission }) },
      this.switchWait,
      upgrades,
      forwarder,
      locateMembers,
      removal,
    );
    // Placed groups skip this check. The group that places them has all nodes as members, and checks them all.
    if (!host.findHosts) duties.add(new OutdatedPeerCheck({ service, settings, ports }));
    ports.waits.watch(() => (host.servingNode ? duties.waits(host.servingNode) : []));
    this.methods = addReadDetour(host, service, [
      ...this.messages.methods,
      ...listFaultMethods(host),
      ...listDivergenceMethods(host),
      {
        kind: 'unary',
        name: GROUP_METHOD.propose,
        handle: (payload, call) =>
          proposals.run({ call, payload, count: countCommands(payload) }, () =>
            maskResponse(call, 'command', commands.propose(payload, call)),
          ),
      },
      {
        kind: 'unary',
        name: GROUP_METHOD.forward,
        handle: (payload, call) =>
          proposals.run({ call, payload, count: countCommands(payload), isForwarded: true }, () =>
            commands.proposeHere(payload, call),
          ),
      },
      {
        kind: 'unary',
        name: GROUP_METHOD.query,
        handle: (payload, call) =>
          reads.run({ call, payload, count: countQueries(payload) }, () =>
            maskResponse(call, 'query', this.#queries.query(payload, call)),
          ),
      },
      ...new EventService({ host, forwarder, sessions }).methods,
      {
        kind: 'unary',
        name: GROUP_METHOD.firstMachines,
        handle: () => encodeFirstProposal(getStartedNode(this.#host)),
      },
      {
        kind: 'unary',
        name: GROUP_METHOD.machines,
        handle: (payload) => handleSupportedVersions(getStartedNode(this.#host), payload),
      },
      {
        kind: 'unary',
        name: GROUP_METHOD.memberStatus,
        handle: (payload) => handleMemberStatus(getStartedNode(this.#host), payload),
      },
      {
        kind: 'one-way',
        name: GROUP_METHOD.checkMembership,
        handle: (payload) => {
          const node = this.#host.servingNode;
          if (node && isNotified(node, payload)) removal.handleNotification(node);
        },
      },
      {
        kind: 'unary',
        name: GROUP_METHOD.noSpace,
        handle: (payload) => space.receive(getStartedNode(host), payload),
      },
      {
        kind: 'unary',
        name: GROUP_METHOD.info,
        handle: (_payload, { caller }) =>
          encodeValue(
            isVisitor(caller?.principal.id) ? this.#getPublicInfo() : this.readInfo(caller?.principal),
          ),
      },
      ...live.methods,
      balance.method,
      ...rollbacks.methods,
      ...new SplitService(host, this.#queries, admission).methods,
      ...new PeerService(host).methods,
    ]);
  }

  get readCounts(): ReadCounts {
    return this.#queries.counts;
  }

  get spaceUsages(): readonly SpaceUsage[] {
    return this.#space.usages;
  }

  get pendingUpgrades(): readonly PendingUpgrade[] {
    return this.upgrades.waiting;
  }

  /** The part of `GroupInfo` that visitors may see: enough to find nodes, and to notice a restore. */
  #getPublicInfo() {
    const node = getStartedNode(this.#host);
    const { commit, configuration, id, lastIndex } = node.status();
    const { leader, role, term } = node.state;
    return {
      cluster: node.cluster,
      id: getNodeName(id),
      role,
      term,
      leader: getNodeName(leader) || undefined,
      commitIndex: commit,
      appliedIndex: node.replica.appliedIndex,
      lastIndex,
      members: listMembers(node.members, configuration),
      machines: node.replica.machines.activations.listed.map(({ machine, name, version }) => ({
        name,
        version,
        release: node.replica.machines.activations.of(machine)!.release,
      })),
    };
  }

  /** @throws DecoraftError If this node does not serve the group at present. */
  readInfo(caller?: Principal): GroupInfo {
    // Hide migration errors from untrusted callers: their text could show the state.
    const showsFailures = !isUntrusted(caller);
    const node = getStartedNode(this.#host);
    return {
      ...this.#getPublicInfo(),
      sessions: {
        open: node.replica.sessions.size,
        principals: node.replica.sessions.principalCount,
        limit: node.replica.limits.current.sessions,
      },
      applications: node.replica.upgrades
        .listReleases()
        .map((each) =>
          showsFailures
            ? each
            : { ...each, failure: undefined, staged: each.staged && { ...each.staged, indexes: [] } },
        ),
      removedMachines: node.replica.removals.all
        .filter(({ isReusable }) => !isReusable)
        .map(({ machine, name }) => ({ name, hasRows: node.replica.rows.hidden.has(machine) })),
      ...(node.snapshots.isFailing && { hasFailingSnapshots: true }),
      isSwitchSaved: node.snapshots.hasRequiredCoverage,
      areUpgradesHeld: node.replica.machines.activations.isHeld,
      deadLetters: node.replica.messages.state.deadLetters.size,
      hasPendingUpgrades: this.upgrades.isWaiting(node),
      splitObstacle: node.replica.upgrades.findSplitObstacle(),
      indexOffset: node.replica.indexOffset.value,
      ...(isNewGroup(node) && { isNew: true }),
      waiting: this.#host.ports.waits.list(),
      ...this.#duties.describe(node),
    };
  }
}
