/** Names the entities and rows that block the build of an index, for operators. */
import type { RowKey } from '../../../base/index.js';
import { decodeText } from '../../../rows/index.js';
import { type Index, IndexRows } from '../indexes/index-rows.js';
import { BLOCKED, readEntityKey } from '../keys.js';
import type { MachineStore } from '../machine-store.js';
import { Draft } from '../row-changes.js';
import { formatEncodedKey } from '../tables/table-rows.js';

export function describeEntityProblems(store: MachineStore, index: Index, limit: number): readonly string[] {
  const rows = new IndexRows(new Draft(store));
  return describeProblems(rows, index, limit, (holder) => JSON.stringify(decodeText(holder)));
}

export const listBlockedOwners = (store: MachineStore, limit: number): readonly RowKey[] =>
  new IndexRows(new Draft(store)).listSuffixes(BLOCKED, limit);

/** Only reads the first `limit` instances that block any index of the machine. */
export function describeTableProblems(store: MachineStore, index: Index, limit: number): readonly string[] {
  const draft = new Draft(store);
  const keys = listBlockedOwners(store, limit).map(readEntityKey);
  const problems = keys.flatMap((key) => {
    const place = key === undefined ? '' : ` of ${JSON.stringify(key)}`;
    const format = (holder: RowKey): string => `row ${formatEncodedKey(holder)}${place}`;
    const heads = store.directories.get(key).heads.filter(({ isBlocked }) => isBlocked);
    return heads.flatMap(({ prefix }) =>
      describeProblems(new IndexRows(draft, prefix), index, limit, format),
    );
  });
  return problems.slice(0, limit);
}

function describeProblems(
  rows: IndexRows,
  { id }: Index,
  limit: number,
  format: (holder: RowKey) => string,
): readonly string[] {
  // A key with `limit` holders may have further ones, so "and more" replaces the last holder.
  const formatAll = (holders: readonly RowKey[]): string => {
    const names = holders
      .slice(0, limit - 1)
      .map(format)
      .join(', ');
    return holders.length < limit ? names : `${names} and more`;
  };
  const duplicates = rows
    .listDuplicates(id, limit)
    .map((holders) => `${formatAll(holders)} have the same key`);
  const failed = rows.listFailed(id, limit).flatMap((holder) => {
    const initialDuplicates = decodeText(rows.readFailure(id, holder));
    if (initialDuplicates === '') return `the new code throws for ${format(holder)}`;
    return initialDuplicates.split('\n').map((names) => `${names} of ${format(holder)} have the same key`);
  });
  return [...duplicates, ...failed].slice(0, limit);
}
