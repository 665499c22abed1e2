import {
  DecoraftError,
  getDetail,
  getErrorMessage,
  hasCode,
  onAbort,
  Semaphore,
  sleep,
} from '../../../toolkit/base/index.js';
import { bootstrapLog, GroupRelay } from '../../../toolkit/host/index.js';
import { createHeartbeatRelay, Heartbeats, heartbeatServiceName } from '../../membership/server/index.js';
import { type Finding, groupServiceName } from '../../../toolkit/protocol/index.js';
import { serviceId, toUrgentService } from '../../../toolkit/rpc/index.js';
import type { RpcServer } from '../../../toolkit/rpc/server/index.js';
import { isRepairable, type NodeLog, type ReplicaStore } from '../../../toolkit/storage/index.js';
import type { GroupDescription, NodeGroups } from './node-groups.js';
import {
  ClusterJoiner,
  createStartupContext,
  type GroupStatus,
  type RaftService,
  type StartupContext,
} from '../../../toolkit/server/index.js';
import { bootstrapChild } from './bootstrap-child.js';
import type { ClusterView, TableCopy } from './cluster-view.js';
import type { Declarations } from './declarations.js';
import { Succession } from './succession.js';

const RETRY_MS = 1_000;
/** A replica that keeps failing to start logs its first warning after this many failures, a few seconds. */
const QUIET_FAILURES = 3;
/** The number of failures between further warnings, about a minute. */
const WARN_EVERY = 60;
/** After this time, the table may name other members, or no longer this node. */
const JOIN_TIMEOUT_MS = 3_000;
/** The number of replicas that enter their groups at the same time. */
const MAX_ENTERING = 32;

/** How a replica has ended. The log of an `unused` one may be deleted; a `damaged` one needs a new start. */
type Outcome = 'unused' | 'damaged' | 'stopped';

export interface ReplicasOptions {
  readonly view: ClusterView;
  readonly groups: NodeGroups;
  readonly server: RpcServer;
  readonly store: ReplicaStore;
  readonly declarations: Declarations;
}

/**
 * Starts, stops and deletes the placed replicas of one node, and relays the calls of all other groups.
 *
 * - A replica with a log always runs, whatever the table says: it may be a voter.
 * - A replica with an empty disk only starts as a command in `main` decides, never by this node's copy.
 * - A log is only deleted after a member of its group has said that the replica was removed.
 */
export class Replicas {
  /** The replicas that run or start. */
  readonly running = new Map<string, GroupStatus>();
  readonly #options: ReplicasOptions;
  readonly #relays = new Map<string, GroupRelay>();
  /** At most one task for each group, until its storage is deleted. A failed replica keeps its entry. */
  readonly #tasks = new Map<string, Promise<void>>();
  readonly #entering = new Semaphore(MAX_ENTERING);
  /** New replicas that may be founders, until their group has its first leader. */
  readonly #founding = new Set<string>();
  readonly #succession: Succession;
  #seen: TableCopy | undefined;
  /** `done` once the table has been up to date. Until then, an entry that looks new may be an old one. */
  #catchUp: 'due' | 'running' | 'done' = 'due';

  constructor(options: ReplicasOptions) {
    this.#options = options;
    this.#succession = new Succession({ ...options, running: this.running });
  }

