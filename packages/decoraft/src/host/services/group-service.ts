import type { Principal, Wait } from '../../base/index.js';
import {
  countCommands,
  countQueries,
  getNodeName,
  GROUP_METHOD,
  type GroupInfo,
} from '../../protocol/index.js';
import { type Account, encodeValue, type Method, type Service } from '../../rpc/index.js';
import { listMembers } from '../common/members.js';
import type { HostSettings } from '../common/settings.js';
import { LeaderDuties, type LeaderDutiesOptions } from '../duties/leader-duties.js';
import { MachineUpgradeCoordinator, type PendingUpgrade } from '../duties/machine-versions.js';
import { handleMemberStatus, isNotified, RemovalCheck } from '../duties/removal.js';
import { SessionQuotas } from '../duties/session-quotas.js';
import { SpaceQuota, type SpaceUsage } from '../duties/space-quota.js';
import { handleSupportedVersions } from '../members/supported-versions.js';
import { getStartedNode, type GroupHost } from '../node/group-host.js';
import { type AdmissionControllers, createAdmissionControllers } from './admission-controller.js';
import { CommandService } from './command-service.js';
import { EventService } from './event-service.js';
import { groupWaits } from './group-waits.js';
import { LeaderForwarder } from './leader-forwarder.js';
import { LiveQueryService } from './live-queries.js';
import { PeerService } from './peer-service.js';
import { QueryService, type ReadCounts } from './query-service.js';
import { RaftMessageService } from './raft-message-service.js';
import { ShardService } from './shard-service.js';

export interface GroupServiceOptions extends Omit<LeaderDutiesOptions, 'quotas'> {
  readonly service: number;
  readonly settings: HostSettings;
  /** This server's limit: see `RpcLimits`. */
  readonly maxMessageBytes: number;
  /** Returns `undefined` for a principal without quotas. Must not throw. */
  readonly getAccount: (principal: Principal) => Account | undefined;
}

/**
 * A group's RPC service for clients and other nodes: lists its methods, and passes changes of the node to
 * their handlers.
 */
export class GroupService implements Service {
  readonly methods: readonly Method[];
  readonly messages: RaftMessageService;
  readonly duties: LeaderDuties;
  readonly #host: GroupHost;
  readonly #commands: CommandService;
  readonly #queries: QueryService;
  readonly #live: LiveQueryService;
  readonly #upgrades: MachineUpgradeCoordinator;
  readonly #forwarder: LeaderForwarder;
  readonly #removal: RemovalCheck;
  readonly #space: SpaceQuota;
  readonly #admission: AdmissionControllers;

  constructor(options: GroupServiceOptions) {
    const { host, service, settings } = options;
    const { ports } = host;
    const quotas = new SessionQuotas(options.getAccount);
    const duties = (this.duties = new LeaderDuties({ ...options, quotas }));
    const forwarder = (this.#forwarder = new LeaderForwarder(service, ports.channels));
    const upgrades = (this.#upgrades = new MachineUpgradeCoordinator({ service, settings, ports }));
    const space = (this.#space = new SpaceQuota({ service, settings, ports }));
    const { proposals, reads } = (this.#admission = createAdmissionControllers(settings, ports.clock));
    this.#host = host;
    this.messages = new RaftMessageService(host);
    this.#commands = new CommandService({ ...options, forwarder, upgrades, quotas, space, duties });
    this.#queries = new QueryService(host, settings);
    this.#live = new LiveQueryService(host, this.#queries, this.#admission);
    this.#removal = new RemovalCheck(host, service);
    ports.waits.watch(() => this.#waits());
    this.methods = [
      ...this.messages.methods,
      {
        kind: 'unary',
        name: GROUP_METHOD.propose,
        handle: (payload, call) =>
          proposals.run({ call, payload, count: countCommands(payload) }, () =>
            this.#commands.propose(payload, call),
          ),
      },
      {
        kind: 'unary',
        name: GROUP_METHOD.forward,
        handle: (payload, call) =>
          proposals.run({ call, payload, count: countCommands(payload), isForwarded: true }, () =>
            this.#commands.proposeHere(payload, call),
          ),
      },
      {
        kind: 'unary',
        name: GROUP_METHOD.query,
        handle: (payload, call) =>
          reads.run({ call, payload, count: countQueries(payload) }, () =>
            this.#queries.query(payload, call),
          ),
      },
      ...new EventService({ host, forwarder, duties }).methods,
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
          if (node && isNotified(node, payload)) this.#removal.handleNotification(node);
        },
      },
      {
        kind: 'unary',
        name: GROUP_METHOD.noSpace,
        handle: (payload) => space.receive(getStartedNode(host), payload),
      },
      { kind: 'unary', name: GROUP_METHOD.endSessions, handle: (payload) => duties.endSessions(payload) },
      { kind: 'unary', name: GROUP_METHOD.info, handle: () => encodeValue(this.#info()) },
      ...this.#live.methods,
      ...new ShardService(host, this.#queries, this.#admission).methods,
      ...new PeerService(host).methods,
    ];
  }

  /** Queries answered by this node since its start. */
  get readCounts(): ReadCounts {
    return this.#queries.counts;
  }

  get spaceUsages(): readonly SpaceUsage[] {
    return this.#space.usages;
  }

  get pendingUpgrades(): readonly PendingUpgrade[] {
    return this.#upgrades.waiting;
  }

  /** Must be called after this node has gained or lost leadership. */
  leadershipChanged(): void {
    this.#commands.leadershipChanged();
    const node = this.#host.servingNode;
    if (node?.isLeader) this.#upgrades.becameLeader(node);
    if (node) this.#removal.membersChanged(node);
    this.duties.leadershipChanged();
  }

  /**
   * Must be called when this server stops serving: ends live queries, and the streams and commands that it
   * forwards.
   */
  stopForwarding(): void {
    this.#live.endAll();
    this.endElection();
    this.#forwarder.endOutdatedStreams({ leaderAddress: undefined });
  }

  /**
   * Must be called when a new leader is known, and when this node stops: releases the commands that wait for
   * a leader.
   */
  endElection(): void {
    this.#commands.endElection();
  }

  /** Must be called after a change of members. */
  membersChanged(): void {
    this.#upgrades.membersChanged();
    const node = this.#host.servingNode;
    if (node) this.#removal.membersChanged(node);
  }

  /** Runs periodic maintenance. Must be called regularly. */
  maintain(): void {
    const node = this.#host.servingNode;
    if (!node) return;
    this.duties.maintain();
    this.#space.maintain(node);
    this.#upgrades.maintain(node);
    this.#forwarder.endOutdatedStreams(node);
    if (node.awaitsTurn) return;
    node.locator.maintain();
    this.#removal.maintain(node);
  }

  #waits(): readonly Wait[] {
    const node = this.#host.servingNode;
    if (!node) return [];
    const { channels } = this.#host.ports;
    const { waiting: versions } = this.#upgrades;
    return groupWaits({
      node,
      channels,
      admission: this.#admission,
      isDiskFull: this.duties.isDiskFull,
      versions,
      usages: this.#space.usages,
    });
  }

  #info(): GroupInfo {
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
      machines: node.replica.machines.activations.listed.map(({ name, version }) => ({ name, version })),
      areUpgradesHeld: node.replica.machines.activations.isHeld,
      hasPendingUpgrades: this.#upgrades.waiting.length > 0,
      waiting: this.#host.ports.waits.list(),
      ...(node.isLeader && this.#host.backup && { backup: this.#host.backup.state }),
    };
  }
}
