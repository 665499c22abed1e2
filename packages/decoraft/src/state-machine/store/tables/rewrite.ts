/**
 * Brings stored rows up to date after a release.
 *
 * A *rewrite* reads each row of one table, and writes it again with the active code. That stores the migrated value,
 * and adds the entries of new indexes. The *sweep* visits the directories of all instances of a machine, and does the
 * rewrites that they need. Both stop when their budget is used, and keep their progress in replicated state.
 */
import { type OrderedKey, rethrowFault, type RowKey } from '../../../base/index.js';
import { decodeKey, type MachineRow, toPrefixRange } from '../../../rows/index.js';
import { type EncodedRow, encodeRow } from '../../fields/table-fields.js';
import { CallFailed, type UserCalls } from '../../replica/execution/user-calls.js';
import type { PausableWork } from '../../replica/common/pausable.js';
import { Draft } from './draft.js';
import { decodeStoredRow, ENTRIES, GARBAGE, readEntityKey, readOwner, VALUES } from '../directory.js';
import { readContent } from './row-content.js';
import { TableRows } from './table-rows.js';
import type { TableStore } from '../machine-store.js';

/** Receives the error of the user's migration or index function, for the first row of a table that has failed. */
export type FailureListener = (table: TableRows, key: OrderedKey, thrown: unknown) => void;

/** Continues the sweep of a store for one round, if one is in progress. Wakes no entity. */
export function* continueSweep(
  store: TableStore,
  calls: UserCalls,
  onFailure: FailureListener,
): PausableWork {
  const { summary } = store;
  let budget = store.rules.rewrittenRowsPerRound;
  const { verdictCount } = calls;
  while (budget > 0 && summary.sweepFrom !== undefined && calls.verdictCount === verdictCount) {
    yield;
    const [firstRow] = store.rows.list({ from: summary.sweepFrom, to: GARBAGE }, 1);
    if (!firstRow) {
      summary.sweepFrom = undefined;
      return;
    }
    const owner = readOwner(firstRow[0]);
    budget -= yield* calls.step(() => rewriteInstance(store, calls, owner, budget, onFailure));
    // If the budget is used up, this instance may have further rows, so the next round visits it again.
    summary.sweepFrom = budget > 0 ? toPrefixRange(owner).to : owner;
    budget -= store.rules.directoryCost;
  }
}

/** Continues the rewrites of the tables of one instance, and returns the part of the budget that they have used. */
function rewriteInstance(
  store: TableStore,
  calls: UserCalls,
  owner: RowKey,
  budget: number,
  onFailure: FailureListener,
): number {
  // Index functions and migrations of rows read no field, so the instance of the active class serves for all entities.
  const machine = { ...store.machine.active, key: readEntityKey(owner) };
  const rewrite = (failure?: CallFailed): number => {
    const draft = new Draft(store, machine);
    let used = 0;
    for (const name of machine.tables)
      if (used < budget) used += rewriteRows(new TableRows(draft, name), budget - used, onFailure, failure);
    draft.save();
    return used;
  };
  const call = { machine, method: `the migration of the rows of ${machine.name}`, key: machine.key };
  try {
    return calls.runLogged(call, rewrite);
  } catch (thrown) {
    if (thrown instanceof CallFailed) return rewrite(thrown);
    throw thrown;
  }
}

/**
 * Continues the rewrite of a table, if one is pending.
 *
 * @param onFailure With it, a row for which the user's code throws stays as it is, and the rewrite continues. The
 *   new indexes of the table then stay unavailable. Without it, this function throws that error.
 * @param failure Fails each row with this error, and runs no code of the user.
 * @returns The part of the budget that is used. A large last row may exceed the budget.
 */
export function rewriteRows(
  table: TableRows,
  budget: number,
  onFailure?: FailureListener,
  failure?: CallFailed,
): number {
  const { draft, head } = table;
  if (head?.rewriteAfter === undefined) return 0;
  const { rows, used, stoppedAt } = takeRows(table, head.rewriteAfter, budget);
  for (const before of rows) {
    const key = table.getPosition(before, VALUES);
    const { weight } = decodeStoredRow(before.value);
    try {
      if (failure) throw failure;
      const row = encodeRow(table.field, key, table.readValue(readContent(before)), table.place);
      table.replace(key, before, { ...row, version: draft.machine.version, weight });
      noteDuplicates(table, row);
    } catch (thrown) {
      rethrowFault();
      if (!onFailure) throw thrown;
      const isFirstFailure = head.failedBehaviour === 0;
      if (isFirstFailure) onFailure(table, decodeKey(key, 0)[0], thrown);
      head.failedBehaviour = draft.store.behaviour;
    }
  }
  head.rewriteAfter = stoppedAt;
  const hasReachedEnd = stoppedAt === undefined;
  if (hasReachedEnd && head.failedBehaviour === 0) {
    head.builtIndexes = head.declaredIndexes;
    head.version = draft.machine.version;
  }
  return used;
}

const formatKey = (key: RowKey): string => JSON.stringify(decodeKey(key, 0)[0]);

/** A unique index keeps the duplicates from before it was declared. Only a person can choose among them. */
function noteDuplicates(table: TableRows, row: EncodedRow): void {
  for (const { entry, index } of table.listUniqueEntries(row)) {
    const other = table.findOtherHolder(entry, row.key);
    if (other === undefined) continue;
    const problem = `${table.name}.index('${index}') is unique, but the older rows ${formatKey(other)} and ${formatKey(row.key)} share a key`;
    table.draft.duplicates.push(`${problem}; change or delete one of them`);
  }
}

interface TakenRows {
  readonly rows: readonly MachineRow[];
  /** The part of the budget that the rows cost. */
  readonly used: number;
  /** The key of the row that has used up the budget; `undefined` if the table has ended before. */
  readonly stoppedAt: RowKey | undefined;
}

/** Collects the rows that follow a key. They are read first, because no row may be written during a scan. */
function takeRows(table: TableRows, after: RowKey, budget: number): TakenRows {
  const rows: MachineRow[] = [];
  let used = 0;
  for (const row of table.scan({ from: `${VALUES}${after}\0`, to: ENTRIES }, Infinity)) {
    rows.push(row);
    used += getRewriteCost(row.value, table.draft.store);
    if (used >= budget) return { rows, used, stoppedAt: table.getPosition(row, VALUES) };
  }
  return { rows, used, stoppedAt: undefined };
}

/** Returns 1 for a small row. A large row costs more, so that a round rewrites about `bytesPerRound`. */
function getRewriteCost(storedRow: Uint8Array, store: TableStore): number {
  const { bytesPerRound, rewrittenRowsPerRound } = store.rules;
  return Math.ceil((rewrittenRowsPerRound * storedRow.length) / bytesPerRound);
}
