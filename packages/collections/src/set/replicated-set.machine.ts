import { canonicalKey, cmd, createDashboard, DecoraftError, event, qry, StateMachine, sub } from 'decoraft';
import { dependOnKey, invalidateKey } from 'decoraft/generated/server';
import { getPageKeys, getPageLimit, takePage } from '../support/checks.js';
import type { Data } from '../support/data.js';
import { getFirst, REMOVAL_INTERVAL_MS, MAX_REMOVED_PER_COMMAND } from '../support/removal.js';
import { SortedKeys } from '../support/sorted-keys.js';

/** Selects a page of values. */
export interface ValuePageOptions {
  /**
   * Only values after this one, in the order of the set: the last value of the previous page. All values by
   * default.
   */
  readonly after?: Data;
  /** Maximum number of values per page, 1 to 1,000; 100 by default. Pages of large values have fewer. */
  readonly limit?: number;
}

/** A page of a set's values. */
export interface ValuePage {
  readonly values: readonly Data[];
  /** Whether there is a next page. Its `after` is the last value of this one. */
  readonly hasMore: boolean;
}

/** Maximum number of values in a set. */
const MAX_VALUES = 1_000_000;

/**
 * A set of any data. Values are compared by structure, regardless of the order of their keys.
 *
 * Use it through `ReplicatedSetClient`. Holds at most 1,000,000 values; further ones fail with
 * `CommandRejected` and `data.code` `Overloaded`. Each value is stored twice, as data and as its comparison
 * key, so the set is best for small values.
 */
export class ReplicatedSet extends StateMachine {
  /** Every command checks its conditions before its first change. */
  protected static readonly $withoutRollback = true;
  static override readonly commandsThatAddData: readonly string[] = ['add'];

  static readonly dashboard = createDashboard<ReplicatedSet>({
    title: 'Sets',
    housekeeping: { finishClear: true },
  });

  /** Values by their canonical key. */
  private byKey = new Map<string, Data>();
  /** Values removed by `clear` whose notifications are still pending. */
  private cleared = new Map<string, Data>();

  readonly #sorted = new SortedKeys();

  /** Notifies of every added value. */
  @sub onAdded = event<() => Data>();
  /** Notifies of every removed value. */
  @sub onRemoved = event<() => Data>();

  protected $shallowCollections(): Iterable<object> {
    return [this.byKey, this.cleared];
  }

  protected $rebuildIndexes(): void {
    this.#sorted.reset(this.byKey.keys());
  }

  /** @returns Whether the set contains the value. */
  @qry has(value: Data): boolean {
    const key = canonicalKey(value);
    dependOnKey(key);
    return this.byKey.has(key);
  }

  /** @returns The number of values. */
  @qry size(): number {
    return this.byKey.size;
  }

  /**
   * Returns a page of values in a fixed order. Across several pages, a value that exists throughout is seen
   * exactly once. A value that is added or removed meanwhile may be missed.
   */
  @qry valuesPage(options: ValuePageOptions = {}): ValuePage {
    const { after, ...others } = options;
    const found = getPageKeys(
      this.#sorted,
      after === undefined ? others : { ...others, after: canonicalKey(after) },
    );
    const keys = takePage(found.slice(0, getPageLimit(options)), (key) => this.byKey.get(key) ?? null);
    const values = keys.flatMap((key) => {
      const value = this.byKey.get(key);
      return value === undefined ? [] : [value];
    });
    return { values, hasMore: found.length > keys.length };
  }

  /** @returns Whether the value was added; `false` if it was present. */
  @cmd add(value: Data): boolean {
    const key = canonicalKey(value);
    if (this.byKey.has(key)) return false;
    if (this.byKey.size >= MAX_VALUES) {
      throw new DecoraftError('Overloaded', `the set is full (${MAX_VALUES} values)`);
    }
    this.notifyCleared(key);
    this.byKey.set(key, value);
    invalidateKey(key);
    this.#sorted.add(key);
    this.onAdded().notify(value);
    return true;
  }

  /** @returns Whether the value was present. */
  @cmd delete(value: Data): boolean {
    return this.remove(canonicalKey(value));
  }

  /**
   * Removes all values, with a notification for each. The notifications of thousands of values take some
   * seconds.
   * @returns The number of removed values.
   */
  @cmd clear(): number {
    const { size } = this.byKey;
    // Schedules before any change, because that throws if the group has too many timers. If notifications are
    // pending, their timer is already set.
    const isPending = this.cleared.size > 0;
    if (!isPending && size > MAX_REMOVED_PER_COMMAND) this.scheduleBatch();
    if (isPending) for (const [key, value] of this.byKey) this.cleared.set(key, value);
    else this.cleared = this.byKey;
    this.byKey = new Map();
    invalidateKey();
    this.#sorted.reset([]);
    if (!isPending) this.notifyBatch();
    return size;
  }

  /** Called by a timer: sends more notifications of cleared values. */
  @cmd({ internal: true }) finishClear(): void {
    this.notifyBatch();
    if (this.cleared.size > 0) this.scheduleBatch();
  }

  private scheduleBatch(): void {
    this.scheduleReserved(REMOVAL_INTERVAL_MS, 'finishClear');
  }

  private notifyBatch(): void {
    for (const key of getFirst(this.cleared.keys(), MAX_REMOVED_PER_COMMAND)) this.notifyCleared(key);
  }

  /** Notifies of a cleared value. Must run before an equal value is added again. */
  private notifyCleared(key: string): void {
    const value = this.cleared.get(key);
    if (value === undefined) return;
    this.cleared.delete(key);
    this.onRemoved().notify(value);
  }

  private remove(key: string): boolean {
    const value = this.byKey.get(key);
    if (value === undefined) return false;
    this.byKey.delete(key);
    invalidateKey(key);
    this.#sorted.delete(key);
    this.onRemoved().notify(value);
    return true;
  }
}
