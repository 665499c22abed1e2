/**
 * Reads whole instances from a dump: the fields of each with its rows and timers, migrated to the cluster's version.
 * All files of a machine list its instances in the same order, so they are read side by side.
 */
import { getErrorMessageWithoutCode } from 'decoraft/internal/base';
import { COLUMN, type ImportMigration, TIMERS } from 'decoraft/internal/features/dump';
import {
  canonicalKey,
  type ImportedFields,
  type ImportedPart,
  type ImportedRows,
  type ImportedTimer,
} from 'decoraft/internal/protocol';
import { decodeImportedData, encodeImportedData, hashImportedPart } from 'decoraft/internal/features/replay';
import {
  checkItem,
  createPartialCollectionError,
  type DumpedTable,
  getDumpedVersion,
  type ImportFile,
  type Item,
  type Pass,
  readRows,
  type Receiver,
  type Row,
  RowReader,
  type Source,
  type Target,
  type Whole,
} from './import-file.js';

/** A part ends when it has this many rows or timers, or when their JSON has this length. */
const PART_ROWS = 500;
const PART_LENGTH = 2 ** 19;
/** The timers of 1.0.0-rc.3 have no IDs in a dump. Their new ones must differ from all that a field may store. */
const FIRST_SPARE_TIMER_ID = 2 ** 40;

export interface DumpFile extends ImportFile {
  readonly dumped: DumpedTable;
}

interface DumpSourceOptions extends Omit<Receiver, 'field'> {
  readonly fields: DumpFile;
  readonly tables: readonly DumpFile[];
  readonly timers: DumpFile | undefined;
  /** See `ImportedPart.holdsTimers`. */
  readonly holdsTimers: boolean;
}

interface Conversion {
  readonly migration: ImportMigration | undefined;
  readonly readers: ReadonlyMap<DumpFile, RowReader>;
}

/** The open file of a table, with its next row. */
interface Cursor {
  readonly file: DumpFile;
  readonly field: string;
  readonly rows: AsyncGenerator<Row, undefined>;
  next: Row | undefined;
}

interface DumpedTimer extends Pick<Row, 'length' | 'place'> {
  readonly timer: ImportedTimer;
}

export class DumpSource implements Source {
  readonly machine: string;
  readonly field = undefined;
  readonly dumped: DumpedTable;
  timers: Item[] = [];
  readonly #options: DumpSourceOptions;
  readonly #conversions = new Map<Target, Conversion>();

  constructor(options: DumpSourceOptions) {
    this.machine = options.machine;
    this.dumped = options.fields.dumped;
    this.#options = options;
  }

  async *read(pass: Pass): AsyncGenerator<Item | Whole> {
    const { fields, tables } = this.#options;
    const timers = await this.#readTimers(pass);
    const mayHaveFired = timers.size > 0 && (await pass.hasBegunTimers(this.dumped));
    const cursors: Cursor[] = [];
    this.timers = [];
    try {
      for (const file of tables) {
        const rows = readRows(pass, file);
        cursors.push({ file, field: file.dumped.table.field!, rows, next: (await rows.next()).value });
      }
      for await (const row of readRows(pass, fields)) {
        const own = timers.get(toAddress(row, COLUMN.key)) ?? [];
        for await (const read of this.#readInstance(pass, row, cursors, own)) {
          // A timer may have destroyed its entity, and would fire again in a new one.
          yield mayHaveFired && own.length > 0 && !('whole' in read) ? { ...read, isDone: true } : read;
        }
        // An instance with a problem leaves its rows, and so does a table that a migration drops.
        for (const cursor of cursors) while (await takeRow(cursor, row));
      }
      const orphan = cursors.find(({ next }) => next)?.next;
      if (orphan && !pass.isStopped())
        throw new Error(
          `${orphan.place}: ${fields.dumped.table.name} lacks the entity of this row, or has another order; ` +
            'remove the row, or restore the order of the dump',
        );
    } finally {
      for (const { rows } of cursors) await rows.return(undefined);
    }
  }

