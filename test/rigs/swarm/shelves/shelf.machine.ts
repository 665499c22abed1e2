import { cmd, index, qry, StateMachine, table } from 'decoraft';

/** Later releases change these four. */
const RELEASE: number = 1;
const SIGN: number = 1;
const UNIT: number = 1;
const IS_STRICT: boolean = false;

/** A round of the sweep covers about four shelves. */
const BOOKS = 50;
const TWIN = -1;
const ALL = { limit: 2 * BOOKS };

export interface ShelfEntry {
  readonly key: number;
  readonly value: { readonly release: number; readonly changes: number };
}

/** A class with an index of entities, and one of a table. Each release has other keys in both. */
export class Shelf extends StateMachine {
  private stock = 0;
  private isDamaged = false;
  private books = table<number, number, 'byRank'>({
    indexes: { byRank: { key: (rank) => SIGN * rank } },
  });

  @index byStock(): ShelfEntry {
    if (IS_STRICT && this.isDamaged) throw new Error('the shelf is damaged');
    return this.entry();
  }

  /** Returns the result of {@link compare} from before the change, which the change could hide. */
  @cmd change(way: string): string {
    const difference = this.compare();
    const first = this.stock / UNIT + 1;
    this.stock += UNIT;
    this.correct();
    this.books.delete(first - 1);
    if (way === 'clear') this.books.clear();
    for (let id = first + this.books.size; id < first + BOOKS; id++) this.books.set(id, id * UNIT);
    // These two stop the switch to a strict release.
    if (way === 'twin' && !IS_STRICT) this.books.set(TWIN, first);
    if (way === 'damage' && !IS_STRICT) this.isDamaged = true;
    if (way === 'destroy') this.destroy();
    return difference;
  }

  @cmd correct(): void {
    this.isDamaged = false;
    this.books.delete(TWIN);
  }

  @qry entry(): ShelfEntry {
    return { key: SIGN * this.stock, value: { release: RELEASE, changes: this.stock / UNIT } };
  }

  /** Returns nothing if the index of the table matches its rows, and this release accepts the data. */
  @qry compare(): string {
    if (IS_STRICT && (this.isDamaged || this.books.has(TWIN))) return `release ${RELEASE} has invalid data`;
    const stored = this.books.range(ALL).map(({ value }) => value);
    if (SIGN < 0) stored.reverse();
    const bounds = stored.length > 0 && { min: SIGN * stored[0]!, max: SIGN * stored.at(-1)! };
    const listed = this.books.index('byRank').range({ ...ALL, ...bounds });
    const text = listed.map(({ value }) => value).join();
    return text === stored.join() ? '' : `release ${RELEASE} lists the rows ${stored.join()} as ${text}`;
  }
}
