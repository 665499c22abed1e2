/** The rule of all upgrades: an entry only runs through the code that was active at its index. */
import { stableHash } from '../base/index.js';
import type { Fingerprint, Migration, OperationTable } from './schema.js';

/**
 * The part of a fingerprint that covers the whole class with its imports, so that only one release can run an
 * entry. Even the helper of a new query may configure a library that commands use. Only a table that was
 * written by hand lacks this part.
 */
export const BUNDLE_PART = 'bundle';

/** Returns the parts that `newer` has changed or removed. Without any, it can run the entries of `older`. */
export function findChangedParts(older: Fingerprint = {}, newer: Fingerprint = {}): readonly string[] {
  return Object.keys(older).filter((part) => older[part] !== newer[part]);
}

/** Names the part of a fingerprint for an index of a table. */
export const toTableIndexPart = (table: string, index: string): string => `table ${table}.${index}`;

export const isTableIndexPart = (part: string): boolean => part.startsWith('table ');

/** Returns a positive number that changes with the behaviour of a machine. Part of the log's semantics. */
export function hashBehaviour(version: number, table: Pick<OperationTable, 'arguments' | 'code'>): number {
  const parts = Object.entries(table.code?.fingerprint ?? {}).map((part) => part.join());
  return stableHash(JSON.stringify([version, parts.toSorted(), table.arguments])) || 1;
}

/** Returns the fields that a migration carries over, under their new names. */
export function carryFields<Value>(
  fields: Readonly<Record<string, Value>>,
  { dropped = [], renamed = {} }: Pick<Migration, 'dropped' | 'renamed'>,
): Record<string, Value> {
  const kept = Object.entries(fields).filter(([name]) => !dropped.includes(name));
  return Object.fromEntries(
    kept.map(([name, value]) => [Object.hasOwn(renamed, name) ? renamed[name]! : name, value]),
  );
}
