/** Three releases of a class with an index of entities, and one of a table. Each release has other keys in both. */
import { cmd, index, qry, StateMachine, table } from 'decoraft';
import { type IndexQuery, MachineClient } from 'decoraft/generated/client';
import { toTableIndexPart } from 'decoraft/internal/protocol';
import { defineOperations } from 'decoraft/internal/state-machine';
import { addParts } from '../../support/fingerprint-parts.js';
import { defineMigration, defineRelease } from '../../support/releases.js';

/** A round of the sweep covers about four shelves. */
const BOOKS = 50;
const TWIN = -1;
const ALL = { limit: 2 * BOOKS };

const TABLE = `machine Shelf
qry byStock($range: { limit: number }): unknown
cmd change(way: string): string
cmd correct(): void
qry entry(): unknown
qry compare(): string
`;

export class ShelfClient extends MachineClient {
  protected static override readonly table = TABLE;
  static readonly indexes?: { readonly byStock: IndexQuery<ShelfEntry> };
}

export interface ShelfEntry {
  readonly key: number;
  readonly value: { readonly release: number; readonly changes: number };
}

/** Release 2 inverts the keys, and refuses some data of release 1. Release 3 migrates all numbers to another unit. */
function createShelf(release: number) {
  const sign = release === 2 ? -1 : 1;
  const unit = release === 3 ? 10 : 1;
  const isStrict = release > 1;

  class Shelf extends StateMachine {
    static override readonly migrateRows = { books: (rank: number) => rank * unit };
    private stock = 0;
    private isDamaged = false;
    private books = table<number, number, 'byRank'>({
      indexes: { byRank: { key: (rank) => sign * rank, unique: isStrict } },
    });

    override migrate(old: { stock: number }): object {
      return { stock: old.stock * unit };
    }

    @index byStock(): ShelfEntry {
      if (isStrict && this.isDamaged) throw new Error('the shelf is damaged');
      return this.entry();
    }

    /** Returns the result of {@link compare} from before the change, which the change could hide. */
    @cmd change(way: string): string {
      const difference = this.compare();
      const first = this.stock / unit + 1;
      this.stock += unit;
      this.correct();
      this.books.delete(first - 1);
      if (way === 'clear') this.books.clear();
      for (let id = first + this.books.size; id < first + BOOKS; id++) this.books.set(id, id * unit);
      // These two stop the switch to a strict release.
      if (way === 'twin' && !isStrict) this.books.set(TWIN, first);
      if (way === 'damage' && !isStrict) this.isDamaged = true;
      if (way === 'destroy') this.destroy();
      return difference;
    }

    @cmd correct(): void {
      this.isDamaged = false;
      this.books.delete(TWIN);
    }

    @qry entry(): ShelfEntry {
      return { key: sign * this.stock, value: { release, changes: this.stock / unit } };
    }

    /** Returns nothing if the index of the table matches its rows, and this release accepts the data. */
    @qry compare(): string {
      if (isStrict && (this.isDamaged || this.books.has(TWIN))) return `release ${release} has invalid data`;
      const stored = this.books.range(ALL).map(({ value }) => value);
      if (sign < 0) stored.reverse();
      const bounds = stored.length > 0 && { min: sign * stored[0]!, max: sign * stored.at(-1)! };
      const listed = this.books.index('byRank').range({ ...ALL, ...bounds });
      const text = listed.map(({ value }) => value).join();
      return text === stored.join() ? '' : `release ${release} lists the rows ${stored.join()} as ${text}`;
    }
  }
  Object.defineProperty(Shelf, 'name', { value: `Shelf${release}` });
  return defineOperations(Shelf, TABLE) as new () => StateMachine;
}

export const SHELF_RELEASES = [createShelf(1), createShelf(2), createShelf(3)] as const;

defineRelease(SHELF_RELEASES[0]);
defineRelease(SHELF_RELEASES[1], SHELF_RELEASES[0]);
defineMigration(SHELF_RELEASES[2], SHELF_RELEASES[1]);
for (const type of SHELF_RELEASES) addParts(type, { [toTableIndexPart('books', 'byRank')]: type.name });
