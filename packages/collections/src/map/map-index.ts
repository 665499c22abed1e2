import { DecoraftError, type SessionId } from 'decoraft';
import type { Data } from '../support/data.js';

/** Limits the lifetime of an entry. By default it lives until it is deleted. */
export interface SetOptions {
  /**
   * Time to live in milliseconds of log time (see `CommandContext.time`), above 0. Every `set` restarts it,
   * and a `set` without `ttlMs` removes it.
   */
  readonly ttlMs?: number;
  /**
   * Whether to remove the entry when the session of the client that sets it ends. A `set` without it makes
   * the entry permanent again.
   *
   * `ReplicatedMapClient` sets the entry again in its next session, if it was set without a condition, had not been
   * deleted or replaced, and its key is free. Otherwise it reports the end: see `onEphemeralEnded`. It refuses this
   * option together with `actAs`.
   */
  readonly ephemeral?: boolean;
}

/** When `setEphemeral` sets its entry. */
export type SetCondition =
  /** Like `compareAndSet`. */
  | { readonly kind: 'value'; readonly expected?: Data | undefined }
  /** Like `setIfVersion`. */
  | { readonly kind: 'version'; readonly version: number };

/** An ephemeral entry that was set. */
export interface EphemeralEntry {
  /** The version with which it was first set. It stays the same when the entry is restored. */
  readonly id: number;
  /** The session that owns it. */
  readonly session: number;
}

/** Tells an ephemeral entry from earlier and later ones with its key. */
export interface EphemeralName {
  readonly key: string;
  /** See {@link EphemeralEntry.id}. */
  readonly id: number;
}

/** An ephemeral entry has ended while its session lives. */
export interface EphemeralEnd extends EphemeralName {
  readonly reason: 'deleted' | 'expired' | 'replaced';
}

/** An entry with its metadata. */
export interface MapEntry {
  readonly key: string;
  readonly value: Data;
  /** Version of the map when this entry was last set. Grows with every change of any entry, also across restores. */
  readonly version: number;
  /**
   * When the entry expires unless it is touched: log time, in milliseconds since 1970. Absent if it never
   * expires.
   */
  readonly expiresAtMs?: number;
  /** Whether the entry is removed with the session that set it. */
  readonly isEphemeral: boolean;
}

/** Entries, sorted by key. */
export interface MapPage {
  readonly entries: readonly MapEntry[];
  /** The `after` of the next page; absent on the last page. */
  readonly next?: string;
}

/** Sorted keys. */
export interface KeyPage {
  readonly keys: readonly string[];
  /** The `after` of the next page; absent on the last page. */
  readonly next?: string;
}

/** A change of one entry. */
export type MapChange =
  | { readonly kind: 'set'; readonly key: string; readonly value: Data; readonly version: number }
  | {
      readonly kind: 'removed';
      readonly key: string;
      /** Version of the removal. */
      readonly version: number;
      readonly reason: RemovalReason;
    };

/**
 * `deleted`: by a command. `expired`: its time to live ended. `session-ended`: the session that owned it
 * ended.
 */
export type RemovalReason = 'deleted' | 'expired' | 'session-ended';

/** An entry in the machine's state. */
export interface StoredEntry {
  readonly value: Data;
  readonly version: number;
  readonly expiry: StoredExpiry | undefined;
  readonly owner: SessionId | undefined;
  /** Set by `setEphemeral`: see {@link EphemeralEntry.id}. */
  readonly id?: number;
}

export interface StoredExpiry {
  readonly ttlMs: number;
  /** Log time in milliseconds, an integer. */
  readonly expiresAtMs: number;
}

export function describeEntry(key: string, { expiry, owner, value, version }: StoredEntry): MapEntry {
  const isEphemeral = owner !== undefined;
  return { key, value, version, ...(expiry && { expiresAtMs: expiry.expiresAtMs }), isEphemeral };
}

/** Maximum number of entries in a map. */
export const MAX_ENTRIES = 1_000_000;

/** A map can restore so many of the ephemeral entries that have ended with their sessions, the latest ones. */
export const MAX_LAPSED_ENTRIES = 100_000;

/** @throws DecoraftError `InvalidArgument` */
export function checkTtl(ttlMs: number | undefined): void {
  if (ttlMs === undefined || (Number.isFinite(ttlMs) && ttlMs > 0)) return;
  throw new DecoraftError('InvalidArgument', `ttlMs must be a number above 0, got ${ttlMs}`);
}

/** @throws DecoraftError `Overloaded` */
export function assertEntryLimit(count: number): void {
  if (count < MAX_ENTRIES) return;
  throw new DecoraftError('Overloaded', `the map is full (${MAX_ENTRIES} entries)`);
}

/** A client's watch of all keys with a prefix. Plain data, part of the machine's state. */
export interface PrefixWatch {
  readonly prefix: string;
  /** Owner of the watch. The watch ends with this session. */
  readonly session: SessionId;
}

/** Maximum number of watches per machine. */
const MAX_WATCHES = 10_000;

/**
 * Index of the watched prefixes, derived from the machine's watches. Event parameters are matched by
 * equality, so the machine must notify each watched prefix separately.
 */
export class WatchedPrefixes {
  /** Number of watches by prefix. */
  readonly #counts = new Map<string, number>();

  reset(watches: Iterable<PrefixWatch>): void {
    this.#counts.clear();
    for (const { prefix } of watches) this.added(prefix);
  }

  added(prefix: string): void {
    this.#counts.set(prefix, (this.#counts.get(prefix) ?? 0) + 1);
  }

  removed(prefix: string): void {
    const left = (this.#counts.get(prefix) ?? 0) - 1;
    if (left > 0) this.#counts.set(prefix, left);
    else this.#counts.delete(prefix);
  }

  /**
   * Returns the watched prefixes of `key`, shortest first. Checks all watched prefixes or all prefixes of the
   * key, whichever are fewer.
   */
  of(key: string): readonly string[] {
    if (this.#counts.size === 0) return [];
    if (this.#counts.size > key.length) {
      const all = Array.from({ length: key.length + 1 }, (_, length) => key.slice(0, length));
      return all.filter((prefix) => this.#counts.has(prefix));
    }
    const found = [...this.#counts.keys()].filter((prefix) => key.startsWith(prefix));
    // Prefixes of the same key differ in length, so this order is the same on all replicas. Insertion order
    // is not.
    return found.toSorted((left, right) => left.length - right.length);
  }
}

/** A session with fewer watches may add one to a full map, so that other sessions cannot lock it out. */
const RESERVED_WATCHES = 100;

/** @throws DecoraftError `Overloaded` */
export function assertWatchLimit(watches: ReadonlyMap<number, PrefixWatch>, session: number): void {
  if (watches.size < MAX_WATCHES) return;
  let count = 0;
  for (const watch of watches.values()) if (watch.session === session) count++;
  if (count < RESERVED_WATCHES) return;
  throw new DecoraftError('Overloaded', `too many prefix subscriptions: the map allows ${MAX_WATCHES}`);
}
