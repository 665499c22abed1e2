import {
  DecoraftError,
  type KeyRange,
  NO_BYTES,
  type OrderedKey,
  type PageRequest,
  type Row,
  type RowKey,
  type RowRange,
} from '../../../base/index.js';
import { decodeKey, encodeKey, mayBeShortened } from '../../../rows/index.js';
import type { AnyTable, TableField, TableIndex, TablePage } from '../../api/table.js';
import { listConversions } from '../machines/row-migration.js';
import type { Demand } from './open-tables.js';
import { decodeState } from '../../state/decoder.js';
import { callPure, type EncodedRow, encodeRow, getTable } from '../../state/table-fields.js';
import type { Draft } from './draft.js';
import {
  decodeStoredRow,
  encodeStoredRow,
  ENTRIES,
  type Head,
  type StoredRow,
  toTablePrefix,
  VALUES,
} from './layout.js';
import { type FoundRow, readPage, readRange, type RowOrder } from './ranges.js';
import { STEP_BYTES } from './table-store.js';

/** The weight of a row or entry without its keys and value. */
const ROW_BYTES = 32;
/** The rows that one step writes again. A call does that itself for a smaller table, instead of waiting. */
export const REWRITTEN_PER_STEP = 200;

/** A `set` or `delete` of a command, or without a key its `clear()`. */
export interface Write extends Partial<EncodedRow> {
  readonly table: string;
}

/** The command that uses a table. */
export interface Writer {
  readonly demand: Demand;
  /** Must precede the write. Throws at a limit. */
  admit(write: Write, bytes: number): void;
}

type KeyedValue = { key: OrderedKey; value: unknown };

/** One table of a draft. */
export class TableRows implements AnyTable {
  readonly #draft: Draft;
  readonly #name: string;
  readonly #field: TableField;
  readonly #where: string;
  readonly #writer: Writer | undefined;

  constructor(draft: Draft, name: string, writer?: Writer) {
    this.#draft = draft;
    this.#name = name;
    this.#field = getTable(draft.machine.instance, name);
    this.#where = `${draft.machine.name}.${name}`;
    this.#writer = writer;
    this.#dependOn(this.#head ? this.#prefix : draft.owner);
  }

  get size(): number {
    this.#dependOn(this.#draft.owner);
    return this.#head?.size ?? 0;
  }

  get bytes(): number {
    return this.#head?.bytes ?? 0;
  }

  get(key: OrderedKey): unknown {
    const encoded = encodeKey(key, this.#where);
    const row = this.#find(encoded);
    return row && this.#decode(encoded, row).value;
  }

  has(key: OrderedKey): boolean {
    return this.#find(encodeKey(key, this.#where)) !== undefined;
  }

  set(key: OrderedKey, value: unknown): void {
    const row = encodeRow(this.#field, encodeKey(key, this.#where), value, this.#where);
    this.#admit(row, this.#weigh(row));
    this.put(row);
  }

  delete(key: OrderedKey): boolean {
    const encoded = encodeKey(key, this.#where);
    this.#admit({ key: encoded }, 0);
    const before = this.#find(encoded);
    if (before) this.#replace(encoded, before, undefined);
    return before !== undefined;
  }

  clear(): void {
    this.#admit({}, 0);
    this.#draft.removeHead(this.#name);
  }

  range(range: KeyRange): KeyedValue[] {
    return readRange(this.#getKeyOrder(), range);
  }

  page(range: KeyRange<OrderedKey, string> & PageRequest): TablePage<KeyedValue> {
    return readPage(this.#getKeyOrder(), range);
  }

  index(name: string): TableIndex<OrderedKey, unknown> {
    const order = this.#getIndexOrder(name);
    return { range: (range) => readRange(order, range), page: (range) => readPage(order, range) };
  }

  /** Like {@link set}, without a limit. */
  put(row: EncodedRow): void {
    this.#replace(row.key, this.#find(row.key), {
      ...row,
      version: this.#draft.machine.version,
      weight: this.#weigh(row),
    });
  }

  /**
   * Migrates and indexes the next rows, if that is pending. A row that fails stays as it is.
   *
   * @returns The part of `limit` that it has used.
   */
  rewriteSome(limit: number, onFailed?: (key: OrderedKey, thrown: unknown) => void): number {
    const [head, { machine, store }] = [this.#head, this.#draft];
    if (head?.rewritten === undefined) return 0;
    const rows: Row[] = [];
    let used = 0;
    for (const row of this.#scan(VALUES, { from: `${VALUES}${head.rewritten}\0`, to: ENTRIES }, Infinity)) {
      rows.push(row);
      if ((used += Math.ceil((REWRITTEN_PER_STEP * row[1].length) / STEP_BYTES)) >= limit) break;
    }
    for (const [key, bytes] of rows) {
      const before = decodeStoredRow(bytes);
      try {
        const row = encodeRow(this.#field, key, this.#decode(key, before).value, this.#where);
        this.#replace(key, before, { ...row, version: machine.version, weight: before.weight });
      } catch (thrown) {
        if (!onFailed) throw thrown;
        if (head.failedBehaviour === 0) onFailed(decodeKey(key, 0)[0], thrown);
        head.failedBehaviour = store.behaviour;
      }
    }
    head.rewritten = used >= limit ? rows.at(-1)![0] : undefined;
    if (used < limit && head.failedBehaviour === 0)
      Object.assign(head, { built: head.declared, version: machine.version });
    return used;
  }

  get #head(): Head | undefined {
    return this.#draft.heads.get(this.#name);
  }

  get #prefix(): RowKey {
    return toTablePrefix(this.#draft.owner, this.#head!);
  }

  #find(key: RowKey): StoredRow | undefined {
    const bytes = this.#head && this.#draft.rows.get(this.#prefix + VALUES + key);
    return bytes && decodeStoredRow(bytes);
  }

  /** Yields the rows of a range within this table. Their keys start after `base`. */
  *#scan(base: RowKey, range: RowRange, limit: number): Iterable<Row> {
    if (!this.#head) return;
    const prefix = this.#prefix;
    for (const [key, value] of this.#draft.rows.scan(
      { ...range, from: prefix + range.from, to: prefix + range.to },
      limit,
    ))
      yield [key.slice(prefix.length + base.length), value];
  }

  #decode(encodedKey: RowKey, row: StoredRow): { key: OrderedKey; value: unknown } {
    const [key] = decodeKey(encodedKey, 0);
    const steps = this.#draft.getMigrations(Math.max(row.version, this.#head!.version));
    const value = listConversions(steps, this.#name).reduce(
      (old, convert) => convert(old, key),
      decodeState(row.value),
    );
    return { key, value };
  }

  #getKeyOrder(): RowOrder<KeyedValue, OrderedKey> {
    const place = this.#where;
    const scan = this.#scan.bind(this);
    return {
      kind: 'table',
      place,
      base: VALUES,
      toPosition: (key) => encodeKey(key, place),
      *scan(range, limit) {
        for (const [position, bytes] of scan(VALUES, range, limit))
          yield { position, row: decodeStoredRow(bytes) };
      },
      toItem: ({ position, row }) => this.#decode(position, row),
    };
  }

