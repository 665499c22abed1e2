import {
  DecoraftError,
  type KeyRange,
  type OrderedKey,
  type PagePredicate,
  type PageRequest,
  type PageSearch,
  type Secret,
} from '../../base/index.js';
import { findCurrentRealm, type Realm } from '../realm/realm.js';
import type { IndexConstraints } from './decorators.js';
import { getContext } from '../realm/context.js';

/** A value of a table. It is a copy, so only `set` changes the table. */
export type DeepReadonly<Value> = unknown extends Value
  ? Value
  : Value extends string | number | bigint | boolean | Date | Secret | ArrayBuffer | ArrayBufferView
    ? Value
    : Value extends ReadonlyMap<infer Key, infer Item>
      ? ReadonlyMap<DeepReadonly<Key>, DeepReadonly<Item>>
      : Value extends ReadonlySet<infer Item>
        ? ReadonlySet<DeepReadonly<Item>>
        : Value extends readonly (infer Item)[]
          ? Item[] extends Value
            ? readonly DeepReadonly<Item>[]
            : { readonly [At in keyof Value]: ReadonlyElement<Value[At]> }
          : { readonly [Name in keyof Value]: DeepReadonly<Value[Name]> };

// The compiler expands a mapped array or tuple at once, which never ends for a recursive type. So `DeepReadonly`
// writes arrays as `Item[]`, which is expanded on demand, and does not descend into a tuple within a tuple.
export type ReadonlyElement<Element> = Element extends readonly (infer Item)[]
  ? Item[] extends Element
    ? readonly DeepReadonly<Item>[]
    : Readonly<Element>
  : DeepReadonly<Element>;

type GetIndexKey<Key, Value> = (value: DeepReadonly<Value>, key: Key) => OrderedKey | undefined;

/** A function alone is short for `{ key }`. With `keys`, a row has up to 1,000 entries, such as one for each tag. */
export type TableIndexOptions<Key, Value> =
  | GetIndexKey<Key, Value>
  | (IndexConstraints & { readonly key: GetIndexKey<Key, Value>; readonly keys?: never })
  | (IndexConstraints & {
      readonly keys: (value: DeepReadonly<Value>, key: Key) => readonly OrderedKey[];
      readonly key?: never;
    });

/** Makes the compiler's error say what is missing. */
export interface UndeclaredIndexes<Key, Value> extends Record<string, TableIndexOptions<Key, Value>> {
  readonly "the names of the indexes, as in table<Key, Value, 'author' | 'time'>": never;
}

/** Options of {@link table}. */
export interface TableOptions<Key, Value, Index extends string = never> {
  /**
   * Further orders of the rows, by names of at most 100 characters. A function returns the key of a row in its
   * index, or `undefined` to leave the row out. It may only use its arguments. Rows may share such a key,
   * unless the index is `unique`.
   */
  readonly indexes: [Index] extends [never]
    ? UndeclaredIndexes<Key, Value>
    : Readonly<Record<Index, TableIndexOptions<Key, Value>>>;
}

/** A part of a list that a client reads page by page. */
export interface TablePage<Item> {
  /** May be fewer than the limit, or none, although more follow: with `where` or `intersect`, and above 1 MB. */
  readonly items: Item[];
  /** The end of this page, if the range continues. Pass it as `after` for the next page. */
  readonly next?: string;
}

/** Selects rows by their keys in an index. For `after`, pass the last row of the previous page. */
export interface TableIndexRange<
  Key,
  After = { readonly indexKey: OrderedKey; readonly key: Key },
> extends KeyRange<OrderedKey, After> {
  /** Only rows with exactly this key in the index. */
  readonly equals?: OrderedKey;
}

export interface TableIndex<Key, Value> {
  /**
   * Like {@link Table.range}, sorted by `indexKey` and then by `key`.
   *
   * @throws DecoraftError Also `Internal` if a stored row cannot be migrated.
   */
  range(range: TableIndexRange<Key>): { indexKey: OrderedKey; key: Key; value: DeepReadonly<Value> }[];
  /** Like {@link Table.page}, in the order and with the errors of {@link range}. */
  page(
    range: TableIndexRange<Key, string> &
      PageRequest &
      PageSearch &
      PagePredicate<{ indexKey: OrderedKey; key: Key; value: DeepReadonly<Value> }>,
  ): TablePage<{ indexKey: OrderedKey; key: Key; value: DeepReadonly<Value> }>;
  /** Returns the number of entries with a prefix of up to `countPrefix` parts. Reads none of them. Throws like {@link range}. */
  count(prefix?: OrderedKey): number;
}

/**
 * Sorted rows on disk, see {@link table}. All members throw `InvalidArgument` for an invalid key, and outside of the
 * commands, queries and access rule of their own machine. Only commands may write: 10,000 rows and 16 MiB each.
 * Reading a row that `StateMachine.migrateRows` cannot convert throws `Internal`.
 */
