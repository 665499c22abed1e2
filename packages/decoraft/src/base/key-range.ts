/** Strings sort by code points. Among different types, booleans come first, then numbers, then strings. */
export type KeyPart = string | number | boolean;

/**
 * The key of a table or an index. Tuples sort by their first part, then by the second. `NaN` is refused.
 *
 * The key of a table takes at most 400 bytes: a number 9, a string its UTF-8 and 2. It cannot have lone surrogates.
 * In the key of an index, a string may have any length, but only its first 400 bytes decide its order.
 */
export type OrderedKey = KeyPart | readonly KeyPart[];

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
  /** The lowest key, inclusive. */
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

/** Selects one page of a list. Both cursors are the `next` of a page of that list. */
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
