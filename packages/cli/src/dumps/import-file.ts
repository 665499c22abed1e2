/** Reads a file of JSON Lines, and turns each of its rows into the fields of an instance, or into a row of a table. */
import { getErrorMessageWithoutCode } from 'decoraft/internal/base';
import {
  checkEntityKey,
  DEFAULT_GROUP,
  type ImportedData,
  type ImportedFields,
  type ImportedRows,
  type ImportedWhole,
  type ImportOrigin,
  type ImportTarget,
  isPlainObject,
  parseStateTypes,
  type StateTypes,
} from 'decoraft/internal/protocol';
import { checkImportedData, type toActivatedOperations } from 'decoraft/internal/features/replay';
import { stat } from 'node:fs/promises';
import {
  type Cells,
  COLUMN,
  Layout,
  readCell,
  readJson,
  type ReadValue,
  type TableDescription,
} from 'decoraft/internal/features/dump';
import type { Program } from 'decoraft/internal/node';
import { basename } from 'pathe';
import { UsageError } from '../command.js';
import { type Manifest, readLines } from './folder.js';
import {
  adaptCsvCell,
  adaptValue,
  assertNoMongoTag,
  findDigits,
  parseExactJson,
  tryParseJson,
} from './foreign-values.js';
import { describeHeader, type Header, matchHeader, type MatchedHeader } from './header.js';

/** A machine in one group of the cluster. */
export interface Target extends Omit<ImportTarget, 'definition'> {
  readonly group: string;
  readonly table: ReturnType<typeof toActivatedOperations>;
}

/** Checked data for one instance. */
export interface Item<Data = ImportedData> {
  /** The file and the line, for problems. */
  readonly place: string;
  /** The length of its JSON. */
  readonly length: number;
  readonly target: Target;
  /** Empty for a single machine. */
  readonly key: string;
  readonly data: Data;
  readonly origin: ImportOrigin | undefined;
  /** Whether an earlier import has stored it, whatever has happened to it since. */
  readonly isDone?: true;
}

/** A collection, or the rows that one of Decoraft's own tables has for a group. */
export interface Whole extends Pick<Item, 'place'> {
  readonly name: string;
  /** The group of the dump. */
  readonly group: string;
  readonly dumped: DumpedTable;
  /** Tells the wholes of one table and group apart. */
  readonly machine?: string | undefined;
  readonly whole: ImportedWhole;
}

/** One reading of all sources: the check, or the import itself. */
export interface Pass {
  /** @param group The group that the row names. */
  open(group: string, machine: string): Promise<Target>;
  /** Like {@link open}, also for a machine that takes no data. Returns `undefined` if the group lacks the machine. */
  find(group: string, machine: string): Promise<Target | undefined>;
  /** Whether the import has kept an instance that has other data. The check must have made the same call. */
  isKept(target: Target, key: string): boolean;
  /** Whether an earlier import has stored all instances of this table, so that their timers may have fired. */
  hasBegunTimers(dumped: DumpedTable): Promise<boolean>;
  /** Notes rows that cannot be imported. The reason follows the word "because", and names the remedy. */
  leaveOut(table: string, reason: string, count?: number): void;
  /** Notes any other part of a dump that an import cannot carry over. */
  noteLoss(sentence: string): void;
  /** Loads the user's classes, which only an older dump needs. */
  loadProgram(): Promise<Program>;
  /** Returns `undefined` if `work` throws, and reports that as a problem. */
  attempt<Result>(place: string, work: () => Result): Result | undefined;
  /** Whether there are enough problems to show. */
  isStopped(): boolean;
  showProgress(name: string, done: number, total: number): void;
}

/** The data for one machine, or one of Decoraft's own tables. */
export interface Source {
  readonly machine: string;
  /** The table or Map that receives the rows. Without it, each row has the fields of an instance. */
  readonly field: string | undefined;
  read(pass: Pass): AsyncIterable<Item | Whole>;
  /** Whether the import prints no line if the source has stored nothing. */
  readonly isSilent?: boolean;
  /** The parts with the timers of the instances that the last {@link read} has found. */
  readonly timers?: readonly Item[];
  /** Set if the source has timers. */
  readonly dumped?: DumpedTable;
}

