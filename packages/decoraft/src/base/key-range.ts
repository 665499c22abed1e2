/** Strings sort by code points. Among different types, booleans come first, then numbers, then strings. */
export type KeyPart = string | number | boolean;

/**
 * The key of a table or an index. Tuples sort by their first part, then by the second. A key takes at most
 * 400 bytes: a number 9, a string its UTF-8 and 2. `NaN` and lone surrogates are refused.
 */
export type OrderedKey = KeyPart | readonly KeyPart[];

/** A key, or the first parts of a tuple. */
export type KeyPrefix<Key> = Key extends readonly [...infer First, unknown]
  ? Readonly<Key> | KeyPrefix<First>
  : Key;

/** Selects rows of a table or an index. Each option only narrows the selection. */
export interface KeyRange<Key = OrderedKey, After = Key> {
  /** Only keys that begin with exactly these parts: `['ann']` selects `['ann', 7]`, but not `['anna', 7]`. */
  readonly prefix?: KeyPrefix<Key> | undefined;
  /** Only keys whose next part after the `prefix` is a string that starts with this text. */
  readonly startsWith?: string | undefined;
  /** The lowest key, inclusive. */
  readonly min?: KeyPrefix<Key> | undefined;
  /** The highest key, inclusive. `['paid']` includes `['paid', 7]`. */
  readonly max?: KeyPrefix<Key> | undefined;
  /** Continues after the end of an earlier page, in either direction. */
  readonly after?: After | undefined;
  /** Starts at the highest key. */
  readonly reverse?: boolean | undefined;
  /** The most rows to return, from 1 to 1,000. */
  readonly limit: number;
}
