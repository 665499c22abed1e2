/**
 * Intersects prefixes with a zigzag merge join. The rows of each prefix are sorted by their *suffix*: the remaining
 * parts of the key, and its holder. If one prefix lacks a suffix, all jump to the next suffix that it has. So the work
 * follows the prefix with the fewest rows, in whichever order the prefixes are given.
 */
import type { RowKey, RowRange } from '../../../base/index.js';
import { MAX_PAGE_BYTES } from '../../../protocol/index.js';
import { getRangeAfter, type MachineRow, toPrefixRange } from '../../../rows/index.js';
import type { Draft } from '../row-changes.js';

export class Intersection {
  readonly #readers: readonly PrefixReader[];

  /** @param selected Limits the rows of the first prefix. */
  constructor(draft: Draft, prefixes: readonly RowKey[], selected: RowRange) {
    this.#readers = prefixes.map((prefix, at) => {
      const range = { ...toPrefixRange(prefix), isReversed: selected.isReversed };
      return new PrefixReader(draft, prefix, at === 0 ? narrow(range, selected) : range);
    });
  }

  /** The number of entries that were read so far. Large ones count as several. */
  get work(): number {
    return this.#readers.reduce((sum, { work }) => sum + work, 0);
  }

  /** Yields rows of the first prefix, without those that {@link includes} has ruled out meanwhile. */
  *listCandidates(): Iterable<MachineRow> {
    const [first] = this.#readers;
    while (first?.peek() && !this.#readers.some(({ hasEnded }) => hasEnded)) yield first.take();
  }

  /** Whether all prefixes have the suffix of the latest candidate. */
  includes(candidate: MachineRow): boolean {
    const first = this.#readers[0]!;
    const suffix = first.getSuffix(candidate);
    for (const other of this.#readers.slice(1)) {
      other.jumpTo(suffix);
      const row = other.peek();
      if (row && other.getSuffix(row) === suffix) continue;
      if (row) first.jumpTo(other.getSuffix(row));
      return false;
    }
    return true;
  }
}

/** Reads the rows of one prefix in one direction, a few at a time. */
class PrefixReader {
  work = 0;
  readonly #draft: Draft;
  readonly #prefix: RowKey;
  #buffer: MachineRow[] = [];
  /** The rows after the buffer; `undefined` if there are none. */
  #unread: RowRange | undefined;
  readonly #isReversed: boolean | undefined;

  constructor(draft: Draft, prefix: RowKey, range: RowRange) {
    this.#draft = draft;
    this.#prefix = prefix;
    this.#unread = range;
    this.#isReversed = range.isReversed;
  }

  get hasEnded(): boolean {
    return this.#buffer.length === 0 && !this.#unread;
  }

  getSuffix({ key }: MachineRow): RowKey {
    return key.slice(this.#prefix.length);
  }

  peek(): MachineRow | undefined {
    if (this.#buffer.length === 0 && this.#unread) this.#unread = this.#fill(this.#unread);
    return this.#buffer[0];
  }

  /** Removes the row that {@link peek} has returned. */
  take(): MachineRow {
    return this.#buffer.shift()!;
  }

  /** Skips all rows before a suffix. */
  jumpTo(suffix: RowKey): void {
    const target = this.#prefix + suffix;
    this.#buffer = this.#buffer.filter(({ key }) => (this.#isReversed ? key <= target : key >= target));
    this.#unread &&= narrow(this.#unread, this.#isReversed ? { to: `${target}\0` } : { from: target });
  }

  /** Buffers the first rows of a range, and returns the rest of it. */
  #fill(range: RowRange): RowRange | undefined {
    const { bytesPerEntry, entriesPerJump } = this.#draft.store.core.semantics.pages;
    let bufferBytes = 0;
    for (const row of this.#draft.scan(range, entriesPerJump)) {
      const bytes = row.value.length;
      this.#buffer.push(row);
      this.work += 1 + Math.floor(bytes / bytesPerEntry);
      bufferBytes += bytes;
      if (this.#buffer.length === entriesPerJump || bufferBytes >= MAX_PAGE_BYTES)
        return getRangeAfter(range, row.key);
    }
    return undefined;
  }
}

function narrow(range: RowRange, { from = range.from, to = range.to }: Partial<RowRange>): RowRange {
  return { ...range, from: from > range.from ? from : range.from, to: to < range.to ? to : range.to };
}