export interface DumpedTable {
  readonly folder: string;
  readonly manifest: Manifest;
  readonly table: TableDescription;
}

export interface ImportFile {
  readonly path: string;
  /** The user's name for it, if `path` is a temporary file. */
  readonly name?: string;
  /** Precedes the number of a line in a problem. */
  readonly label: string;
  /** The origin of the values. A dump needs no conversion, and CSV has only texts. */
  readonly format: 'dump' | 'json' | 'select' | 'csv';
  /** Missing if each row names its own columns, as in JSON. */
  readonly header?: Header;
  /** The table that the file has, or from which it was selected. */
  readonly dumped?: DumpedTable | undefined;
  /** All dumped tables that the query has read. A row may stem from any of them. */
  readonly selected?: readonly DumpedTable[];
}

export interface Row extends Pick<Item, 'length' | 'place'> {
  readonly group: string;
  readonly cells: Cells;
}

export async function* readRows(
  pass: Pass,
  { dumped, format, label, path, name = basename(path) }: ImportFile,
): AsyncGenerator<Row, undefined> {
  const { size } = await stat(path);
  const table = format === 'dump' ? dumped?.table : undefined;
  if (table && hasSharedObjects(dumped!))
    pass.noteLoss(
      `${table.name}: each object that is stored in several places becomes a separate copy in each.`,
    );
  for await (const lines of readLines(path, table, (done) => pass.showProgress(name, done, size))) {
    for (const { number, text } of lines) {
      if (pass.isStopped()) return;
      const place = `${label}${number}`;
      const row = pass.attempt(place, () => parseRow(text, place, format));
      if (row) yield row;
    }
  }
}

/** The manifest of 1.0.0-rc.6 only has the warning. */
function hasSharedObjects({ manifest, table }: DumpedTable): boolean {
  return (
    table.hasSharedObjects ??
    manifest.warnings.some((line) => line.startsWith(`${table.name} has objects that`))
  );
}

function parseRow(text: string, place: string, format: ImportFile['format']): Row {
  const cells = format === 'json' ? parseExactJson(text) : tryParseJson(text);
  // The error of the parser would quote the line, which may have a secret.
  if (!isPlainObject(cells))
    throw new Error(`this is not a complete JSON object; ${adviseOnLine(text.trim())}`);
  return { place, length: text.length, cells, group: readText(cells, COLUMN.group) ?? DEFAULT_GROUP };
}

function adviseOnLine(line: string): string {
  if (line.startsWith('[')) return 'write one object per line, or give a file with an array the ending .json';
  if (!line.startsWith('{')) return 'remove titles and comments, or give a file of CSV the ending .csv';
  if (line.endsWith(',')) return 'remove the comma at the end of the line';
  if (line.includes('\r')) return 'end each line with LF or CRLF, not with a carriage return alone';
  return 'write one object per line, with double quotes around names, texts, NaN and Infinity, and no comma before } or ]';
}

export interface Receiver extends Pick<Source, 'field' | 'machine'> {
  /** The column with the key of the entity, in place of Decoraft's own. */
  readonly keyColumn: string | undefined;
}

/** Each row of the file is stored or kept on its own. */
export function createFileSource(file: ImportFile, receiver: Receiver): Source {
  const { field, machine } = receiver;
  /** By the group that a row names. */
  const readers = new Map<string, RowReader>();
  async function createReader(pass: Pass, target: Target): Promise<RowReader> {
    const { dumped, format, selected = dumped ? [dumped] : [] } = file;
    const { activated, state } = target.table;
    if (target.isCollection) throw createPartialCollectionError(machine);
    for (const each of selected) {
      const version = await getDumpedVersion(each, target, pass);
      if (version !== activated.version)
        throw new Error(
          `${each.table.name} has version ${version} of ${machine}, but the cluster runs version ${activated.version}; ` +
            'import the folder of the dump, which migrates it',
        );
    }
    const hasSameLayout = format === 'dump' && dumped?.table.field === field;
    return new RowReader(file, receiver, target, (hasSameLayout && dumped?.table.state) || state!);
  }
  return {
    machine,
    field,
    async *read(pass) {
      for await (const row of readRows(pass, file)) {
        const { group, place } = row;
        if (!readers.has(group))
          readers.set(group, await createReader(pass, await pass.open(group, machine)));
        const item = pass.attempt(place, () => checkRow(readers.get(group)!.read(row), file));
        if (item) yield item;
      }
      if (!file.header || readers.size > 0) return;
      // The only line of a file might be a row, and not its header.
      const target = await pass.find(DEFAULT_GROUP, machine);
      if (target && target.obstacle === undefined) await createReader(pass, target);
    },
  };
}

