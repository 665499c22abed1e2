/**
 * A *rewrite* writes each row of one table again. Before a switch, that adds the entries of staged indexes. After it,
 * that stores the migrated values, and drops the entries of removed indexes. The head of the table keeps the progress.
 */
import { DecoraftError, getErrorMessageWithoutCode, rethrowFault, type RowKey } from '../../../base/index.js';
import { getRangeAfter, type MachineRow, toPrefixRange } from '../../../rows/index.js';
import { reportBug } from '../../fields/bugs.js';
import { encodeRow } from '../../fields/table-fields.js';
import type { CallFailed } from '../../supervision/user-calls.js';
import { UNBUILT, VALUES } from '../keys.js';
import { decodeStoredRow, readContent } from './row-content.js';
import { formatEncodedKey, type TableRows } from './table-rows.js';

export interface RewriteOptions {
  /** Receives the first row for which the user's code throws. Such rows stay as they are. */
  readonly onFailure: typeof reportFailedRow;
  /** Fails each row with this error, and runs no code of the user. */
  readonly failure?: CallFailed | undefined;
}

/**
 * Continues the rewrite of a table, if one is pending.
 *
 * @returns The part of the budget that is used. A large last row may exceed the budget.
 */
export function rewriteRows(
  table: TableRows,
  budget: number,
  { failure, onFailure }: RewriteOptions,
): number {
  const { head, tables } = table;
  if (head?.rewriteAfter === undefined || budget <= 0) return 0;
  const { rewriteAfter, rows, used } = takeRows(table, scanAfter(table, head.rewriteAfter, budget), budget);
  let { failedBehaviour } = head;
  for (const before of rows) {
    const key = table.getPosition(before, VALUES);
    try {
      if (failure) throw failure;
      rewriteRow(table, key, before);
    } catch (thrown) {
      rethrowFault();
      if (failedBehaviour === 0) onFailure(table, key, thrown);
      failedBehaviour = tables.store.behaviour;
    }
  }
  const isFinished = rewriteAfter === undefined && failedBehaviour === 0;
  const { version } = isFinished ? tables.machine : head;
  tables.setHead({ ...head, rewriteAfter, failedBehaviour, version });
  return used;
}

/** Like {@link rewriteRows}, for a table with staged indexes. Changes no value, and runs no code of the active release. */
export function buildNextRows(table: TableRows, budget: number): number {
  const after = table.head?.rewriteAfter;
  if (after === undefined || budget <= 0) return 0;
  const { rewriteAfter, rows, used } = takeRows(table, scanAfter(table, after, budget), budget);
  table.build(rows);
  table.tables.setHead({ ...table.head!, rewriteAfter });
  return used;
}

/** Like {@link buildNextRows}, for the rows that commands have written. */
export function buildWrittenRows(table: TableRows, budget: number): number {
  if (!table.head || budget <= 0) return 0;
  const { rows, used } = takeRows(table, scanWritten(table, budget), budget);
  table.build(rows);
  return used;
}

function rewriteRow(table: TableRows, key: RowKey, before: MachineRow): void {
  const { field, place } = table;
  const row = table.toStoredRow(encodeRow(field, key, table.readValue(readContent(before)), place));
  table.replace(key, before, { ...row, weight: decodeStoredRow(before.value).weight });
}

/** Makes the leader log the error of a row that could not be migrated. */
export function reportFailedRow({ name, tables }: TableRows, key: RowKey, thrown: unknown): void {
  reportBug(tables.machine, name, thrown);
  const message = `${name}.get(${formatEncodedKey(key)}): ${getErrorMessageWithoutCode(thrown)}`;
  tables.store.reportRow(tables.machine, DecoraftError.from(thrown).code, message);
}

function scanAfter(table: TableRows, after: RowKey, expectedCount: number): Iterable<MachineRow> {
  return table.scan(getRangeAfter(toPrefixRange(VALUES), VALUES + after), expectedCount);
}

function* scanWritten(table: TableRows, limit: number): Iterable<MachineRow> {
  for (const key of table.indexRows.listSuffixes(UNBUILT, limit)) yield table.find(key)!;
}

/** Collects the first rows of a scan. They are read first, because no row may be written during a scan. */
function takeRows(table: TableRows, scan: Iterable<MachineRow>, budget: number) {
  const { sweeps, tables } = table.draft.store.core.semantics;
  const rows: MachineRow[] = [];
  let used = 0;
  for (const row of scan) {
    rows.push(row);
    // A small row costs 1. A large row costs more, so that a round rewrites about `bytesPerRound`.
    used += Math.ceil((sweeps.fast.budget * row.value.length) / tables.bytesPerRound);
    if (used >= budget) return { rows, used, rewriteAfter: table.getPosition(row, VALUES) };
  }
  return { rows, used, rewriteAfter: undefined };
}