export interface Table<Key extends OrderedKey, Value, Index extends string = never> {
  /** The number of rows. Reads none of them. */
  readonly size: number;
  /**
   * Returns a copy of the value, whose objects and arrays are frozen. A command that changes a date, a Map, a Set or
   * binary data in it must call {@link set} afterwards, or else fails with `CommandRejected`.
   */
  get(key: Key): DeepReadonly<Value> | undefined;
  has(key: Key): boolean;
  /**
   * Stores a copy of the value, which can be any data that a field can hold. If another row still has one of
   * its keys in a unique index when the command ends, the command fails with `AlreadyExists`. If the command changes
   * the value after its last `set`, it fails with `CommandRejected`, unless a field holds the changed object.
   *
   * @throws DecoraftError `InvalidArgument` for other values, such as an object with a getter, and above 1 MiB.
   *   The table is unchanged then.
   */
  set(key: Key, value: DeepReadonly<Value>): void;
  /** Returns whether the row existed. */
  delete(key: Key): boolean;
  /** Removes all rows at once, however many. Their space is freed in the background. */
  clear(): void;
  /**
   * Returns rows in the order of their keys. Fewer than `limit` means that there are no more.
   *
   * @throws DecoraftError `InvalidArgument` for invalid or unknown options, for a filter that is `undefined`, and
   *   if the rows take more than 16 MiB.
   */
  range(range: KeyRange<Key>): { key: Key; value: DeepReadonly<Value> }[];
  /**
   * Like {@link range}, with cursors, for lists that a client reads page by page or shows with `useLiveList`. It can
   * also filter with `where`, and search with `intersect`.
   *
   * @example
   * ```ts
   * @qry newest(page: PageRequest) {
   *   return this.messages.page({ ...page, reverse: true });
   * }
   * ```
   * @throws DecoraftError `InvalidArgument` for invalid or unknown options, and for a filter that is `undefined`.
   */
  page(
    range: KeyRange<Key, string> &
      PageRequest &
      PageSearch<Key> &
      PagePredicate<{ key: Key; value: DeepReadonly<Value> }>,
  ): TablePage<{ key: Key; value: DeepReadonly<Value> }>;
  /** @param name One of {@link TableOptions.indexes}. */
  index(name: Index): TableIndex<Key, Value>;
}

/** The type of `StateMachine.migrateRows`, from the generated types of two versions. */
export type RowMigrations<Old, New> = {
  readonly [Name in keyof New]?: NonNullable<New[Name]> extends Map<infer Key, infer Value>
    ? (old: OldRow<Old[Name & keyof Old]>, key: Key) => DeepReadonly<Value>
    : never;
};

type OldRow<Rows> = Rows extends Map<infer _Key, infer Value> ? DeepReadonly<Value> : never;

/**
 * Declares a field whose rows stay on disk, for data that grows. A command only pays for the rows that it touches.
 * It must be the initial value of a field.
 *
 * @typeParam Index The names of the indexes, if any. TypeScript cannot infer them next to `Key` and `Value`.
 * @example
 * ```ts
 * private messages = table<number, Message, 'author'>({ indexes: { author: (message) => message.author } });
 * ```
 */
export function table<Key extends OrderedKey, Value, Index extends string = never>(
  options?: TableOptions<Key, Value, Index>,
): Table<Key, Value, Index> {
  return new TableField(options?.indexes as AnyIndexes | undefined) as unknown as Table<Key, Value, Index>;
}

export type AnyTable = Table<OrderedKey, unknown, string>;
type AnyIndexes = TableOptions<OrderedKey, unknown, string>['indexes'];
export type AnyIndex = AnyIndexes[string];

const NO_INDEXES: AnyIndexes = /* @__PURE__ */ Object.freeze({});

/** The value of a field. It holds no rows: the running call has them. */
export class TableField implements AnyTable {
  readonly indexes: AnyIndexes;
  readonly #realm = findCurrentRealm();

  constructor(indexes = NO_INDEXES) {
    this.indexes = indexes;
    // A query receives this object itself.
    Object.freeze(this);
  }

  /** The realm of the functions in {@link indexes}. */
  get realm(): Realm | undefined {
    return this.#realm;
  }

  get size(): number {
    return this.#rows.size;
  }

  get(key: OrderedKey): unknown {
    return this.#rows.get(key);
  }

  has(key: OrderedKey): boolean {
    return this.#rows.has(key);
  }

  set(key: OrderedKey, value: unknown): void {
    this.#writableRows.set(key, value);
  }

  delete(key: OrderedKey): boolean {
    return this.#writableRows.delete(key);
  }

  clear(): void {
    this.#writableRows.clear();
  }

  range(range: KeyRange): ReturnType<AnyTable['range']> {
    return this.#rows.range(range);
  }

  page(range: Parameters<AnyTable['page']>[0]): ReturnType<AnyTable['page']> {
    return this.#rows.page(range);
  }

  index(name: string): TableIndex<OrderedKey, unknown> {
    return {
      range: (range) => this.#rows.index(name).range(range),
      page: (range) => this.#rows.index(name).page(range),
      count: (prefix) => this.#rows.index(name).count(prefix),
    };
  }

  get #writableRows(): AnyTable {
    getContext().reader?.refuseTableWrite(this);
    return this.#rows;
  }

  get #rows(): AnyTable {
    const { instance, tables } = getContext();
    const rows = tables?.find(instance!, this);
    if (rows) return rows as AnyTable;
    throw new DecoraftError(
      'InvalidArgument',
      'a table only works as a field, in the commands, queries and access rule of its own machine; move this use into a @cmd or @qry',
    );
  }
}