/** The check of types says null where the user sees an empty cell. */
function checkRow(item: Item, { header }: ImportFile): Item {
  try {
    return checkItem(item);
  } catch (cause) {
    const problem = getErrorMessageWithoutCode(cause);
    if (!header || !problem.endsWith('got null')) throw cause;
    throw new Error(`${problem}; fill in the empty cell, or replace it in --sql with coalesce`, { cause });
  }
}

export function createPartialCollectionError(machine: string): UsageError {
  const problem = `${machine} is a collection, which only takes all its data at once`;
  return new UsageError(
    `${problem}; import the folder of a dump that has all its tables, or call its commands`,
  );
}

export function checkItem<Checked extends Pick<Item, 'data' | 'key' | 'target'>>(item: Checked): Checked {
  checkImportedData(item.target.table, item.key || undefined, item.data);
  return item;
}

/** Returns the version of the target whose meaning the rows have. Throws if that is unknown, or newer than the target. */
export async function getDumpedVersion(
  { folder, manifest, table }: DumpedTable,
  target: Target,
  pass: Pass,
): Promise<number> {
  const { activated, machine: className, name, names = [name] } = target.table;
  // The versions of another class say nothing about this one.
  if (!names.includes(table.machine) && (table.className ?? className) !== className)
    return activated.version;
  const tables = manifest.tables.filter(({ machine }) => machine === table.machine);
  const version = table.version ?? tables[0]!.version ?? (await inferVersion(tables, target, pass));
  if (version === undefined)
    throw new Error(
      `the dump does not record its version of ${table.machine}, whose migrations may have changed the meaning of its fields; ` +
        `add "version": ${activated.version} to the table ${tables[0]!.name} in the manifest.json of ${folder} if the dumped ` +
        'cluster had run all of them, or else its lower version',
    );
  if (Number.isInteger(version) && version >= 1 && version <= activated.version) return version;
  throw new Error(
    `the dump has version ${version} of ${table.machine}, but the cluster runs version ${activated.version}; ` +
      'deploy the release of the dump first',
  );
}

/** A dump of 1.0.0-rc.3 records no version. Returns the only one that has all its fields, if there is such a version. */
async function inferVersion(
  tables: readonly TableDescription[],
  { group, table }: Target,
  pass: Pass,
): Promise<number | undefined> {
  const { activated: definition } = table;
  if (definition.version === 1) return 1;
  const ownColumns: readonly string[] = Object.values(COLUMN);
  const names = tables
    .flatMap(({ columns, field }) => field ?? Object.keys(columns))
    .filter((name) => !ownColumns.includes(name));
  const fits = ({ fields }: StateTypes): boolean => names.every((name) => Object.hasOwn(fields, name));
  const versions = fits(table.state!) ? [definition.version] : [];
  try {
    const program = await pass.loadProgram();
    for (let version = 1; version < definition.version; version++)
      if (fits(program.openImportMigration({ group, version, definition }).state)) versions.push(version);
  } catch {
    // Without its release, a version cannot be ruled out.
    return undefined;
  }
  return versions.length === 1 ? versions[0] : undefined;
}

const readForeignValue: ReadValue = (cell, type) => readJson(adaptValue(cell, type), type);

const VALUE_READERS: Record<ImportFile['format'], ReadValue> = {
  dump: readJson,
  json: readForeignValue,
  select: readForeignValue,
  csv: (cell, type) => readJson(adaptCsvCell(cell, type), type),
};

