/**
 * An index over entities is a query whose only parameter is a range. Each part of a split group replies with a
 * {@link PartPage}, and the caller merges them into the declared result.
 */
import {
  checkSelection,
  compareText,
  copyKey,
  DecoraftError,
  getDetail,
  KEY_FILTERS,
  type KeyPrefix,
  type KeyRange,
  type OrderedKey,
  type PageRequest,
  type PageSearch,
  type SelectionOptions,
} from '../base/index.js';
import type { PageEnd } from './pages.js';
import type { Operation } from './schema.js';
import type { ChildGroup } from './splits.js';

/** The name of the parameter. */
export const INDEX_RANGE = '$range';
/** Precedes the name of an index in a fingerprint. */
export const INDEX_PART = 'index ';

/** The highest value of the option `countPrefix`. */
export const MAX_COUNT_PREFIX = 8;

/** The result of an `@index` method. The `value` takes at most 1,000 encoded bytes. */
export type IndexEntry<Key extends OrderedKey, Value> = { readonly key: Key; readonly value: Value };

/** The result of an `@index` method that lists an entity under up to 1,000 keys, such as its tags. */
export type IndexEntries<Key extends OrderedKey, Value> = {
  readonly keys: readonly Key[];
  readonly value: Value;
};

export type AnyIndexEntry = { readonly key: unknown } | { readonly keys: readonly unknown[] } | undefined;

/** An entry as a page has it: with one key. */
export type ListedEntry<Entry> = Entry extends { readonly keys: readonly (infer Key)[] }
  ? Omit<Entry, 'keys'> & { readonly key: Key }
  : Extract<Entry, { readonly key: unknown }>;

export type IndexPrefix<Entry extends AnyIndexEntry> = KeyPrefix<ListedEntry<Entry>['key']> | readonly [];

/** Selects a page of an index. `after` takes the `next` of the page before. */
export type IndexRange<Entry extends AnyIndexEntry = { key: OrderedKey }> = KeyRange<
  ListedEntry<Entry>['key'],
  string
> &
  PageSearch<ListedEntry<Entry>['key']> &
  PageRequest & {
    /** Adds {@link IndexPage.count}. The index must count the `prefix`, and the range may have no other filter. */
    readonly count?: boolean | undefined;
  };

/** Entries in the order of their keys, then of their entities. */
export interface IndexPage<Entry extends AnyIndexEntry = IndexEntry<OrderedKey, unknown>> {
  /**
   * May be fewer than the limit, or none, although more follow: with `where` or `intersect`, above 1 MB, and shortly
   * after a split. A `key` has only the first 400 bytes of a longer string.
   */
  readonly items: readonly (ListedEntry<Entry> & { readonly entity: string })[];
  /** The end of this page, if the range continues. Pass it as `after` for the next page. */
  readonly next?: string;
  /** The number of all entries with the prefix, if the range sets `count`. */
  readonly count?: number;
}

/**
 * Returns a page of an index.
 *
 * @throws DecoraftError `PermissionDenied`; `InvalidArgument` for an invalid range, or a cursor from before a release
 *   has changed the index.
 */
export interface IndexQuery<Entry extends AnyIndexEntry> {
  (range: IndexRange<Entry>): Promise<IndexPage<Entry>>;
  /** Returns the number of entries with a prefix, which may have up to `IndexOptions.countPrefix` parts. */
  count(prefix?: IndexPrefix<Entry>): Promise<number>;
}

/** Positions have one byte per character, and sort like the entries. */
export type PartItem = readonly [position: string, entity: string, key: OrderedKey, value: Uint8Array];

export interface PartPage {
  /** Changes with the code of the index. */
  readonly id: string;
  readonly items: readonly PartItem[];
  /** The cursor of each item, if the range may have items in several parts: the merged page can end at any of them. */
  readonly cursors?: readonly string[];
  /**
   * `null` if the part has read the whole range. Its position hides nothing from a client: that cannot pass `where`,
   * and the access rule has admitted it to all entries with the prefix.
   */
  readonly end: PageEnd | null;
  /** This part's share of {@link IndexPage.count}. */
  readonly count?: number;
  /** The groups that held the other entities at the same moment, so that each entity counts exactly once. */
  readonly children: readonly ChildGroup[];
}

