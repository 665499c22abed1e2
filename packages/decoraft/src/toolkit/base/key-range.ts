/**
 * Strings sort by code points. Different types are never equal, and sort in the order of this union. So `null` comes
 * last, as in PostgreSQL.
 */
export type KeyPart = boolean | number | string | bigint | Date | null;

/**
 * The key of a table or an index. Tuples sort by their first part, then by the second. `NaN` and invalid dates
 * are refused.
 *
 * The key of a table takes at most 400 bytes: a number or date 9, a string its UTF-8 and 2. It cannot have lone
 * surrogates. In the key of an index, a string may have any length, but only its first 400 bytes decide its order.
 */
export type OrderedKey = KeyPart | readonly KeyPart[];

export function listKeyParts(key: OrderedKey): readonly KeyPart[] {
  return Array.isArray(key) ? key : [key as KeyPart];
}

/** Returns a key that shares neither its array nor its dates with the given one. */
export function copyKey(key: OrderedKey): OrderedKey {
  return Array.isArray(key) ? key.map(copyPart) : copyPart(key as KeyPart);
}

const copyPart = (part: KeyPart): KeyPart => (part instanceof Date ? new Date(part.getTime()) : part);

/** A key, or the first parts of a tuple. */
export type KeyPrefix<Key> = Key extends readonly [...infer First, unknown]
  ? Readonly<Key> | KeyPrefix<First>
  : Key;

/**
 * Selects rows of a table or an index. Each option only narrows the selection. A filter that is present but
 * `undefined` is refused with `InvalidArgument`, and so is an unknown option.
 */
export interface KeyRange<Key = OrderedKey, After = Key> {
  /** Only keys that begin with exactly these parts: `['ann']` selects `['ann', 7]`, but not `['anna', 7]`. */
  readonly prefix?: KeyPrefix<Key>;
  /** Only keys whose next part after the `prefix` is a string that starts with this text of up to 400 bytes. */
  readonly startsWith?: string;
  /** The lowest key, inclusive. As in SQL, `{ prefix: ['ann'], min: ['ann', 7] }` does not select `['ann', null]`. */
  readonly min?: KeyPrefix<Key>;
  /** The highest key, inclusive. `['paid']` includes `['paid', 7]`. */
  readonly max?: KeyPrefix<Key>;
  /** Continues after the end of an earlier page, in either direction. `undefined` selects the first page. */
  readonly after?: After | undefined;
  /** Starts at the highest key. */
  readonly reverse?: boolean | undefined;
  /** The most rows to return, from 1 to 1,000. */
  readonly limit: number;
}

/** The options of a {@link KeyRange} that must not be `undefined`. */
export const KEY_FILTERS: readonly string[] = ['prefix', 'startsWith', 'min', 'max'];

/**
 * Selects one page of a list. Both cursors are the `next` of a page of that list: the same index, or the same table of
 * the same entity. Any other text is refused with `InvalidArgument`. A cursor is encrypted, so it shows no key.
 */
export interface PageRequest {
  /** The page starts after this cursor. `undefined` selects the first page. */
  readonly after?: string | undefined;
  /**
   * The page ends at this cursor, inclusive. Pages that share their cursors have no gap and no overlap, whichever
   * rows are inserted or deleted later.
   */
  readonly through?: string | undefined;
  /** The most items to return, from 1 to 1,000. */
  readonly limit: number;
}

/**
 * Options with which a page skips entries. Its work is limited, so it may be short or empty although more items
 * follow. Only a page without a `next` ends the list.
 */
export interface PageSearch<Key = OrderedKey> {
  /**
   * Up to 16 prefixes, each of which begins with the `prefix`. Selects those entries of the first whose row or entity
   * also has an entry in all others, with the same remaining parts. An empty array selects nothing.
   *
   * @example For keys of the form `[team, word, number]`:
   * ```ts
   * { prefix: [team], intersect: [[team, 'leader'], [team, 'crash']], limit: 20 }
   * ```
   */
  readonly intersect?: readonly KeyPrefix<Key>[];
  /**
   * The page ends after it has looked at about this many entries: from 1 to 2,000, which is the default. Each full KiB
   * counts as a further entry, and each use of `ref` in `where` as 10. To reach `through`, it may look at twice as many.
   */
  readonly maxScanned?: number | undefined;
}

/** A function cannot be sent, so only commands, queries and access rules have this option of a page. */
export interface PagePredicate<Item> {
  /**
   * Only the items for which this returns true. It may read tables and entities, but must not change them. The `next`
   * of a page shows no key of a skipped item, but it shows that one exists. So keep the data of different users apart
   * with `prefix`.
   */
  readonly where?: (item: Item) => boolean;
}
