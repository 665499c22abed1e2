import {
  AsyncQueue,
  copyData,
  DecoraftError,
  failRunningStream,
  Listeners,
  onAbort,
  runDisposer,
  type StopListening,
} from '../../toolkit/base/index.js';
import { type Cluster, Ending, type Reset, ResumingWatcher } from '../../toolkit/client/index.js';
import { isOutdatedLeader } from './local-members.js';
import {
  type GroupChange,
  type GroupLeaderChange,
  type GroupMemberChange,
  type GroupRecord,
  MEMBER_REGISTRY_NAME,
  type MemberChange,
  type MemberRecord,
  type MembershipChange,
  type MembershipChanges,
  type MembershipView,
} from './records.js';
import { rethrowWithAdvice } from './missing-membership.js';
import { MemberRegistryClient } from './registry/generated/member-registry.client.js';
import {
  applyChange,
  createState,
  getMembershipView,
  loadMembershipView,
} from './registry/membership-state.js';

/** Maximum number of changes buffered for one `for await` loop. */
const MAX_BUFFERED_CHANGES = 10_000;

export type Listener<Change extends MembershipChange> = (change: Change) => void;

interface MembershipReset {
  /** Version before the missed changes. */
  readonly from: number;
  readonly view: MembershipView;
}

/**
 * Keeps a copy of the whole membership up to date in this process. The copy always shows the state after a
 * complete command. Listeners receive every change once, in order of version; the copy may already include
 * later changes of the same command. Errors thrown by listeners surface as uncaught exceptions. Each caller and
 * each listener receives records of its own, and may change them.
 *
 * The copy has no leaders while it is not current, see {@link isCurrent}.
 */
export class Observer {
  readonly #cluster: Cluster;
  readonly #registry: MemberRegistryClient;
  readonly #state = createState();
  /** By {@link getEventName}. Never empty. */
  readonly #listeners = new Map<string, Listeners<[MembershipChange]>>();
  readonly #resetListeners = new Listeners<[MembershipReset]>();
  readonly #streams = new Set<AsyncQueue<MembershipChange>>();
  #versionWaiters: { readonly version: number; readonly deferred: PromiseWithResolvers<void> }[] = [];
  #watcher: ResumingWatcher<MembershipChanges> | undefined;
  readonly #currentListeners = new Listeners<[boolean]>();
  #wasCurrent = false;
  readonly #ending: Ending;
  /** The cluster from which the copy was loaded; `undefined` before that. */
  #clusterId: number | undefined;
  /** The version before missed changes. They are reported once the copy is current, and so has its leaders. */
  #missedFrom: number | undefined;
  #isClosed = false;
  #isClosedByOwner = false;

