/**
 * A *rewrite* reads each row of one table after a release, and writes it again with the active code. That stores the
 * migrated value, and adds the entries of new indexes. The head of the table keeps the progress.
 */
import { DecoraftError, getErrorMessageWithoutCode, rethrowFault, type RowKey } from '../../../base/index.js';
import { decodeKey, getRangeAfter, type MachineRow, toPrefixRange } from '../../../rows/index.js';
import { reportBug } from '../../fields/bugs.js';
import { encodeRow } from '../../fields/table-fields.js';
import type { CallFailed } from '../../replica/execution/user-calls.js';
import { VALUES } from '../keys.js';
import { decodeStoredRow, readContent } from './row-content.js';
import type { TableRows } from './table-rows.js';

export interface RewriteOptions {
  /**
   * Receives the first row for which the user's code throws. Such rows stay as they are, and the new indexes of the
   * table stay unavailable. Without this option, the rewrite throws that error.
   */
  readonly onFailure?: typeof reportFailedRow;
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
  { failure, onFailure }: RewriteOptions = {},
): number {
  const { head, indexes, tables } = table;
  if (head?.rewriteAfter === undefined || budget <= 0) return 0;
  const { rows, used } = takeRows(table, head.rewriteAfter, budget);
  let { failedBehaviour } = head;
  for (const before of rows) {
    const key = table.getPosition(before, VALUES);
    try {
      if (failure) throw failure;
      rewriteRow(table, key, before);
    } catch (thrown) {
      rethrowFault();
      if (!onFailure) throw thrown;
      if (failedBehaviour === 0) onFailure(table, key, thrown);
      failedBehaviour = tables.store.behaviour;
    }
  }
  const hasReachedEnd = used < budget;
  const rewriteAfter = hasReachedEnd ? undefined : table.getPosition(rows.at(-1)!, VALUES);
  const finished = { builtIndexes: indexes.all.map(({ id }) => id), version: tables.machine.version };
  const isFinished = hasReachedEnd && failedBehaviour === 0;
  tables.setHead({ ...head, rewriteAfter, failedBehaviour, ...(isFinished && finished) });
  return used;
}

function rewriteRow(table: TableRows, key: RowKey, before: MachineRow): void {
  const { draft, field, indexes, name, place, tables } = table;
  const row = table.toStoredRow(encodeRow(field, key, table.readValue(readContent(before)), place));
  table.replace(key, before, { ...row, weight: decodeStoredRow(before.value).weight });
  // A unique index keeps the duplicates from before it was declared. Only a person can choose among them.
  for (const entry of row.entries) {
    const index = indexes.unique.find(({ id }) => id === entry.index);
    const other = index && table.indexRows.listHolders(entry, 2).find((holder) => holder !== key);
    if (!other) continue;
    const problem = `${name}.index('${index.name}') is unique, but the older rows ${formatKey(other)} and ${formatKey(key)} share a key`;
    draft.duplicates.push({ machine: tables.machine, message: `${problem}; change or delete one of them` });
  }
}

/** Makes the leader log the error of a row that could not be migrated or indexed. */
export function reportFailedRow({ name, tables }: TableRows, key: RowKey, thrown: unknown): void {
  reportBug(tables.machine, name, thrown);
  const message = `${name}.get(${formatKey(key)}): ${getErrorMessageWithoutCode(thrown)}`;
  tables.store.reportRow(tables.machine, DecoraftError.from(thrown).code, message);
}

const formatKey = (key: RowKey): string => JSON.stringify(decodeKey(key, 0)[0]);

/** Collects the rows that follow a key. They are read first, because no row may be written during a scan. */
function takeRows(table: TableRows, after: RowKey, budget: number) {
  const { sweeps, tables } = table.draft.store.core.semantics;
  const rows: MachineRow[] = [];
  let used = 0;
  for (const row of table.scan(getRangeAfter(toPrefixRange(VALUES), VALUES + after), budget)) {
    rows.push(row);
    // A small row costs 1. A large row costs more, so that a round rewrites about `bytesPerRound`.
    used += Math.ceil((sweeps.fast.budget * row.value.length) / tables.bytesPerRound);
    if (used >= budget) break;
  }
  return { rows, used };
}
