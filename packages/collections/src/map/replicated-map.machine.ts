import {
  cmd,
  createDashboard,
  DecoraftError,
  event,
  qry,
  type SessionId,
  StateMachine,
  sub,
  type TimerId,
} from 'decoraft';
import { dependOnKey, invalidateKey } from 'decoraft/generated/server';
import {
  checkKey,
  getPageKeys,
  getPageLimit,
  isSameData,
  type PageOptions,
  takePage,
} from '../support/checks.js';
import type { Data } from '../support/data.js';
import { ExpiryIndex } from '../support/entry-ends.js';
import { getFirst, REMOVAL_INTERVAL_MS, MAX_REMOVED_PER_COMMAND } from '../support/removal.js';
import { SortedKeys } from '../support/sorted-keys.js';
import {
  assertEntryLimit,
  assertWatchLimit,
  checkTtl,
  describeEntry,
  type EphemeralEnd,
  type EphemeralEntry,
  type EphemeralName,
  type KeyPage,
  type MapChange,
  type MapEntry,
  type MapPage,
  MAX_ENTRIES,
  MAX_LAPSED_ENTRIES,
  type PrefixWatch,
  type RemovalReason,
  type SetCondition,
  type SetOptions,
  type StoredEntry,
  type StoredExpiry,
  WatchedPrefixes,
} from './map-index.js';

/**
 * A map from strings to data, sorted by key. Entries can expire after a time to live, or with the session of
 * the client that set them.
 *
 * Use it through `ReplicatedMapClient`. Keys have at most 1,024 characters (UTF-16 code units), and a map has
 * at most 1,000,000 entries. A value may be as large as the arguments of a command (16 MiB less 64 KiB, see
 * `limits.maxMessageBytes` of the node). Commands and queries no longer see an entry once it has expired or
 * was cleared. If there are thousands of them, their removal and its notifications take some seconds.
 *
 * Commands fail with `CommandRejected` and leave the map unchanged. `data.code` is `InvalidArgument` for an
 * invalid key, time to live or page limit, and `Overloaded` if a limit of the map is reached.
 */
export class ReplicatedMap extends StateMachine {
  /** Every command checks its conditions before its first change. */
  protected static readonly $withoutRollback = true;
  protected static readonly $commandsThatClaim = ['watch'];
  /** These commands read the session, but only an ephemeral entry belongs to it. HTTP serves all other calls. */
  protected static readonly $optionalSessions: Readonly<
    Record<string, (args: readonly unknown[]) => boolean>
  > = {
    set: ([_key, _value, options]) => isEphemeral(options),
    compareAndSet: ([_key, _expected, _value, options]) => isEphemeral(options),
    setIfVersion: ([_key, _version, _value, options]) => isEphemeral(options),
    delete: () => false,
    deleteIfVersion: () => false,
    clear: () => false,
  };
  static override readonly commandsThatAddData: readonly string[] = [
    'set',
    'compareAndSet',
    'setIfVersion',
    'setEphemeral',
    'restoreEphemeral',
  ];

  static readonly dashboard = createDashboard<ReplicatedMap>({
    title: 'Maps',
    housekeeping: { expire: true },
  });

  private stored = new Map<string, StoredEntry>();
  /** Entries removed by `clear` whose notifications are still pending. */
  private cleared = new Map<string, StoredEntry>();
  /**
   * The ephemeral entries that still existed when their sessions ended, so that they may be restored: their
   * expiries by ID, the oldest first.
   */
  private readonly lapsed = new Map<number, StoredExpiry | undefined>();
  /** Log time up to which expired entries are invisible. */
  private nowMs = 0;
  /** Log time before which no more entries are removed. */
  private pausedUntilMs = 0;
  /** The timer that calls `expire`; `undefined` while no entry has an expiry. */
  private expiryTimer: { readonly dueMs: number; readonly timer: TimerId } | undefined;
  /** Version of the latest change. */
  private version = 0;
  /** By watch ID. */
  private readonly watches = new Map<number, PrefixWatch>();
  private lastWatch = 0;

  readonly #sorted = new SortedKeys();
  readonly #prefixes = new WatchedPrefixes();
  readonly #expiries = new ExpiryIndex();
  /** Keys of the ephemeral entries of each session. */
  readonly #owned = new Map<SessionId, SortedKeys>();

