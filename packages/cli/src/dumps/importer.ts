/** Reads each file twice: first to check all rows, and then to send them. So a wrong type changes nothing. */
import { getErrorMessageWithoutCode } from 'decoraft/internal/base';
import { DEFAULT_GROUP, type ImportStatus, toJson } from 'decoraft/internal/protocol';
import { COLUMN, encodeImportedData, type ImportDestination } from 'decoraft/internal/replay';
import { stat } from 'node:fs/promises';
import { basename, relative } from 'node:path';
import type { Invocation } from '../history/history-command.js';
import { type CheckedRow, type ImportFile, type KeyColumns, readRows, RowReader } from './import-file.js';

const MAX_PROBLEMS = 20;
/** Bounds the memory. A later key that occurs twice counts as existing data when it is stored. */
const MAX_COMPARED_KEYS = 1_000_000;
/** The rows that are sent together. Two such windows are in flight. */
const WINDOW_ROWS = 500;
const WINDOW_BYTES = 2 ** 20;
/** Errors with these codes concern one row. Any other ends the import. */
const ROW_ERRORS: readonly unknown[] = ['AlreadyExists', 'InvalidArgument', 'CommandRejected', 'Internal'];

export interface ImporterFlags extends KeyColumns {
  readonly group?: string;
  readonly overwrite?: true;
  readonly skipExisting?: true;
}

export type Counts = Record<ImportStatus | 'erased since the dump', number>;

interface Row extends CheckedRow {
  readonly line: number;
  readonly group: string;
}

export class Importer {
  /** Each names its file and line. The import stops after about {@link MAX_PROBLEMS}. */
  readonly problems: string[] = [];
  readonly #invocation: Invocation<ImporterFlags>;
  readonly #destination: ImportDestination;
  /** By path and group. */
  readonly #readers = new Map<string, RowReader>();

  constructor(invocation: Invocation<ImporterFlags>, destination: ImportDestination) {
    this.#invocation = invocation;
    this.#destination = destination;
  }

  async check(file: ImportFile): Promise<void> {
    const firstLines = new Map<string, number>();
    for await (const window of this.#readWindows(file, 'checking')) {
      // A dump has each key once.
      for (const { data, group, key, line } of file.table ? [] : window) {
        const id = toJson([group, key, data.kind === 'rows' && data.rows[0]![0]]);
        const first = firstLines.get(id);
        if (first !== undefined)
          this.#addProblem(file, line, `has the same key as line ${first}; remove one, or check --key`);
        else if (firstLines.size < MAX_COMPARED_KEYS) firstLines.set(id, line);
      }
    }
  }

  async store(file: ImportFile): Promise<Counts> {
    const counts = { created: 0, replaced: 0, unchanged: 0, kept: 0, 'erased since the dump': 0 };
    let previous: Promise<unknown> | undefined;
    for await (const window of this.#readWindows(file, 'importing')) {
      const sending = Promise.all(joinRows(window).map((rows) => this.#send(file, rows, counts)));
      // It may fail before the next round awaits it.
      sending.catch(() => undefined);
      await previous;
      await this.#destination.drain?.();
      previous = sending;
    }
    await previous;
    return counts;
  }

  /** Yields the valid rows, and notes the problems of the others. */
  async *#readWindows(file: ImportFile, step: string): AsyncGenerator<readonly Row[]> {
    const { options, showProgress, signal } = this.#invocation;
    const { size: total } = await stat(file.path);
    let window: Row[] = [];
    let windowStart = 0;
    let readBytes = 0;
    for await (const { line, readCells } of readRows(file, (bytes) => (readBytes = bytes))) {
      if (this.problems.length >= MAX_PROBLEMS) return;
      const cells = this.#attempt(file, line, readCells);
      if (!cells) continue;
      const group = options.group ?? (cells[COLUMN.group] as string | undefined) ?? DEFAULT_GROUP;
      const reader = await this.#open(file, group);
      const row = this.#attempt(file, line, () => reader.read(cells));
      if (row) window.push({ line, group, ...row });
      if (window.length < WINDOW_ROWS && readBytes - windowStart < WINDOW_BYTES) continue;
      signal.throwIfAborted();
      showProgress({ step, group: basename(file.path), done: readBytes, total });
      yield window;
      window = [];
      windowStart = readBytes;
    }
    yield window;
  }

  async #open(file: ImportFile, group: string): Promise<RowReader> {
    const id = `${group} ${file.path}`;
    if (!this.#readers.has(id)) {
      const target = await this.#destination.begin(group, file.machine);
      this.#readers.set(id, new RowReader(file, target, this.#invocation.options));
    }
    return this.#readers.get(id)!;
  }

  /** Sends rows of one instance as one command. */
  async #send(file: ImportFile, rows: readonly Row[], counts: Counts): Promise<void> {
    const { overwrite: overwrites = false, skipExisting } = this.#invocation.options;
    const { data, group, key, line, origin } = rows[0]!;
    const joined =
      data.kind === 'rows' ? { ...data, rows: rows.flatMap((row) => (row.data as typeof data).rows) } : data;
    try {
      const result = await this.#destination.store({
        group,
        machine: file.machine,
        key,
        data: encodeImportedData(joined),
        overwrites,
        origin,
      });
      if (result === 'erased') {
        counts['erased since the dump'] += rows.length;
        return;
      }
      for (const [at, status] of result.entries()) {
        counts[status] += 1;
        if (status === 'kept' && !skipExisting)
          this.#addProblem(file, rows[at]!.line, describeConflict(file, rows[at]!));
      }
    } catch (thrown) {
      // A dry run may throw the errors of another copy of Decoraft.
      if (!ROW_ERRORS.includes(Object(thrown).code)) throw thrown;
      if (rows.length === 1) return this.#addProblem(file, line, getErrorMessageWithoutCode(thrown));
      // The command has changed nothing. Single rows show which one is to blame.
      await Promise.all(rows.map((row) => this.#send(file, [row], counts)));
    }
  }

  #attempt<Result>(file: ImportFile, line: number, work: () => Result): Result | undefined {
    try {
      return work();
    } catch (thrown) {
      this.#addProblem(file, line, getErrorMessageWithoutCode(thrown));
      return undefined;
    }
  }

  #addProblem({ path }: ImportFile, line: number, problem: string): void {
    if (this.problems.length < MAX_PROBLEMS)
      this.problems.push(`${relative(this.#invocation.terminal.cwd, path)}:${line}: ${problem}`);
  }
}

/** Returns the rows of each command. The rows of one table share a command if they have the same origin. */
function joinRows(window: readonly Row[]): readonly (readonly Row[])[] {
  const commands = new Map<unknown, Row[]>();
  for (const row of window) {
    const id = row.data.kind === 'rows' ? JSON.stringify([row.group, row.key, row.origin?.key]) : row;
    if (!commands.has(id)) commands.set(id, []);
    commands.get(id)!.push(row);
  }
  return [...commands.values()];
}

function describeConflict({ field, machine }: ImportFile, { key }: Row): string {
  const instance = key === '' ? machine : `${machine}[${JSON.stringify(key)}]`;
  const subject = field === undefined ? instance : `this row of ${instance}.${field}`;
  return `${subject} already exists with other data; add --overwrite or --skip-existing`;
}
