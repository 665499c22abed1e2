/**
 * # Changes to rows that nothing would store
 *
 * `get` returns a copy, and `set` stores one. The dates, Maps, Sets and bytes of the first cannot be frozen. The argument
 * of `set` must not be frozen, because it may be a part of a field. So a command can change both without changing the
 * row. The watch keeps an image of each such object, and the command fails if one differs at its end.
 *
 * A change is not lost, and so is allowed, if:
 *
 * - `set` receives the object afterwards. If `get` has returned the object, it must be the `set` of the same table.
 * - `set` replaces the row, and the object is from the last `get` or `set` of that row. The new value may be a clone.
 * - The command deletes the row.
 * - A field holds the object. `transaction/lost-changes.ts` checks that.
 *
 * Most commands change no such object. So the watch only appends to a list, and applies these rules after it has found
 * a change. Only code for which `isExact` holds is watched. Logs depend on these rules.
 */
import { PairMap, type RowKey } from '../../base/index.js';
import { ObjectImage } from '../fields/object-image.js';

/** One table of one instance. */
interface WatchedTable {
  /** The name of the field. */
  readonly name: string;
  /** Names the table in errors. */
  readonly place: string;
}

/** One use of a table. Each row of a range counts as a `get`. */
interface Access {
  readonly kind: 'get' | 'set' | 'delete' | 'clear';
  readonly table: WatchedTable;
  /** Empty for `clear`. */
  readonly key: RowKey;
  readonly images: readonly ObjectImage[];
}

interface ChangedObject {
  readonly object: object;
  readonly table: WatchedTable;
}

/** The objects of the rows that one run of a command has read or written. */
export class RowWatch {
  readonly #accesses: Access[] = [];

  /** @param objects The objects of the value that can change. */
  note(kind: Access['kind'], table: WatchedTable, key: RowKey, objects: readonly object[] = []): void {
    this.#accesses.push({ kind, table, key, images: objects.map((object) => new ObjectImage(object)) });
  }

  /** Returns the tables that have returned an object. */
  listReadTables(): readonly WatchedTable[] {
    return [...new Set(this.#accesses.filter(({ kind }) => kind === 'get').map(({ table }) => table))];
  }

  /** Returns the objects whose changes no table has stored. May run getters that the command has added to them. */
  listLost(): readonly ChangedObject[] {
    if (this.#accesses.every(({ images }) => images.every((image) => image.isCurrent()))) return [];
    const later = new LaterAccesses();
    const lost: ChangedObject[] = [];
    for (const access of this.#accesses.toReversed()) {
      for (const image of access.images)
        if (!later.allowsChange(access, image.object) && !image.isCurrent())
          lost.push({ object: image.object, table: access.table });
      later.prepend(access);
    }
    return lost;
  }
}

/** Sums up the accesses that follow a certain one. */
class LaterAccesses {
  readonly #cleared = new Set<WatchedTable>();
  /** The next access to each row, or `delete` if any later one deletes it. */
  readonly #next = new PairMap<WatchedTable, RowKey, Access['kind']>();
  /** The tables whose `set` has received an object. */
  readonly #receivers = new Map<object, Set<WatchedTable>>();

  prepend({ images, key, kind, table }: Access): void {
    if (kind === 'clear') this.#cleared.add(table);
    else if (this.#next.get(table, key) !== 'delete') this.#next.set(table, key, kind);
    if (kind !== 'set') return;
    for (const { object } of images) this.#receivers.getOrInsertComputed(object, () => new Set()).add(table);
  }

  allowsChange({ key, kind, table }: Access, object: object): boolean {
    const next = this.#next.get(table, key);
    if (next === 'set' || next === 'delete' || this.#cleared.has(table)) return true;
    const receivers = this.#receivers.get(object);
    return receivers !== undefined && (kind === 'set' || receivers.has(table));
  }
}
