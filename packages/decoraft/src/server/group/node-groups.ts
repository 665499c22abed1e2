import { DecoraftError, type Logger, Semaphore, ThrottledLogger } from '../../base/index.js';
import { Membership, type RelayHeartbeat } from '../../membership/server/index.js';
import { DEFAULT_GROUP } from '../../protocol/index.js';
import type { RpcServer } from '../../rpc/server/index.js';
import type { ReplicaStore, Storage } from '../../storage/index.js';
import { checkGroup } from '../node/check-options.js';
import type { GroupDescription, NodeDescription, NodePorts, PlacedReplica } from './options.js';
import { findListedAddress, parsePeers } from './peers.js';
import { RaftService } from './raft-service.js';

export interface NodeGroupsOptions {
  readonly node: NodeDescription;
  readonly ports: NodePorts;
  readonly server: RpcServer;
}

/** A group whose machines clients can call through this node. */
export type ServedGroup = Pick<RaftService, 'group' | 'limits' | 'machines'>;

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

  /** Adds the main group and registers its machines, without starting it. */
  addMain(): RaftService {
    const { machines, membership = false, onFatal } = this.#options.node;
    return this.add(DEFAULT_GROUP, { machines, membership, onFatal });
  }

  /** Starts the main group. Throws like `RaftService.bootstrap` and `join`. */
  async enterMain(raft: RaftService): Promise<void> {
    await startOrJoin(raft, this.#options.node);
  }

  /**
   * Starts the additional groups of a new node. An invalid option is an error of the node; any other error
   * only fails its own group.
   *
   * @throws DecoraftError `InvalidArgument`
   */
  async startAll(groups: Readonly<Record<string, GroupDescription>>): Promise<void> {
    await Promise.all(
      Object.entries(groups).map(async ([name, group]) => {
        try {
          await this.start(name, group);
        } catch (thrown) {
          const error = DecoraftError.from(thrown);
          if (error.code === 'InvalidArgument') throw error;
          const reason = error.message;
          this.#options.ports.logger.log('error', 'could not start a group', {
            group: name,
            reason,
            err: error,
          });
          group.onFatal?.(error);
        }
      }),
    );
  }

  /** Throws like `DecoraftNode.startGroup`. */
  async start(name: string, group: GroupDescription): Promise<RaftService> {
    checkGroup(name, group);
    const { node } = this.#options;
    const raft = this.add(name, group);
    try {
      const { join = group.peers ? undefined : node.join, peers = node.peers } = group;
      await startOrJoin(raft, { peers, ...(join && { join }) });
    } catch (thrown) {
      // A group that failed before it started is still registered at the server.
      await this.remove(name, raft);
      throw DecoraftError.from(thrown);
    }
    return raft;
  }

  /** Throws like `DecoraftNode.stopGroup`. */
  async stop(name: string): Promise<void> {
    const raft = this.#groups.get(name);
    if (!raft) throw new DecoraftError('NotFound', `this node has no group ${JSON.stringify(name)}`);
    if (name === DEFAULT_GROUP) {
      throw new DecoraftError(
        'InvalidArgument',
        `group ${name} cannot be stopped on its own; close the node`,
      );
    }
    await this.remove(name, raft);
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

  /** Adds a group and registers its machines, without starting it. */
  add(
    name: string,
    group: GroupDescription,
    placed?: PlacedReplica & { readonly store: ReplicaStore; readonly relayHeartbeat: RelayHeartbeat },
  ): RaftService {
    if (this.#isClosed) throw new DecoraftError('Unavailable', 'the node is closed');
    if (this.#groups.has(name)) {
      throw new DecoraftError('InvalidArgument', `group ${name} is already running on this node`);
    }
    const { node, ports, server } = this.#options;
    const {
      groupLimits = node.groupLimits,
      priority = node.priority,
      segmentBytes = node.segmentBytes,
    } = group;
    const isAdditional = name !== DEFAULT_GROUP;
    // Most additional groups are idle, so they become quiescent by default.
    const settings = { quiesceIdleGroups: isAdditional, ...node.settings, ...group.settings };
    const { clock, dialer, random, soon } = ports;
    const logger = isAdditional ? this.logger : ports.logger;
    const sizes = { startsSmall: isAdditional, ...(segmentBytes === undefined ? {} : { segmentBytes }) };
    const storage = placed ? placed.store.get(name, sizes) : ports.storage(name, sizes);
    const raft = new RaftService({
      server,
      storage: isAdditional ? limitOpening(storage, this.#opening) : storage,
      id: node.id,
      advertise: node.advertise ?? findListedAddress(parsePeers(group.peers ?? node.peers), node.id),
      resolveHost: ports.resolveHost,
      group: name,
      backup: node.backup,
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
      for (const [machine, instance] of Object.entries(group.machines)) raft.register(machine, instance);
      if (group.membership) {
        const options = { clock, random, logger, transport: dialer, relay: placed?.relayHeartbeat };
        this.#memberships.set(name, Membership.attach(server, raft, options));
      }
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
  const [info, warn] = [new ThrottledLogger(logger, clock), new ThrottledLogger(logger, clock)];
  const loggers = { debug: logger, info, warn, error: logger };
  return { log: (level, message, fields) => loggers[level].log(level, message, fields) };
}

function limitOpening(storage: Storage, opening: Semaphore): Storage {
  return {
    open: (options) => opening.run(() => storage.open(options)),
    prepareScratch: async () => storage.prepareScratch?.(),
  };
}

async function startOrJoin(
  raft: RaftService,
  { join, peers }: Pick<NodeDescription, 'join' | 'peers'>,
): Promise<void> {
  if (!join) return raft.bootstrap(peers);
  const { seeds, ...options } = 'seeds' in join ? join : { seeds: join };
  return raft.join(seeds, options);
}