  async *#readInstance(
    pass: Pass,
    row: Row,
    cursors: readonly Cursor[],
    timers: readonly DumpedTimer[],
  ): AsyncGenerator<Item | Whole> {
    const target = await pass.open(row.group, this.machine);
    const { migration, readers } = await this.#openConversion(pass, target);
    const item = pass.attempt(
      row.place,
      () => readers.get(this.#options.fields)!.read(row) as Item<ImportedFields>,
    );
    if (!item) return;
    const readOwnRows = async function* (cursor: Cursor): AsyncGenerator<Item<ImportedRows>> {
      for (let own = await takeRow(cursor, row); own; own = await takeRow(cursor, row)) {
        const read = pass.attempt(own.place, () => readers.get(cursor.file)!.read(own));
        if (read) yield read as Item<ImportedRows>;
      }
    };

    const fields = { ...item.data.fields };
    for (const cursor of cursors.filter(
      ({ field }) => target.isCollection ?? migration?.maps.includes(field),
    )) {
      const map = new Map<unknown, unknown>();
      for await (const { data } of readOwnRows(cursor)) map.set(...data.rows[0]!);
      fields[cursor.field] = map;
    }
    const head = pass.attempt(
      row.place,
      () => checkItem({ ...item, data: convertFields(migration, item.key, fields) }).data,
    );
    if (!head) return;
    if (target.isCollection) {
      yield this.#joinCollection(row, Object.keys(fields), {
        ...head,
        timers: timers.map(({ timer }) => timer),
      });
      return;
    }

    const carried = cursors.flatMap((cursor) => {
      const field = migration ? migration.tables.get(cursor.field) : cursor.field;
      return field === undefined ? [] : { cursor, field };
    });
    const chain = new PartChain(
      item,
      head.fields,
      [...head.tables, ...carried].map(({ field }) => field),
      this.#options.holdsTimers,
    );
    for (const { field, rows } of head.tables)
      for (const entry of rows)
        yield* chain.addRow(field, entry, encodeImportedData({ kind: 'rows', field, rows: [entry] }).length);
    for (const { cursor, field } of carried) {
      for await (const own of readOwnRows(cursor)) {
        const checked = pass.attempt(own.place, () =>
          checkItem({ ...item, data: convertRows(migration, { ...own.data, field }) }),
        );
        if (checked) yield* chain.addRow(field, checked.data.rows[0]!, own.length);
      }
    }
    yield chain.endRows({ isLast: timers.length === 0 });

    for (const { length, place, timer } of timers.toSorted(
      (one, other) => one.timer.dueMs - other.timer.dueMs,
    )) {
      pass.attempt(place, () => checkItem({ ...item, data: { ...EMPTY_PART, timers: [timer] } }));
      this.timers.push(...chain.addTimer(timer, length));
    }
    if (timers.length > 0) this.timers.push(chain.endTimers());
  }

  /** @param readFields The fields that the files have had, before any migration. */
  #joinCollection({ group, place }: Row, readFields: readonly string[], part: ImportedPart): Whole {
    const { dumped } = this.#options.fields;
    if (Object.keys(dumped.table.state?.fields ?? {}).some((field) => !readFields.includes(field)))
      throw createPartialCollectionError(this.machine);
    const maps = part.tables.map(({ field, rows }) => [field, new Map(rows)]);
    const joined = { ...part.fields, ...Object.fromEntries(maps) };
    const fields = dumped.table.className === 'ReplicatedSet' ? renewSetKeys(joined) : joined;
    return { name: this.machine, group, place, dumped, whole: { ...part, fields, tables: [] } };
  }

  /** Returns the timers by the address of their instance. */
  async #readTimers(pass: Pass): Promise<ReadonlyMap<string, readonly DumpedTimer[]>> {
    const { fields, timers: file } = this.#options;
    const timers = new Map<string, DumpedTimer[]>();
    let spareId = FIRST_SPARE_TIMER_ID;
    for await (const row of file ? readRows(pass, file) : []) {
      const { cells } = row;
      if (cells['machine'] !== fields.dumped.table.machine) continue;
      const read = pass.attempt(
        row.place,
        () => TIMERS.read(cells, [COLUMN.group]) as Record<string, unknown>,
      );
      if (!read) continue;
      const { args, command, due, id = spareId++, principal } = read;
      const timer = { id, dueMs: Number(due), command, args, principal } as ImportedTimer;
      const address = toAddress(row, 'key');
      if (!timers.has(address)) timers.set(address, []);
      timers.get(address)!.push({ place: row.place, length: row.length, timer });
    }
    return timers;
  }

  async #openConversion(pass: Pass, target: Target): Promise<Conversion> {
    const known = this.#conversions.get(target);
    if (known) return known;
    const { fields, keyColumn, machine, tables } = this.#options;
    const version = await getDumpedVersion(fields.dumped, target, pass);
    const migration =
      version < target.table.activated.version ? await this.#openMigration(pass, target, version) : undefined;
    // A later release may have widened a type, and would then read the text of a Date as a string.
    const state = fields.dumped.table.state ?? migration?.state ?? target.table.state!;
    const readers = [fields, ...tables].map((file) => {
      const receiver = {
        machine,
        field: file.dumped.table.field,
        keyColumn: file === fields ? keyColumn : undefined,
      };
      return [file, new RowReader(file, receiver, target, state)] as const;
    });
    const conversion = { migration, readers: new Map(readers) };
    this.#conversions.set(target, conversion);
    return conversion;
  }

  async #openMigration(
    pass: Pass,
    { group, table: { activated } }: Target,
    version: number,
  ): Promise<ImportMigration> {
    const { machine, tables } = this.#options;
    try {
      const migration = (await pass.loadProgram()).openImportMigration({
        group,
        version,
        definition: activated,
      });
      const missing = migration.maps.find((map) => !tables.some(({ dumped }) => dumped.table.field === map));
      if (missing !== undefined) throw new Error(`its Map ${missing} is missing; import the whole folder`);
      return migration;
    } catch (cause) {
      const problem = `cannot migrate the dump of ${machine} from version ${version} to ${activated.version}`;
      throw new Error(`${problem}: ${getErrorMessageWithoutCode(cause)}`, { cause });
    }
  }
}