  #getIndexOrder(
    name: string,
  ): RowOrder<KeyedValue & { indexKey: OrderedKey }, { indexKey: OrderedKey; key: OrderedKey }> {
    const place = `${this.#where}.index('${name}')`;
    const getIndexKey = Object.hasOwn(this.#field.indexes, name) ? this.#field.indexes[name] : undefined;
    if (!getIndexKey)
      throw new DecoraftError(
        'InvalidArgument',
        `${place} does not exist; add it to the indexes of the table`,
      );
    const base = ENTRIES + encodeKey(name, place);
    return {
      kind: 'index',
      place,
      base,
      toPosition: ({ indexKey, key }) => encodeKey(indexKey, place, 'index') + encodeKey(key, place),
      scan: (range, limit) => {
        if (this.#writer) this.#writer.demand(() => this.#assertBuilt(name, place));
        else this.#assertBuilt(name, place);
        return this.#scanEntries(base, range, limit);
      },
      toItem: ({ position, row }) => {
        const [storedKey, keyStart] = decodeKey(position, 0);
        const { key, value } = this.#decode(position.slice(keyStart), row);
        const wholeKey = mayBeShortened(position)
          ? callPure(place, () => getIndexKey(value, key))
          : undefined;
        return { indexKey: wholeKey ?? storedKey, key, value };
      },
    };
  }

  *#scanEntries(base: RowKey, range: RowRange, limit: number): Iterable<FoundRow> {
    for (const [position] of this.#scan(base, range, limit))
      yield { position, row: this.#find(position.slice(decodeKey(position, 0)[1]))! };
  }

  #replace(key: RowKey, before: StoredRow | undefined, after: StoredRow | undefined): void {
    const head = this.#head ?? this.#draft.addHead(this.#name);
    const [prefix, { rows }] = [this.#prefix, this.#draft];
    rows.set(prefix + VALUES + key, after && encodeStoredRow(after));
    for (const entry of before?.entries ?? [])
      if (!after?.entries.includes(entry)) rows.set(prefix + ENTRIES + entry + key, undefined);
    for (const entry of after?.entries ?? [])
      if (!before?.entries.includes(entry)) rows.set(prefix + ENTRIES + entry + key, NO_BYTES);
    head.size += (after ? 1 : 0) - (before ? 1 : 0);
    head.bytes += (after?.weight ?? 0) - (before?.weight ?? 0);
    if (head.size === 0) this.#draft.removeHead(this.#name);
  }

  #weigh({ entries, key, value }: EncodedRow): number {
    const each = ROW_BYTES + this.#draft.owner.length + key.length;
    return entries.reduce((sum, entry) => sum + each + 2 * entry.length, each + value.length);
  }

  #admit(row: Partial<EncodedRow>, bytes: number): void {
    if (this.#writer) return this.#writer.admit({ table: this.#name, ...row }, bytes);
    throw new DecoraftError(
      'InvalidArgument',
      `only a command may change the table ${this.#where}; use a @cmd`,
    );
  }

  #assertBuilt(name: string, place: string): void {
    const [head, index] = [this.#head, this.#draft.identifyIndex(this.#name, name)];
    if (!head || head.built.includes(index)) return;
    if (this.size < REWRITTEN_PER_STEP) this.rewriteSome(REWRITTEN_PER_STEP);
    if (head.built.includes(index)) return;
    if (head.failedBehaviour === 0)
      throw new DecoraftError('Unavailable', `${place} is being built; retry later`);
    const remedy = 'find its error in the log of the leader, and deploy a release that accepts it';
    throw new DecoraftError('Internal', `${place} cannot be built, because a row has failed; ${remedy}`);
  }

  /** Makes a live query run again when this key is written. */
  #dependOn(key: RowKey): void {
    if (!this.#writer) this.#draft.store.watched.get(key);
  }
}
