import {
  createInstances,
  DecoraftError,
  getErrorMessage,
  type InstancesOrFactories,
  type Logger,
  Semaphore,
  ThrottledLogger,
} from '../../../toolkit/base/index.js';
import type { NodeSettings } from '../../../toolkit/host/index.js';
import { Membership, type RelayHeartbeat } from '../../membership/server/index.js';
import { DEFAULT_GROUP, type GroupLimitOptions } from '../../../toolkit/protocol/index.js';
import type { RpcServer } from '../../../toolkit/rpc/server/index.js';
import type { StateMachine } from '../../../toolkit/state-machine/index.js';
import type { ReplicaStore, Storage } from '../../../toolkit/storage/index.js';
import {
  type NodePorts,
  type PlacedReplica,
  RaftService,
  type RaftServiceOptions,
} from '../../../toolkit/server/index.js';

/** A Raft group in the option `groups`. Omitted settings, limits and sizes are those of the node. */
export interface GroupDescription {
  /** Machines by name; must be the same on all nodes. */
  readonly machines: InstancesOrFactories<StateMachine>;
  /** Keeps a membership in this group, like the node's `membership` option in its main group. */
  readonly membership?: boolean;
  /** Overrides settings of the node. */
  readonly settings?: Partial<NodeSettings>;
  /** Like `groupLimits` of the node. */
  readonly groupLimits?: GroupLimitOptions;
  /** Like `segmentBytes` of the node. The files of the group grow to this size from 64 KiB. */
  readonly segmentBytes?: number;
  /**
   * Called before each attempt to start a replica on this node, also for the parts of a split. Listen to its
   * events, or `observe` its machines here. If it throws, the node logs the error and retries. The start does
   * not wait for a promise, whose rejection is only logged.
   */
  readonly onReplica?: (raft: RaftService) => unknown;
  /**
   * Called when the group has stopped on this node because its disk failed or its state differs from the
   * other nodes'. By default, the error is only logged; all other groups continue. After damage to its rows,
   * the replica starts again by itself.
   */
  readonly onFatal?: (error: unknown) => void;
}

/** The options of a node that apply to all its groups. */
type SharedOptions = Pick<RaftServiceOptions, 'advertise' | 'features' | 'id' | 'priority'> &
  Pick<GroupDescription, 'groupLimits' | 'segmentBytes' | 'settings'>;

export interface NodeGroupsOptions {
  readonly node: SharedOptions;
  readonly ports: NodePorts;
  readonly server: RpcServer;
}

/** Opening a log and replaying it must leave time for the groups that already run. */
const MAX_OPENING = 8;

/**
 * The Raft groups of one node by name. They share one port, one connection to each other node and one ticker;
 * each has its own directory. A failure in one group does not affect the others.
 */
export class NodeGroups {
  readonly #options: NodeGroupsOptions;
  readonly #groups = new Map<string, RaftService>();
  /** Memberships of the groups that have one. */
  readonly #memberships = new Map<string, Membership>();
  /** Shared by the additional groups: a fault of the node or of a peer concerns all of them at once. */
  readonly logger: Logger;
  readonly #opening = new Semaphore(MAX_OPENING);
  #isClosed = false;

  constructor(options: NodeGroupsOptions) {
    this.#options = options;
    this.logger = throttleByLevel(options.ports);
  }

  get all(): ReadonlyMap<string, RaftService> {
    return this.#groups;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#memberships.keys()].map((name) => this.closeMembership(name)));
    await Promise.all([...this.#groups.values()].map((raft) => raft.close()));
  }

  /** Closes a group. Its directory and name can be reused once this resolves. */
  async remove(name: string, raft: RaftService): Promise<void> {
    await this.closeMembership(name);
    await raft.close();
    if (this.#groups.get(name) === raft) this.#groups.delete(name);
  }

  /** Unregisters its service at once. If possible, call it while the group can still complete proposals. */
  async closeMembership(name: string): Promise<void> {
    const membership = this.#memberships.get(name);
    this.#memberships.delete(name);
    await membership?.close();
  }

  /** Adds a group and registers its machines, without starting it. All but `main` are `placed`. */
  add(
    name: string,
    group: GroupDescription,
    placed?: PlacedReplica & { readonly store: ReplicaStore; readonly relayHeartbeat: RelayHeartbeat },
  ): RaftService {
    if (this.#isClosed) throw new DecoraftError('Unavailable', 'the node is closed');
    const { node, ports, server } = this.#options;
    const { groupLimits = node.groupLimits, segmentBytes = node.segmentBytes } = group;
    const { advertise, priority } = node;
    const isAdditional = name !== DEFAULT_GROUP;
    const settings = { ...node.settings, ...group.settings };
    const { clock, dialer, random, soon } = ports;
    const logger = isAdditional ? this.logger : ports.logger;
    const sizes = { startsSmall: isAdditional, ...(segmentBytes === undefined ? {} : { segmentBytes }) };
    const raft = new RaftService({
      server,
      storage: placed ? limitOpening(placed.store.get(name, sizes), this.#opening) : ports.storage(sizes),
      id: node.id,
      advertise,
      resolveHost: ports.resolveHost,
      openSandbox: ports.openSandbox,
      group: name,
      ...(node.features && { features: node.features }),
      clock,
      random,
      logger,
      soon,
      settings,
      placed,
      ...(groupLimits === undefined ? {} : { groupLimits }),
      ...(priority === undefined ? {} : { priority }),
      ...(dialer && { transport: dialer }),
    });
    try {
      if (group.onFatal) raft.once('failed', group.onFatal);
      for (const [machine, instance] of Object.entries(createInstances(group.machines)))
        raft.register(machine, instance);
      Promise.resolve(group.onReplica?.(raft)).catch((thrown: unknown) =>
        logger.log('error', 'onReplica has rejected', { group: name, reason: getErrorMessage(thrown) }),
      );
      if (group.membership)
        this.#memberships.set(name, Membership.attach(server, raft, { relay: placed?.relayHeartbeat }));
    } catch (thrown) {
      void raft.close();
      throw thrown;
    }
    this.#groups.set(name, raft);
    return raft;
  }
}

/** Never drops errors, and lets no level crowd out another. */
function throttleByLevel({ clock, logger }: NodePorts): Logger {
  const info = new ThrottledLogger(logger, clock);
  const warn = new ThrottledLogger(logger, clock);
  const loggers = { debug: logger, info, warn, error: logger };
  return { log: (level, message, fields) => loggers[level].log(level, message, fields) };
}

function limitOpening(storage: Storage, opening: Semaphore): Storage {
  return {
    open: (options) => opening.run(() => storage.open(options)),
  };
}