const EMPTY_PART: ImportedPart = { kind: 'part', fields: {}, tables: [], timers: [] };

const toAddress = ({ cells, group }: Row, keyColumn: string): string =>
  JSON.stringify([group, cells[keyColumn]]);

/** A set keeps each value under its `canonicalKey`, and 1.0.0-rc.4 had another one for texts. */
function renewSetKeys(fields: ImportedPart['fields']): ImportedPart['fields'] {
  const renew = (field: string): Map<string, unknown> =>
    new Map(
      Array.from((fields[field] as Map<string, unknown>).values(), (value) => [canonicalKey(value), value]),
    );
  return { ...fields, byKey: renew('byKey'), cleared: renew('cleared') };
}

/** Returns the next row of a table, if it belongs to the instance. */
async function takeRow(cursor: Cursor, instance: Row): Promise<Row | undefined> {
  const row = cursor.next;
  if (row?.group !== instance.group || row.cells[COLUMN.key] !== instance.cells[COLUMN.key]) return undefined;
  cursor.next = (await cursor.rows.next()).value;
  return row;
}

function convertFields(
  migration: ImportMigration | undefined,
  key: string,
  fields: ImportedFields['fields'],
): ImportedPart {
  if (!migration) return { ...EMPTY_PART, fields };
  const converted = migration.convertFields(key || undefined, encodeImportedData({ kind: 'fields', fields }));
  return decodeImportedData(converted) as ImportedPart;
}

function convertRows(migration: ImportMigration | undefined, rows: ImportedRows): ImportedRows {
  return migration
    ? (decodeImportedData(migration.convertRows(encodeImportedData(rows))) as ImportedRows)
    : rows;
}

type Entry = ImportedRows['rows'][number];

/** Cuts an instance into linked parts: see `ImportedPart`. Equal input must lead to equal links. */
class PartChain {
  readonly #item: Item;
  readonly #sizes: Map<string, number>;
  readonly #holdsTimers: boolean;
  /** The content of the open part. */
  #start: Pick<ImportedPart, 'fields' | 'link' | 'owner'>;
  #rows: { readonly field: string; readonly entry: Entry }[] = [];
  #timers: ImportedTimer[] = [];
  #length: number;

  constructor(item: Item, fields: ImportedPart['fields'], tables: readonly string[], holdsTimers: boolean) {
    this.#item = item;
    this.#holdsTimers = holdsTimers;
    this.#sizes = new Map(tables.map((field) => [field, 0]));
    this.#start = { fields, owner: item.data.owner };
    this.#length = item.length;
  }

  /** Returns the previous part, if that is full. */
  addRow(field: string, entry: Entry, length: number): readonly Item[] {
    const full = this.#makeRoom(length);
    this.#rows.push({ field, entry });
    this.#sizes.set(field, this.#sizes.get(field)! + 1);
    return full;
  }

  endRows({ isLast }: { readonly isLast: boolean }): Item {
    return this.#endPart(isLast, this.#sizes);
  }

  /** Like {@link addRow}. Must follow {@link endRows}. */
  addTimer(timer: ImportedTimer, length: number): readonly Item[] {
    const full = this.#makeRoom(length);
    this.#timers.push(timer);
    return full;
  }

  endTimers(): Item {
    return this.#endPart(true);
  }

  #makeRoom(length: number): readonly Item[] {
    const isFull = this.#rows.length + this.#timers.length >= PART_ROWS || this.#length >= PART_LENGTH;
    const full = isFull ? [this.#endPart(false)] : [];
    this.#length += length;
    return full;
  }

  #endPart(isLast: boolean, sizes?: ImportedPart['sizes']): Item {
    const tables = Array.from(this.#sizes.keys(), (field) => ({
      field,
      rows: this.#rows.filter((row) => row.field === field).map(({ entry }) => entry),
    }));
    const part: ImportedPart = { kind: 'part', ...this.#start, tables, sizes, timers: this.#timers };
    const next = isLast ? undefined : hashImportedPart(part);
    const hold = this.#holdsTimers && part.timers.length > 0 && ({ holdsTimers: true } as const);
    const item = { ...this.#item, length: this.#length, data: { ...part, next, ...hold } };
    this.#start = { fields: {}, link: next };
    this.#rows = [];
    this.#timers = [];
    this.#length = 0;
    return item;
  }
}