  /** Notifies when the entry of this key is set or removed. */
  @sub onChanged = event<(key: string) => MapChange>();

  /**
   * Notifies when an entry with this key prefix is set or removed. Only sent for prefixes with a `watch`.
   * `ReplicatedMapClient.onPrefixChanged` subscribes and starts the watch.
   */
  @sub onPrefixChanged = event<(prefix: string) => MapChange>();

  /** Notifies when an entry from `setEphemeral` expires, or when another session deletes or replaces it. */
  @sub onEphemeralEnded = event<(session: number) => EphemeralEnd>();

  protected $rebuildIndexes(): void {
    this.#sorted.reset(this.stored.keys());
    this.#expiries.reset(
      Array.from(this.stored).flatMap(([key, { expiry }]) => (expiry ? [[key, expiry.expiresAtMs]] : [])),
    );
    this.#prefixes.reset(this.watches.values());
    this.#owned.clear();
    for (const [key, { owner }] of this.stored) this.addToOwner(owner, key);
  }

  protected $shallowCollections(): Iterable<object> {
    return [this.stored, this.cleared, this.lapsed, this.watches];
  }

  override sessionEnded(session: SessionId, limit: number): 'more' | undefined {
    for (const [id, watch] of this.watches) if (watch.session === session) this.endWatch(id, watch);
    for (const key of getFirst(this.#owned.get(session)?.from('') ?? [], limit)) {
      this.finishRemoval(key);
      this.noteLapsed(key);
      this.remove(key, 'session-ended');
    }
    for (const id of this.lapsed.keys()) {
      if (this.lapsed.size <= MAX_LAPSED_ENTRIES) break;
      this.lapsed.delete(id);
    }
    return this.#owned.has(session) ? 'more' : undefined;
  }

  /** @returns The value; `undefined` if there is no entry. */
  @qry get(key: string): Data | undefined {
    dependOnKey(key);
    return this.find(key)?.value;
  }

  /** @returns The value with its version and expiry; `undefined` if there is no entry. */
  @qry getEntry(key: string): MapEntry | undefined {
    dependOnKey(key);
    const entry = this.find(key);
    return entry && describeEntry(key, entry);
  }

  /** @returns Whether there is an entry. */
  @qry has(key: string): boolean {
    dependOnKey(key);
    return this.find(key) !== undefined;
  }

  /** @returns The number of entries. */
  @qry size(): number {
    let count = this.stored.size;
    for (const _ of this.#expiries.through(this.nowMs)) count -= 1;
    return count;
  }

  /**
   * Returns a page of entries, sorted by key (UTF-16 code units). Across several pages, an entry that exists
   * throughout is seen exactly once. An entry that is added or removed meanwhile may be missed.
   */
  @qry entriesPage(options: PageOptions = {}): MapPage {
    const keys = getPageKeys({ from: (key) => this.keysFrom(key) }, options);
    const shown = takePage(keys.slice(0, getPageLimit(options)), (key) => [
      key,
      this.stored.get(key)?.value ?? null,
    ]);
    const entries = shown.flatMap((key) => {
      const entry = this.stored.get(key);
      return entry ? [describeEntry(key, entry)] : [];
    });
    const next = shown.at(-1);
    return keys.length > shown.length && next !== undefined ? { entries, next } : { entries };
  }

  /** Like `entriesPage`, but only the keys. */
  @qry keysPage(options: PageOptions = {}): KeyPage {
    const found = getPageKeys({ from: (key) => this.keysFrom(key) }, options);
    const keys = takePage(found.slice(0, getPageLimit(options)), (key) => key);
    const next = keys.at(-1);
    return found.length > keys.length && next !== undefined ? { keys, next } : { keys };
  }

  /** @returns The previous value; `undefined` if there was no entry. */
  @cmd set(key: string, value: Data, options: SetOptions = {}): Data | undefined {
    const previous = this.find(key)?.value;
    this.put(key, value, options);
    return previous;
  }

  /**
   * Sets an entry if its current value equals `expected`, compared by structure.
   *
   * @param expected `undefined` to require that there is no entry.
   * @returns Whether it was set.
   */
  @cmd compareAndSet(
    key: string,
    expected: Data | undefined,
    value: Data,
    options: SetOptions = {},
  ): boolean {
    if (!isSameData(this.find(key)?.value, expected)) return false;
    this.put(key, value, options);
    return true;
  }

  /**
   * Sets an entry if its version is still `version`.
   *
   * @param version From `getEntry` or an event; 0 to require that there is no entry.
   * @returns The new version; `undefined` if the entry was not set.
   */
  @cmd setIfVersion(key: string, version: number, value: Data, options: SetOptions = {}): number | undefined {
    if ((this.find(key)?.version ?? 0) !== version) return undefined;
    return this.put(key, value, options);
  }

  /**
   * Sets an ephemeral entry that its client keeps track of. `ReplicatedMapClient` calls this for `ephemeral: true`.
   *
   * @returns `undefined` if the condition does not hold.
   */
  @cmd setEphemeral(
    key: string,
    value: Data,
    options: Pick<SetOptions, 'ttlMs'>,
    condition?: SetCondition,
  ): { readonly entry: EphemeralEntry; readonly previous: Data | undefined } | undefined {
    const current = this.find(key);
    if (condition?.kind === 'value' && !isSameData(current?.value, condition.expected)) return undefined;
    if (condition?.kind === 'version' && (current?.version ?? 0) !== condition.version) return undefined;
    const id = this.getNextVersion();
    this.put(key, value, { ...options, ephemeral: true }, id);
    return { entry: { id, session: this.context.session! }, previous: current?.value };
  }

  /**
   * Sets an entry of `setEphemeral` again, in the caller's new session. Can be repeated.
   *
   * @returns `undefined` if the entry was deleted or replaced, its time to live has ended, or its key is taken.
   */
  @cmd restoreEphemeral(key: string, value: Data, id: number): EphemeralEntry | undefined {
    const current = this.find(key);
    // The entry is still there if its session is being cleaned up, or after an earlier attempt.
    const isRestorable = current ? current.id === id : this.lapsed.has(id);
    const expiry = current ? current.expiry : this.lapsed.get(id);
    if (!isRestorable || (expiry && expiry.expiresAtMs <= this.context.time)) return undefined;
    if (expiry) this.ensureTimer(expiry.expiresAtMs);
    this.put(key, value, { ephemeral: true }, id);
    this.store(key, { ...this.stored.get(key)!, expiry });
    this.lapsed.delete(id);
    return { id, session: this.context.session! };
  }

  /**
   * For a client that may have missed events of `onEphemeralEnded`.
   *
   * @returns The given entries that no longer exist, and cannot be restored.
   */
  @qry filterEndedEphemerals(entries: readonly EphemeralName[]): EphemeralName[] {
    return entries.filter(({ id, key }) => this.find(key)?.id !== id && !this.lapsed.has(id));
  }

  /** @returns The deleted value; `undefined` if there was no entry. */
  @cmd delete(key: string): Data | undefined {
    this.finishRemoval(key);
    const value = this.stored.get(key)?.value;
    this.remove(key, 'deleted');
    return value;
  }

  /** Removes an entry if its version is still `version`. @returns Whether it was removed. */
  @cmd deleteIfVersion(key: string, version: number): boolean {
    if (this.find(key)?.version !== version) return false;
    return this.remove(key, 'deleted');
  }

  /**
   * Restarts the time to live of an entry. This does not count as a change, and sends no notification.
   *
   * @param ttlMs New time to live in milliseconds, above 0. Also gives an expiry to an entry without one. By
   *   default, the time to live of the last `set`.
   * @returns Whether the entry exists and has an expiry.
   */
  @cmd touch(key: string, ttlMs?: number): boolean {
    checkTtl(ttlMs);
    const entry = this.find(key);
    const duration = ttlMs ?? entry?.expiry?.ttlMs;
    if (!entry || duration === undefined) return false;
    const expiry = this.createExpiry(duration);
    this.store(key, { ...entry, expiry });
    return true;
  }

  /** Removes all entries, with a notification for each. @returns The number of removed entries. */
  @cmd clear(): number {
    const count = this.size();
    // Throws if the group has too many timers, so it must run before any change. The timer removes what
    // exceeds one batch.
    if (this.stored.size >= MAX_REMOVED_PER_COMMAND)
      this.ensureTimer(this.context.time + REMOVAL_INTERVAL_MS);
    if (this.cleared.size === 0) this.cleared = this.stored;
    else for (const [key, entry] of this.stored) this.cleared.set(key, entry);
    this.stored = new Map();
    invalidateKey();
    this.#sorted.reset([]);
    this.#expiries.reset([]);
    this.#owned.clear();
    this.removeBatch();
    return count;
  }

  /**
   * Enables `onPrefixChanged` for a prefix, until `unwatch` or the end of the session. Every change then
   * checks all watched prefixes or all prefixes of its key, whichever are fewer, and sends an event for each
   * match.
   *
   * @param prefix At most 1,024 characters; empty for all entries.
   * @returns The ID of the watch. Once 10,000 watches exist, only sessions with fewer than 100 get more.
   */
  @cmd watch(prefix: string): number {
    const { session } = this.context;
    if (session === undefined) throw new DecoraftError('InvalidArgument', 'watch requires a client session');
    checkKey(prefix);
    assertWatchLimit(this.watches, session);
    this.lastWatch += 1;
    this.watches.set(this.lastWatch, { prefix, session });
    this.#prefixes.added(prefix);
    return this.lastWatch;
  }

  /** @param watch ID of a watch of the same session. @returns Whether the watch was active. */
  @cmd unwatch(watch: number): boolean {
    const held = this.watches.get(watch);
    if (!held || held.session !== this.context.session) return false;
    this.endWatch(watch, held);
    return true;
  }

  /** Called by the map's own timer when an entry expires. */
  @cmd({ internal: true }) expire(): void {
    const { time } = this.context;
    this.expiryTimer = undefined;
    this.nowMs = time;
    this.removeBatch();
    // Entries that the batch has left are invisible too.
    if (getFirst(this.#expiries.through(time), 1).length > 0) invalidateKey();
    this.ensureTimer(this.#expiries.after(time));
  }

  /** @param id See `StoredEntry.id`. */
  private put(key: string, value: Data, { ephemeral = false, ttlMs }: SetOptions, id?: number): number {
    checkKey(key);
    checkTtl(ttlMs);
    const { session } = this.context;
    if (this.stored.size >= MAX_ENTRIES && !this.find(key)) assertEntryLimit(this.size());
    if (ephemeral && session === undefined) {
      throw new DecoraftError('InvalidArgument', 'an ephemeral entry requires a client session');
    }
    // Throws if the group has too many timers, so it must run before any change.
    const expiry = ttlMs === undefined ? undefined : this.createExpiry(ttlMs);
    const owner = ephemeral ? session : undefined;
    this.finishRemoval(key);
    const version = this.getNextVersion();
    this.version = version;
    const before = this.stored.get(key);
    if (before?.id !== id) this.notifyOwner(key, before, 'replaced');
    const entry = { value, version, expiry, owner };
    this.store(key, id === undefined ? entry : { ...entry, id });
    this.notify({ kind: 'set', key, value, version });
    return version;
  }

  /** A restore takes `version` back, but raises the index. So a version from before it matches no later entry. */
  private getNextVersion(): number {
    return Math.max(this.version + 1, this.context.index);
  }

  /** Returns the entry unless it has expired. */
  private find(key: string): StoredEntry | undefined {
    const entry = this.stored.get(key);
    return entry?.expiry && entry.expiry.expiresAtMs <= this.nowMs ? undefined : entry;
  }

  private *keysFrom(first: string): Iterable<string> {
    for (const key of this.#sorted.from(first)) if (this.find(key)) yield key;
  }

  private store(key: string, entry: StoredEntry): void {
    const before = this.stored.get(key);
    this.stored.set(key, entry);
    invalidateKey(key);
    if (!before) this.#sorted.add(key);
    if (before?.expiry) this.#expiries.delete(key, before.expiry.expiresAtMs);
    if (entry.expiry) this.#expiries.add(key, entry.expiry.expiresAtMs);
    if (before?.owner === entry.owner) return;
    this.removeFromOwner(before?.owner, key);
    this.addToOwner(entry.owner, key);
  }

  /** @throws DecoraftError `Overloaded` if the group has too many timers. */
  private createExpiry(ttlMs: number): StoredExpiry {
    const expiresAtMs = Math.min(Math.ceil(this.context.time + ttlMs), Number.MAX_SAFE_INTEGER);
    this.ensureTimer(expiresAtMs);
    // The dump of a cluster whose log time was ahead has a later time, which would hide the new entry.
    if (this.nowMs > this.context.time) {
      this.nowMs = this.context.time;
      invalidateKey();
    }
    return { ttlMs, expiresAtMs };
  }

  /** Makes sure that `expire` runs at `dueMs` or earlier. */
  private ensureTimer(dueMs: number): void {
    if (dueMs === Infinity || (this.expiryTimer && this.expiryTimer.dueMs <= dueMs)) return;
    // Cancels first: this frees a timer, so that `schedule` cannot fail for lack of one.
    if (this.expiryTimer) this.cancel(this.expiryTimer.timer);
    this.expiryTimer = undefined;
    const timer = this.scheduleReserved(Math.max(0, dueMs - this.context.time), 'expire');
    this.expiryTimer = { dueMs, timer };
  }

  /** Removes a batch of expired and cleared entries, with notifications. */
  private removeBatch(): void {
    const { time } = this.context;
    if (time >= this.pausedUntilMs) {
      let left = MAX_REMOVED_PER_COMMAND;
      for (const keys of [this.cleared.keys(), this.#expiries.through(this.nowMs)]) {
        for (const key of getFirst(keys, left)) {
          this.finishRemoval(key);
          left -= 1;
        }
      }
      if (left === 0) this.pausedUntilMs = time + REMOVAL_INTERVAL_MS;
    }
    const [expired] = this.#expiries.through(this.nowMs);
    if (this.cleared.size > 0 || expired !== undefined) this.ensureTimer(this.pausedUntilMs);
  }

  /** Notifies of a cleared or expired entry with this key. Must run before a new entry takes its place. */
  private finishRemoval(key: string): void {
    this.notifyOwner(key, this.cleared.get(key), 'deleted');
    if (this.cleared.delete(key)) this.notifyRemoved(key, 'deleted');
    if (!this.find(key)) this.remove(key, 'expired');
  }

  private remove(key: string, reason: RemovalReason): boolean {
    const entry = this.stored.get(key);
    if (!entry) return false;
    if (entry.expiry) this.#expiries.delete(key, entry.expiry.expiresAtMs);
    this.stored.delete(key);
    invalidateKey(key);
    this.#sorted.delete(key);
    this.removeFromOwner(entry.owner, key);
    this.notifyRemoved(key, reason);
    if (reason !== 'session-ended') this.notifyOwner(key, entry, reason);
    return true;
  }

  /** Must run before the entry of an ended session is removed. */
  private noteLapsed(key: string): void {
    const entry = this.stored.get(key);
    if (entry?.id !== undefined) this.lapsed.set(entry.id, entry.expiry);
  }

  /** Reports the end of an entry from `setEphemeral`, unless its own session has caused that. */
  private notifyOwner(key: string, entry: StoredEntry | undefined, reason: EphemeralEnd['reason']): void {
    if (entry?.id === undefined || entry.owner === undefined) return;
    if (reason !== 'expired' && entry.owner === this.context.session) return;
    this.onEphemeralEnded(entry.owner).notify({ key, id: entry.id, reason });
  }

  private notifyRemoved(key: string, reason: RemovalReason): void {
    this.version = this.getNextVersion();
    this.notify({ kind: 'removed', key, version: this.version, reason });
  }

  private notify(change: MapChange): void {
    this.onChanged(change.key).notify(change);
    for (const prefix of this.#prefixes.of(change.key)) this.onPrefixChanged(prefix).notify(change);
  }

  private endWatch(id: number, { prefix }: PrefixWatch): void {
    this.watches.delete(id);
    this.#prefixes.removed(prefix);
  }

  private addToOwner(owner: SessionId | undefined, key: string): void {
    if (owner === undefined) return;
    const keys = this.#owned.get(owner) ?? new SortedKeys();
    keys.add(key);
    this.#owned.set(owner, keys);
  }

  private removeFromOwner(owner: SessionId | undefined, key: string): void {
    if (owner === undefined) return;
    const keys = this.#owned.get(owner);
    keys?.delete(key);
    if (keys?.isEmpty) this.#owned.delete(owner);
  }
}

function isEphemeral(options: unknown): boolean {
  return (options as SetOptions | undefined)?.ephemeral === true;
}