/** False while only some parts of a split group have switched to a release that replaces the index. */
export function haveSameIndex(parts: readonly PartPage[]): boolean {
  return parts.every(({ id }) => id === parts[0]!.id);
}

export function isIndex({ parameters }: Pick<Operation, 'parameters'>): boolean {
  return parameters[0]?.name === INDEX_RANGE;
}

const RANGE_OPTIONS: SelectionOptions = {
  filters: [...KEY_FILTERS, 'intersect'],
  others: ['after', 'through', 'reverse', 'limit', 'maxScanned', 'count'],
};

/**
 * Refuses unknown options, and filters that are `undefined`. A client must call this before it encodes the range,
 * because the encoding may drop both.
 *
 * @throws DecoraftError `InvalidArgument`
 */
export function checkIndexRange(range: unknown, place: string): asserts range is IndexRange {
  if (typeof Object(range).where === 'function') {
    const remedy = 'write a @qry that reads the index with ref, or filter the items that you receive';
    throw new DecoraftError(
      'InvalidArgument',
      `${place}: where is a function, which cannot be sent; ${remedy}`,
    );
  }
  checkSelection(place, range, RANGE_OPTIONS);
}

/** The error of a read that only has to wait: for the switch to a release, or for the end of a split. */
export function createNotReadyError(problem: string): DecoraftError {
  return new DecoraftError('Unavailable', `${problem}; retry later`, { data: { isNotReady: true } });
}

export const isNotReady = (thrown: unknown): boolean => getDetail(thrown, 'isNotReady') === true;

/** @throws DecoraftError `Unavailable` while the parts have different code; `Unimplemented` for 1.0.0-rc.4. */
export function mergePages(
  parts: readonly PartPage[],
  { count, limit, reverse }: IndexRange,
  decode: (value: Uint8Array) => unknown,
): IndexPage {
  if (!haveSameIndex(parts))
    throw createNotReadyError('a change of the index has not reached all parts of the split group');
  // The end of such a page has no cursor, so the list would seem to be complete.
  if (parts.some((part) => typeof part.end === 'string'))
    throw new DecoraftError(
      'Unimplemented',
      'the nodes run Decoraft 1.0.0-rc.4; upgrade them before their clients',
    );
  const compare = (one: string, other: string): number => (reverse ? -1 : 1) * compareText(one, other);
  const [end] = parts
    .flatMap((part) => part.end ?? [])
    .toSorted((one, other) => compare(one.position, other.position));
  const entries = parts
    .flatMap(({ cursors, items }) =>
      items.map((item, at) => ({ item, position: item[0], cursor: cursors?.[at] })),
    )
    .filter(({ position }) => end === undefined || compare(position, end.position) <= 0)
    .toSorted((one, other) => compare(one.position, other.position));
  const last = entries.length > limit ? entries[limit - 1] : end;
  return {
    items: entries.slice(0, limit).map(({ item }) => toListedItem(item, decode)),
    ...(last && { next: last.cursor! }),
    ...(count && { count: sumCounts(parts) }),
  };
}

/** Returns a copy, because on a node the item belongs to the cache. */
export function toListedItem(
  [, entity, key, value]: PartItem,
  decode: (value: Uint8Array) => unknown,
): IndexPage['items'][number] {
  return { entity, key: copyKey(key), value: decode(value) };
}

function sumCounts(parts: readonly PartPage[]): number {
  const sum = parts.reduce((total, { count = NaN }) => total + count, 0);
  if (!Number.isNaN(sum)) return sum;
  throw new DecoraftError(
    'InvalidArgument',
    'the index does not count its entries; give it the option countPrefix',
  );
}

/** Returns the range for `IndexQuery.count`. */
export const toCountRange = (prefix: unknown = []): IndexRange =>
  ({ prefix, limit: 1, count: true }) as IndexRange;
