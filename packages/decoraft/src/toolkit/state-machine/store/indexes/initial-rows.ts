/**
 * `migrate()` may move a Map into a new table. The *initial rows* are only stored after the switch, so no build adds
 * them to an index. Their duplicates are found in a migrated copy of the instance instead.
 */
import type { RowKey } from '../../../base/index.js';
import { formatRowKey } from '../../../protocol/index.js';
import { decodeKey, encodeText, hasNullPart } from '../../../rows/index.js';
import { initialRows } from '../../fields/table-fields.js';
import type { Entries } from '../stored-entries.js';
import { FAILED, type Index } from './index-rows.js';

/** These limits keep the list of duplicates within the 64 KiB of a stored entry. */
const MAX_LISTED_KEYS = 20;
const MAX_LISTED_ROWS = 5;
const MAX_ROW_KEY_LENGTH = 100;

/** A unique index that a staged release adds to a table that may receive initial rows. */
export interface CheckedIndex extends Index {
  readonly table: string;
}

/** Returns a text such as `row 1, row 2` for each of the first keys that several initial rows have. */
export function listInitialDuplicates(instance: object, { name, table }: CheckedIndex): readonly string[] {
  const holdersByKey = new Map<RowKey, RowKey[]>();
  for (const row of initialRows.get(instance)?.get(table) ?? [])
    for (const key of row.indexKeys[name]!) {
      const holders = holdersByKey.get(key) ?? [];
      if (holders.length < MAX_LISTED_ROWS) holdersByKey.set(key, [...holders, row.key]);
    }
  return [...holdersByKey]
    .filter(([key, holders]) => holders.length > 1 && !hasNullPart(key))
    .slice(0, MAX_LISTED_KEYS)
    .map(([, holders]) => holders.map(formatRow).join(', '));
}

/** Returns a `FAILED` entry of an entity for each index with duplicates. Its value lists them, one in each line. */
export function checkInitialRows(instance: object, indexes: readonly CheckedIndex[]): Entries {
  return indexes.flatMap((index) => {
    const value = encodeText(listInitialDuplicates(instance, index).join('\n'));
    return value === '' ? [] : { index: index.id, key: FAILED, value };
  });
}

const formatRow = (key: RowKey): string =>
  `row ${formatRowKey(decodeKey(key, 0)[0]).slice(0, MAX_ROW_KEY_LENGTH)}`;