export class RowReader {
  readonly #file: ImportFile;
  readonly #field: string | undefined;
  readonly #target: Target;
  readonly #layout: Layout;
  readonly #keyColumn: string;
  readonly #renamed: MatchedHeader['renamed'] | undefined;
  /** Such a column is only stored if the class has a field of its name. */
  readonly #addressColumns: string[] = [COLUMN.group, COLUMN.owner];

  /** @throws UsageError if the types have no such table, and Error if the header does not fit them. */
  constructor(
    file: ImportFile,
    { field, keyColumn = COLUMN.key, machine }: Receiver,
    target: Target,
    state: StateTypes,
  ) {
    const schemas = parseStateTypes(state);
    const layout = field === undefined ? Layout.ofFields(schemas) : Layout.ofRows(schemas, field);
    if (!layout) throw new UsageError(`${machine} has no table or Map ${field}; name another with --into`);
    this.#file = file;
    this.#field = field;
    this.#target = target;
    this.#layout = layout;
    const matched = file.header && matchHeader(file.header, layout, target.hasKeys ? keyColumn : undefined);
    this.#renamed = matched?.renamed;
    this.#keyColumn = matched?.keyColumn ?? keyColumn;
    if (target.hasKeys) this.#addressColumns.push(this.#keyColumn);
    if (layout.rowKey) this.#addressColumns.push(COLUMN.row);
  }

  /** Throws an error that names the column. Does not check the types. */
  read({ cells: given, length, place }: Row): Item<ImportedFields | ImportedRows> {
    const cells = this.#rename(given);
    const field = this.#field;
    const target = this.#target;
    const key = target.hasKeys ? this.#readKey(cells) : '';
    const value = this.#layout.read(cells, this.#addressColumns, VALUE_READERS[this.#file.format]);
    const owner = readText(cells, COLUMN.owner);
    const data: ImportedData =
      field === undefined
        ? { kind: 'fields', fields: value as Cells, owner }
        : { kind: 'rows', field, rows: [[this.#readRowKey(cells), value]], owner };
    return { place, length, target, key, data, origin: this.#findOrigin(cells, owner) };
  }

  #rename(cells: Cells): Cells {
    const renamed = this.#renamed;
    if (!renamed?.size) return cells;
    return Object.fromEntries(Object.entries(cells).map(([name, cell]) => [renamed.get(name) ?? name, cell]));
  }

  #findOrigin(cells: Cells, owner: string | undefined): ImportOrigin | undefined {
    const { dumped, selected = [] } = this.#file;
    if (!dumped) return undefined;
    return {
      dumpedMs: Math.min(...[dumped, ...selected].map(({ manifest }) => manifest.timeMs)),
      machine: dumped.table.machine,
      key: readText(cells, COLUMN.key) ?? '',
      owner,
    };
  }

  #readKey(cells: Cells): string {
    const column = this.#keyColumn;
    if (cells[column] === undefined) {
      const found = describeHeader({ names: Object.keys(cells) });
      throw new Error(`${column}: is missing; name the column with the key of the entity in --key. ${found}`);
    }
    const key = readText(cells, column);
    if (!key) throw new Error(`${column}: is empty; give the row a key, or remove it if it is not data`);
    checkEntityKey(column, key);
    return key;
  }

  #readRowKey(cells: Cells): unknown {
    const { row } = COLUMN;
    const type = this.#layout.rowKey!;
    if (cells[row] === undefined)
      throw new Error(`${row}: is missing; name the key of the row in --sql, as in: select id as ${row}`);
    return readCell(cells, row, type, VALUE_READERS[this.#file.format]);
  }
}

function readText(cells: Cells, column: string): string | undefined {
  const cell = cells[column] ?? undefined;
  if (cell === undefined || typeof cell === 'string') return cell;
  assertNoMongoTag(cell, `${column}: `);
  const digits = findDigits(cell) ?? '';
  if (/^-?\d+$/.test(digits)) return digits;
  throw new Error(
    `${column}: must be a text, or a whole number without a point${digits && `, got ${digits}`}`,
  );
}
