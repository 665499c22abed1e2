import {
  AsyncQueue,
  createDeferred,
  DecoraftError,
  type Deferred,
  Listeners,
  onAbort,
  type StopListening,
} from '../base/index.js';
import { type Cluster, ResumingWatcher } from '../client/index.js';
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
 * later changes of the same command. Errors thrown by listeners surface as uncaught exceptions.
 */
export class Observer {
  readonly #registry: MemberRegistryClient;
  readonly #state = createState();
  /** By {@link getEventName}. Never empty. */
  readonly #listeners = new Map<string, Listeners<[MembershipChange]>>();
  readonly #resetListeners = new Listeners<[MembershipReset]>();
  readonly #streams = new Set<AsyncQueue<MembershipChange>>();
  #versionWaiters: { readonly version: number; readonly deferred: Deferred<void> }[] = [];
  #watcher: ResumingWatcher<MembershipChanges> | undefined;
  #isClosed = false;

  private constructor(cluster: Cluster) {
    this.#registry = new MemberRegistryClient(cluster, MEMBER_REGISTRY_NAME);
  }

  /**
   * Subscribes to the membership, and resolves once it is loaded.
   *
   * @param cluster Client of the Raft group that keeps the membership; must stay open. The subscription
   *   counts towards the limit of its session.
   * @throws DecoraftError `NotFound` if the nodes keep no membership; and the errors of every query and
   *   subscription.
   */
  static async open(cluster: Cluster): Promise<Observer> {
    const observer = new Observer(cluster);
    observer.#watcher = await ResumingWatcher.open(cluster, {
      what: 'the observer of the membership',
      subscribe: (options) => observer.#registry.with(options).onChanges(),
      load: () => observer.#load(),
      apply: (changes) => observer.#apply(changes),
      onEnd: () => void observer.close(),
    });
    return observer;
  }

  /** Version of the last change received. */
  get version(): number {
    return this.#state.version;
  }

  /** Returns the whole membership at {@link version}. */
  view(): MembershipView {
    return getMembershipView(this.#state);
  }

  /** All members, online or not, sorted by ID. */
  get members(): readonly MemberRecord[] {
    return this.view().members;
  }

  member(id: string): MemberRecord | undefined {
    return this.#state.members.get(id);
  }

  /** All groups, sorted by name. */
  get groups(): readonly GroupRecord[] {
    return this.view().groups;
  }

  group(name: string): GroupRecord | undefined {
    return this.#state.groups.get(name);
  }

  /** Returns the members of a group, online or not, in the order in which they joined it. */
  groupMembers(name: string): readonly MemberRecord[] {
    const { groups, members } = this.#state;
    return (groups.get(name)?.members ?? []).flatMap((id) => members.get(id) ?? []);
  }

  /**
   * Returns the leader of a group; `undefined` if none of its members is online or the group does not exist.
   */
  groupLeader(name: string): MemberRecord | undefined {
    const { groups, members } = this.#state;
    return members.get(groups.get(name)?.leader ?? '');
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
   * far behind, or is disconnected until its session ends.
   */
  onReset(
    listener: (reset: { readonly from: number; readonly view: MembershipView }) => void,
  ): StopListening {
    return this.#resetListeners.add(listener);
  }

  /**
   * Resolves once the observer has reached a version, such as that of a command's response.
   *
   * @throws DecoraftError `Cancelled` if the observer is closed; the signal's reason if the signal aborts.
   */
  reached(version: number, { signal }: { readonly signal?: AbortSignal } = {}): Promise<void> {
    if (this.version >= version) return Promise.resolve();
    if (this.#isClosed) return Promise.reject(createClosedError());
    const deferred = createDeferred<void>();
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
   *   observer missed changes; see {@link onReset}.
   */
  [Symbol.asyncIterator](): AsyncIterableIterator<MembershipChange> {
    const stream: AsyncQueue<MembershipChange> = new AsyncQueue({
      limit: MAX_BUFFERED_CHANGES,
      createOverflowError: () => createOverflowError(`the loop lags by ${MAX_BUFFERED_CHANGES} changes`),
      onEnd: () => this.#streams.delete(stream),
    });
    if (this.#isClosed) stream.end();
    else this.#streams.add(stream);
    return stream;
  }

  /** Ends the subscription and all loops. The last received view stays readable. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const stream of this.#streams) stream.end();
    for (const { deferred } of this.#versionWaiters.splice(0)) deferred.reject(createClosedError());
    await this.#watcher?.close().catch(() => undefined);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  /** @param group Required for the `group-member-…` and `group-leader-changed` kinds. */
  #listen(kind: MembershipChange['kind'] | 'any', listener: Listener<never>, group?: string): StopListening {
    const name = getEventName(kind, group);
    const listeners = this.#listeners.get(name) ?? new Listeners();
    this.#listeners.set(name, listeners);
    const stop = listeners.add(listener as Listener<MembershipChange>);
    return () => {
      stop();
      if (this.#listeners.get(name)?.size === 0) this.#listeners.delete(name);
    };
  }

  async #load(): Promise<void> {
    const view = await this.#registry.view();
    const from = this.version;
    loadMembershipView(this.#state, view);
    if (from > 0) this.#reportReset(from, view);
    this.#resolveWaiters();
  }

  #reportReset(from: number, view: MembershipView): void {
    const reason = `missed changes between versions ${from} and ${view.version}`;
    for (const stream of this.#streams) stream.end(createOverflowError(reason));
    this.#resetListeners.emit({ from, view });
  }

  #apply({ changes }: MembershipChanges): void {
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
    for (const stream of this.#streams) stream.push(change);
    this.#listeners.get(getEventName(change.kind, getSelectedGroup(change)))?.emit(change);
    this.#listeners.get('any')?.emit(change);
  }

  #resolveWaiters(): void {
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