  /** Starts the replicas on disk. Resolves when those with a log run, or have failed. Needs no leader. */
  async resume(): Promise<void> {
    const names = await this.#options.store.list();
    this.#succession.wasEmpty = names.length === 0;
    await Promise.all(names.map((name) => new Promise<void>((resolve) => this.#host(name, resolve))));
  }

  /** Must be called regularly. */
  maintain(): void {
    const { main, table } = this.#options.view;
    if (this.#catchUp === 'due' && main.isServing) void this.#catchUpOnce();
    if (this.#catchUp === 'done') this.#succession.maintain();
    if (table === this.#seen) return;
    this.#seen = table;
    for (const { name, nodes } of table.groups.values()) {
      this.#getRelay(name);
      if (!nodes.includes(main.id) || this.#tasks.has(name)) continue;
      if (this.#catchUp === 'done') this.#founding.add(name);
      this.#host(name);
    }
  }

  /**
   * Whether a replica is on its way to or from this node, so that no group depends on it. A replica that must
   * regain its vote, after a restart or the loss of the disk, is not.
   */
  isInTransit(name: string): boolean {
    const { main, table } = this.#options.view;
    const replica = this.running.get(name);
    const entry = table.groups.get(name);
    if (!replica || !entry) return false;
    if (this.#founding.has(name)) return true;
    return !replica.isVoter && (entry.joining.includes(main.id) || !entry.nodes.includes(main.id));
  }

  /** Returns a problem for each group that counts on a vote which this node cannot cast, or that waits for this node. */
  findProblems(): readonly Finding[] {
    const { declarations, view } = this.#options;
    const { id } = view.main;
    const lacking = [...view.table.groups.values()].flatMap(({ joining, name, nodes }) => {
      if (!nodes.includes(id) || joining.includes(id) || this.running.get(name)?.isVoter) return [];
      const isNew = this.#founding.has(name) || (this.#catchUp === 'done' && !this.#tasks.has(name));
      // A rolling update that adds or removes a declaration must be able to continue.
      if (isNew || !declarations.covers(name)) return [];
      return { code: 'vote-missing', group: name, message: 'this node has no replica that votes' } as const;
    });
    const message = 'waiting to replace the replica of a node that has left';
    const awaited = this.#succession
      .listAwaited()
      .map((group): Finding => ({ code: 'vote-missing', group, message }));
    return [...lacking, ...awaited];
  }

  /** Resolves when no storage is in use. The view and the groups must be closing. */
  async close(): Promise<void> {
    await Promise.all(this.#tasks.values());
  }

  async #catchUpOnce(): Promise<void> {
    const { view } = this.#options;
    this.#catchUp = 'running';
    try {
      await view.catchUp();
      if (!view.closed.aborted) this.maintain();
      this.#catchUp = 'done';
    } catch {
      this.#catchUp = 'due';
    }
  }

  #host(name: string, onResumed: () => void = () => undefined): void {
    const hosting = this.#keepHosting(name, onResumed).finally(() => {
      this.#founding.delete(name);
      onResumed();
    });
    this.#tasks.set(name, hosting);
  }

  /** Never rejects. */
  async #keepHosting(name: string, onResumed: () => void): Promise<void> {
    const { declarations, groups, store, view } = this.#options;
    const { clock } = view.main.groupStatus.ports;
    for (let failures = 0; !view.closed.aborted; failures++) {
      let group: GroupDescription | undefined;
      try {
        group = declarations.describe(name);
        const outcome = await this.#run(name, group, onResumed);
        if (outcome === 'stopped') return;
        if (outcome === 'damaged') {
          await sleep(clock, RETRY_MS, view.closed);
          continue;
        }
        await store.remove(name);
        // The table may list this node again.
        this.#seen = undefined;
        return void this.#tasks.delete(name);
      } catch (thrown) {
        onResumed();
        if (view.closed.aborted) return;
        const error = DecoraftError.from(thrown);
        const fields = { node: view.main.id, group: name, reason: error.message };
        const isUnreadable = getDetail(error, 'unknownFormat') !== undefined;
        if (!group || isUnreadable || hasCode(error, 'Corrupted', 'DiskFailed', 'SchemaMismatch')) {
          groups.logger.log('error', 'could not start a group', { ...fields, err: error });
          return group?.onFatal?.(error);
        }
        const level = failures % WARN_EVERY === QUIET_FAILURES ? 'warn' : 'debug';
        groups.logger.log(level, 'could not start a group; retrying', fields);
        await sleep(clock, RETRY_MS, view.closed);
      }
    }
  }

  /** Runs a replica to its end. Its log is then closed, unless it has `stopped`. */
  async #run(name: string, group: GroupDescription, onResumed: () => void): Promise<Outcome> {
    const { groups, view } = this.#options;
    const raft = this.#create(name, group);
    const ended = Promise.withResolvers<Outcome>();
    const end = (outcome: Outcome): void => {
      // In the same turn, so that clients continue through the relay.
      groups.closeMembership(name).catch(() => undefined);
      raft.close({ handOver: false }).catch(() => undefined);
      this.running.delete(name);
      this.#registerRelay(name);
      ended.resolve(outcome);
    };
    raft.once('removed', (reason) => end(getDetail(reason, 'isRetired') === true ? 'unused' : 'stopped'));
    raft.once('failed', (error) => end(isRepairable(error) ? 'damaged' : 'stopped'));
    raft.once('leaderChanged', () => this.#founding.delete(name));
    try {
      await this.#start(raft, onResumed);
    } catch (thrown) {
      end('stopped');
      await groups.remove(name, raft);
      if (getDetail(thrown, 'isUnwanted') === true) return 'unused';
      throw thrown;
    }
    onResumed();
    const removeListener = onAbort(view.closed, () => ended.resolve('stopped'));
    const outcome = await ended.promise.finally(removeListener);
    if (outcome !== 'stopped') await groups.remove(name, raft);
    return outcome;
  }

  /** Replaces the services of the relay by those of a replica. */
  #create(name: string, group: GroupDescription): RaftService {
    const { groups, server, store, view } = this.#options;
    const relay = this.#getRelay(name);
    // A learner may lag for long, or be about to leave.
    const isServing = (): boolean => this.running.get(name)?.isVoter === true;
    server.unregister(groupServiceName(name));
    if (group.membership) server.unregister(heartbeatServiceName(name));
    try {
      const raft = groups.add(name, group, {
        store,
        relayHeartbeat: createHeartbeatRelay(name, view),
        wrap: (method) => relay.addTo(method, isServing),
        findHosts: () => view.findHosts(name),
      });
      this.running.set(name, raft.groupStatus);
      return raft;
    } catch (thrown) {
      this.#registerRelay(name);
      throw thrown;
    }
  }

  async #start(raft: RaftService, onEmpty: () => void): Promise<void> {
    const { address } = this.#options.view.main.groupStatus;
    await raft.startPlaced(address, (log) => {
      onEmpty();
      return this.#entering.run(() => this.#enter(raft.groupStatus, log, address));
    });
  }

  /** @throws DecoraftError With `data.isUnwanted` if the group should not run on this node. */
  async #enter(
    { group, ports, replica }: GroupStatus,
    log: NodeLog,
    address: string,
  ): Promise<StartupContext> {
    const { view } = this.#options;
    const { id } = view.main;
    const admission = await (await view.connectToTable()).claim(group, id, log.diskId);
    if (admission.kind === 'none')
      throw new DecoraftError('NotFound', `${id} is not a node of ${group}`, { data: { isUnwanted: true } });
    if (admission.kind === 'found') {
      const { clusterId, founders, split } = admission;
      this.#founding.add(group);
      await (split
        ? bootstrapChild(log, founders, { ...split, clusterId })
        : bootstrapLog(log, founders, { clusterId }));
      return createStartupContext(founders);
    }
    this.#founding.delete(group);
    // A group that was restored from a backup may run on any node.
    const others = view.main.members.filter((member) => member.id !== id).map((member) => member.address);
    const seeds = [...new Set([...view.findHosts(group), ...others])];
    const joiner = new ClusterJoiner({ id, service: serviceId(groupServiceName(group)), ports });
    const assertRunnable = replica.upgrades.assertRunnable.bind(replica.upgrades);
    const removeListener = onAbort(view.closed, () => joiner.close());
    return joiner
      .join({ address, assertRunnable, log, seeds }, { learner: true, timeoutMs: JOIN_TIMEOUT_MS })
      .finally(removeListener);
  }

  /** Creates and registers the relay at the first call. */
  #getRelay(name: string): GroupRelay {
    const { view } = this.#options;
    const known = this.#relays.get(name);
    if (known) return known;
    const relay = new GroupRelay({
      group: name,
      service: serviceId(groupServiceName(name)),
      ports: view.main.groupStatus.ports,
      findHosts: () => view.findHosts(name),
      findFollowers: () => view.findFollowers(name),
      streams: view.main.groupStatus.parts
        .flatMap(({ methods = [] }) => methods)
        .filter(({ kind }) => kind === 'stream')
        .map((method) => method.name),
    });
    this.#relays.set(name, relay);
    this.#registerRelay(name);
    return relay;
  }

  #registerRelay(name: string): void {
    const { declarations, groups, server, view } = this.#options;
    const service = { methods: this.#getRelay(name).methods, ignoresContext: true };
    try {
      server.unregister(groupServiceName(name));
      server.register(groupServiceName(name), service);
      if (!declarations.covers(name) || !declarations.describe(name).membership) return;
      server.unregister(heartbeatServiceName(name));
      server.register(
        heartbeatServiceName(name),
        toUrgentService(new Heartbeats(undefined, createHeartbeatRelay(name, view))),
      );
    } catch (thrown) {
      groups.logger.log('error', 'cannot relay the calls of a group', {
        group: name,
        reason: getErrorMessage(thrown),
      });
    }
  }
}