  private constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.#ending = new Ending(cluster, 'an observer has ended; handle that with observer.ended');
    this.#registry = new MemberRegistryClient(cluster, MEMBER_REGISTRY_NAME);
  }

  /**
   * Subscribes to the membership, and resolves once the observer is current.
   *
   * @param cluster Client of the Raft group that keeps the membership; must stay open. The subscription
   *   counts towards the limit of its session.
   * @throws DecoraftError `NotFound` if the nodes keep no membership; and the errors of every query and
   *   subscription.
   */
  static async open(cluster: Cluster): Promise<Observer> {
    const observer = new Observer(cluster);
    try {
      observer.#watcher = await ResumingWatcher.open(cluster, {
        what: 'the observer of the membership',
        subscribe: (options) => observer.#registry.with(options).onChanges(),
        load: () => observer.#load(),
        apply: (changes) => observer.#apply(changes),
        onCurrentChanged: () => observer.#handleCurrentChanged(),
        onEnd: (reason) => observer.#end(reason),
      });
      observer.#wasCurrent = observer.isCurrent;
      cluster.on('reset', observer.#handleReset);
      if (!observer.isCurrent) await observer.reached(0);
      return observer;
    } catch (thrown) {
      await observer.close();
      return rethrowWithAdvice(thrown);
    }
  }

  /**
   * Whether the copy is loaded, and a node delivers its changes. False while the connection is lost, while the
   * nodes elect a leader, while the copy is loaded again, and after the end.
   */
  get isCurrent(): boolean {
    return !this.#isClosed && this.#watcher?.isCurrent === true;
  }

  /**
   * Resolves when the observer has ended: to `undefined` if it or its connection was closed, and to the error if
   * another user has logged in or the cluster refuses it for good. If no code has read this property, the process
   * prints that error as a warning.
   */
  get ended(): Promise<DecoraftError | undefined> {
    return this.#ending.handOver();
  }

  /** Version of the last change received. Can go back after a restore. */
  get version(): number {
    return this.#state.version;
  }

  /** Returns the whole membership at {@link version}. */
  view(): MembershipView {
    const view = getMembershipView(this.#state);
    return copyData({ ...view, groups: view.groups.map((group) => this.#hideOutdatedLeader(group)) });
  }

  /** All members, online or not, sorted by ID. */
  get members(): readonly MemberRecord[] {
    return this.view().members;
  }

  member(id: string): MemberRecord | undefined {
    return copyData(this.#state.members.get(id));
  }

  /** All groups, sorted by name. */
  get groups(): readonly GroupRecord[] {
    return this.view().groups;
  }

  group(name: string): GroupRecord | undefined {
    const group = this.#state.groups.get(name);
    return group && copyData(this.#hideOutdatedLeader(group));
  }

  /** Returns the members of a group, online or not, in the order in which they joined it. */
  groupMembers(name: string): readonly MemberRecord[] {
    const { groups, members } = this.#state;
    return copyData((groups.get(name)?.members ?? []).flatMap((id) => members.get(id) ?? []));
  }

  /**
   * Returns the leader of a group; `undefined` if the group has none, or this observer is not current. At most one
   * process has a valid lease and an observer that names its member here.
   */
  groupLeader(name: string): MemberRecord | undefined {
    const { groups, members, version } = this.#state;
    const leader = members.get(groups.get(name)?.leader ?? '');
    if (!leader || !this.isCurrent) return undefined;
    const view = { clusterId: this.#clusterId ?? 0, version };
    return isOutdatedLeader(this.#cluster, leader, view) ? undefined : copyData(leader);
  }

  onAnyMemberJoined(listener: Listener<MemberChange>): StopListening {
    return this.#listen('member-joined', listener);
  }

  onAnyMemberLeft(listener: Listener<MemberChange>): StopListening {
    return this.#listen('member-left', listener);
  }

  onAnyMemberOnline(listener: Listener<MemberChange>): StopListening {
    return this.#listen('member-online', listener);
  }

  onAnyMemberOffline(listener: Listener<MemberChange>): StopListening {
    return this.#listen('member-offline', listener);
  }

  onGroupMemberJoined(group: string, listener: Listener<GroupMemberChange>): StopListening {
    return this.#listen('group-member-joined', listener, group);
  }

  onGroupMemberLeft(group: string, listener: Listener<GroupMemberChange>): StopListening {
    return this.#listen('group-member-left', listener, group);
  }

  onGroupMemberOnline(group: string, listener: Listener<GroupMemberChange>): StopListening {
    return this.#listen('group-member-online', listener, group);
  }

  onGroupMemberOffline(group: string, listener: Listener<GroupMemberChange>): StopListening {
    return this.#listen('group-member-offline', listener, group);
  }

  onGroupLeaderChanged(group: string, listener: Listener<GroupLeaderChange>): StopListening {
    return this.#listen('group-leader-changed', listener, group);
  }

  onAnyGroupCreated(listener: Listener<GroupChange>): StopListening {
    return this.#listen('group-created', listener);
  }

  onAnyGroupDeleted(listener: Listener<GroupChange>): StopListening {
    return this.#listen('group-deleted', listener);
  }

  /** Adds a listener for changes of all kinds. */
  onChange(listener: Listener<MembershipChange>): StopListening {
    return this.#listen('any', listener);
  }

  /**
   * Adds a listener that is called when changes were missed and the membership was loaded again. Listeners
   * did not receive the changes between version `from` and the new view. Happens if the observer falls too
   * far behind or is disconnected until its session ends, and after a restore. If the observer has listeners for
   * changes but none for this, the process prints a warning.
   */
  onReset(
    listener: (reset: { readonly from: number; readonly view: MembershipView }) => void,
  ): StopListening {
    return this.#resetListeners.add((reset) => listener(copyData(reset)));
  }

  /** Adds a listener that is called when {@link isCurrent} changes. */
  onCurrentChanged(listener: (isCurrent: boolean) => void): StopListening {
    return this.#currentListeners.add(listener);
  }

  /**
   * Resolves once the observer is current and has reached a version, such as that of a command's response.
   *
   * @throws DecoraftError `Cancelled` if the observer is closed, or the error of {@link ended}; `SessionExpired` if
   *   the cluster is restored meanwhile; the signal's reason if the signal aborts.
   */
  reached(version: number, { signal }: { readonly signal?: AbortSignal } = {}): Promise<void> {
    if (this.isCurrent && this.version >= version) return Promise.resolve();
    if (this.#isClosed)
      return this.#ending.reason.then((reason) => Promise.reject(reason ?? createClosedError()));
    const deferred = Promise.withResolvers<void>();
    const waiter = { version, deferred };
    this.#versionWaiters.push(waiter);
    const release = onAbort(signal, () => {
      this.#versionWaiters = this.#versionWaiters.filter((other) => other !== waiter);
      deferred.reject(signal?.reason);
    });
    return deferred.promise.finally(release);
  }

  /**
   * Iterates over all changes from now on, each once and in order. Ends when the observer is closed.
   *
   * @throws DecoraftError `SubscriptionOverflow` if the loop lags by more than 10,000 changes, or if the
   *   observer missed changes, see {@link onReset}; the error of {@link ended}.
   */
  [Symbol.asyncIterator](): AsyncIterableIterator<MembershipChange> {
    const stream: AsyncQueue<MembershipChange> = new AsyncQueue({
      limit: MAX_BUFFERED_CHANGES,
      createOverflowError: () => createOverflowError(`the loop lags by ${MAX_BUFFERED_CHANGES} changes`),
      onEnd: () => this.#streams.delete(stream),
      checkEnd: () => {
        if (!this.#isClosedByOwner) failRunningStream();
      },
    });
    if (this.#isClosed) void this.#ending.reason.then((reason) => stream.end(reason));
    else this.#streams.add(stream);
    return stream;
  }

  /** Ends the subscription and all loops. The last received view stays readable, without its leaders. */
  async close(): Promise<void> {
    this.#isClosedByOwner ||= !this.#isClosed;
    this.#end(undefined);
    await this.#watcher?.close().catch(() => undefined);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return runDisposer(() => this.close());
  }

  /** @param group Required for the `group-member-…` and `group-leader-changed` kinds. */
  #listen(kind: MembershipChange['kind'] | 'any', listener: Listener<never>, group?: string): StopListening {
    const name = getEventName(kind, group);
    const listeners = this.#listeners.get(name) ?? new Listeners();
    this.#listeners.set(name, listeners);
    const stop = listeners.add((change) => listener(copyData(change) as never));
    return () => {
      stop();
      if (this.#listeners.get(name)?.size === 0) this.#listeners.delete(name);
    };
  }

  #hideOutdatedLeader(group: GroupRecord): GroupRecord {
    if (group.leader === undefined || this.groupLeader(group.name)) return group;
    const { leader: _outdated, ...others } = group;
    return others;
  }

  async #load(): Promise<void> {
    const view = await this.#registry.view();
    if (this.#isClosed) return;
    if (this.#clusterId !== undefined) this.#missedFrom ??= this.version;
    this.#clusterId = this.#cluster.clusterId;
    loadMembershipView(this.#state, view);
  }

  #reportMissedChanges(): void {
    const from = this.#missedFrom;
    if (from === undefined) return;
    this.#missedFrom = undefined;
    const view = this.view();
    const error = createOverflowError(`missed changes between versions ${from} and ${view.version}`);
    for (const stream of this.#streams) stream.end(error);
    if (this.#listeners.size > 0 && this.#resetListeners.size === 0)
      this.#cluster.warn('an observer has missed changes; handle that with observer.onReset(…)', error);
    this.#resetListeners.emit({ from, view });
  }

  #handleCurrentChanged(): void {
    if (this.#isClosed) return;
    if (this.isCurrent) this.#reportMissedChanges();
    this.#reportCurrent();
    this.#resolveWaiters();
  }

  #reportCurrent(): void {
    if (this.#wasCurrent === this.isCurrent) return;
    this.#wasCurrent = this.isCurrent;
    this.#currentListeners.emit(this.#wasCurrent);
  }

  /** A version of the former cluster may never be reached, and means something else in the next one. */
  readonly #handleReset = ({ error, reason }: Reset): void => {
    if (reason === 'clusterChanged') this.#rejectWaiters(error);
  };

  #end(reason: DecoraftError | undefined): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#cluster.off('reset', this.#handleReset);
    for (const stream of this.#streams) stream.end(reason);
    this.#rejectWaiters(reason ?? createClosedError());
    this.#ending.report(reason);
    this.#reportCurrent();
  }

  #rejectWaiters(error: DecoraftError): void {
    for (const { deferred } of this.#versionWaiters.splice(0)) deferred.reject(error);
  }

  #apply({ changes }: MembershipChanges): void {
    this.#reportMissedChanges();
    const newChanges = changes.filter(({ version }) => version > this.version);
    const [first] = newChanges;
    if (!first) return;
    if (first.version !== this.version + 1) {
      throw new DecoraftError('Internal', `expected change ${this.version + 1}, got ${first.version}`);
    }
    for (const change of newChanges) applyChange(this.#state, change);
    for (const change of newChanges) this.#notify(change);
    this.#resolveWaiters();
  }

  #notify(change: MembershipChange): void {
    for (const stream of this.#streams) stream.push(copyData(change));
    this.#listeners.get(getEventName(change.kind, getSelectedGroup(change)))?.emit(change);
    this.#listeners.get('any')?.emit(change);
  }

  #resolveWaiters(): void {
    if (!this.isCurrent) return;
    const { version } = this;
    const reached = this.#versionWaiters.filter((waiter) => waiter.version <= version);
    this.#versionWaiters = this.#versionWaiters.filter((waiter) => waiter.version > version);
    for (const { deferred } of reached) deferred.resolve();
  }
}

function createOverflowError(reason: string): DecoraftError {
  return new DecoraftError('SubscriptionOverflow', `${reason}; start a new loop and read observer.view()`);
}

function createClosedError(): DecoraftError {
  return new DecoraftError('Cancelled', 'the observer was closed; open a new one');
}

/**
 * Returns the group by which listeners select a change. Created and deleted groups are reported to all
 * listeners.
 */
function getSelectedGroup(change: MembershipChange): string | undefined {
  if (change.kind === 'group-created' || change.kind === 'group-deleted') return undefined;
  return 'group' in change ? change.group : undefined;
}

function getEventName(kind: string, group: string | undefined): string {
  return group === undefined ? kind : `${kind} ${group}`;
}
