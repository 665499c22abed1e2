/**
 * # Pages
 *
 * Reads the pages of tables, of their indexes, and of indexes over entities. A page may skip entries: those that its
 * predicate rejects, that are not in its intersection, or that a split has moved. So it ends when it is full, or when it
 * has done a fixed amount of work. Its cursor is the last entry that it has looked at, whether it has that entry or not.
 *
 * Work is counted in entries and bytes, and never depends on a cache, so that all replicas end a page at the same entry.
 * A live query depends on all that the scan has read, which includes the skipped entries.
 *
 * There is no planner and no ranking: the caller chooses the index, and that decides the order.
 */
import {
  checkFilters,
  DecoraftError,
  type KeyRange,
  type OrderedKey,
  type PageRequest,
  type PageSearch,
  type RowKey,
  type RowRange,
} from '../../../base/index.js';
import { MAX_PAGE_BYTES, type PageEnd } from '../../../protocol/index.js';
import { encodePrefix, type KeySpace, type MachineRow, toRowRange } from '../../../rows/index.js';
import { getSources } from '../../realm/context.js';
import type { Draft } from '../row-changes.js';
import type { ListCursors } from '../cursors.js';
import { Intersection } from './intersection.js';

export type PageRange = KeyRange<OrderedKey, string> & PageRequest & PageSearch;
export type Predicate<Item> = (item: Item) => boolean;

/** A table or an index. */
export interface PageSource<Item> extends KeySpace {
  readonly draft: Draft;
  readonly cursors: ListCursors;
  /** If true, no row is read. */
  readonly isEmpty: boolean;
  /** The item is `undefined` if the page must skip this row. */
  read(row: MachineRow): { readonly item: Item | undefined; readonly bytes: number };
}

export interface ScannedPage<Item> {
  readonly items: Item[];
  /** The next page starts after this entry; `null` at the end of the range. */
  readonly end: PageEnd | null;
}

/** Separates the option `where` from the data of a range. @throws DecoraftError `InvalidArgument` */
export function takePredicate(
  options: unknown,
  place: string,
): { readonly range: unknown; readonly where?: Predicate<unknown> } {
  if (!('where' in Object(options))) return { range: options };
  checkFilters(place, options as object, ['where']);
  const { where, ...range } = options as { readonly where: Predicate<unknown> };
  if (typeof where !== 'function') refuse(place, `where must be a function, got ${typeof where}`);
  return { range, where };
}

export class PageScan<Item> {
  readonly #source: PageSource<Item>;
  readonly #limit: number;
  readonly #selected: RowRange;
  readonly #intersection: Intersection | undefined;
  readonly #maxWork: number;
  /**
   * A live list pins a page with `through`, so the page needs room to grow. A page that exceeds this too ends at
   * {@link #maxWork}, where the list divides it into two halves that have room again.
   */
  readonly #maxPinnedWork: number;
  /** Without the work of the intersection. */
  #work = 0;

  /** The caller checks the names of the options. @throws DecoraftError `InvalidArgument` for their values. */
  constructor(source: PageSource<Item>, range: PageRange) {
    const { cursors, draft, place } = source;
    const rules = draft.store.core.semantics.pages;
    const { intersect, limit, maxScanned = rules.maxScanned, through } = range;
    if (!Number.isInteger(maxScanned) || maxScanned < 1 || maxScanned > rules.maxScanned)
      refuse(place, `maxScanned must be an integer from 1 to ${rules.maxScanned}, got ${maxScanned}`);
    this.#source = source;
    this.#limit = limit;
    const borders = { after: cursors.open(range.after, place), through: cursors.open(through, place) };
    this.#selected = toRowRange(source, range, borders);
    this.#maxWork = maxScanned;
    this.#maxPinnedWork = through === undefined ? maxScanned : 2 * maxScanned;
    if (intersect !== undefined)
      this.#intersection = new Intersection(
        draft,
        encodeIntersected(source, range, rules.maxPrefixes),
        this.#selected,
      );
  }

  /** Call it once. Throws what `where` throws. */
  read(where?: Predicate<Item>): ScannedPage<Item> {
    const source = this.#source;
    const { bytesPerEntry } = source.draft.store.core.semantics.pages;
    const items: Item[] = [];
    const endAt = ({ key }: MachineRow): ScannedPage<Item> => {
      const position = key.slice(source.base.length);
      return { items: [...items], end: { position, cursor: source.cursors.seal(position) } };
    };
    let pageBytes = 0;
    let previous: MachineRow | undefined;
    let shortPage: ScannedPage<Item> | undefined;
    for (const row of this.#scan()) {
      // A page only ends early once a further row is known to exist. It passes at least one, so each cursor advances.
      if (previous) {
        const work = this.#work + (this.#intersection?.work ?? 0);
        const isFull = items.length === this.#limit || pageBytes >= MAX_PAGE_BYTES;
        if (work >= this.#maxWork) shortPage ??= endAt(previous);
        if (isFull || work >= this.#maxPinnedWork) return shortPage ?? endAt(previous);
      }
      previous = row;
      if (this.#intersection?.includes(row) === false) continue;
      const { bytes, item } = source.read(row);
      this.#work += 1 + Math.floor(bytes / bytesPerEntry);
      if (item === undefined || (where && !this.#test(where, item))) continue;
      items.push(item);
      pageBytes += bytes;
    }
    return { items, end: null };
  }

  #scan(): Iterable<MachineRow> {
    const { draft, isEmpty } = this.#source;
    if (isEmpty) return [];
    return this.#intersection?.listCandidates() ?? draft.scan(this.#selected, this.#limit + 1);
  }

  #test(where: Predicate<Item>, item: Item): boolean {
    const { draft, place } = this.#source;
    const { revision } = draft;
    const callsBefore = countCalls();
    const isAccepted = where(item);
    if (draft.revision !== revision)
      refuse(place, 'where has changed a table or an index; first read the page, and then change its items');
    this.#work += draft.store.core.semantics.pages.callCost * (countCalls() - callsBefore);
    return isAccepted;
  }
}

const countCalls = (): number => getSources().entities?.callCount ?? 0;

/** Returns the start of the rows for each prefix in `intersect`. */
function encodeIntersected(
  { base, place }: KeySpace,
  { intersect, prefix = [], startsWith }: PageRange,
  maxPrefixes: number,
): readonly RowKey[] {
  if (!Array.isArray(intersect))
    refuse(place, `intersect must be an array of prefixes, got ${typeof intersect}`);
  if (intersect.length > maxPrefixes)
    refuse(place, `intersect takes up to ${maxPrefixes} prefixes, got ${intersect.length}; pass fewer`);
  if (startsWith !== undefined)
    refuse(place, 'intersect only compares whole parts of a key; omit startsWith');
  const common = encodePrefix(prefix, place).bytes;
  return Array.from(intersect, (each, at) => {
    const { bytes } = encodePrefix(each, place);
    // Access rules and partitions only check `prefix`. A result must not reveal which entries exist outside of it.
    if (!bytes.startsWith(common))
      refuse(place, `intersect[${at}] lies outside of the prefix; begin it with the parts of the prefix`);
    return base + bytes;
  });
}

function refuse(place: string, problem: string): never {
  throw new DecoraftError('InvalidArgument', `${place}: ${problem}`);
}
