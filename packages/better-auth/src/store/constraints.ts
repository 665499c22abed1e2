/** Checks unique values and foreign keys against the index of all values, which also covers older records. */
import { ref } from 'decoraft';
import { AuthRecord } from './auth-record.machine.js';
import { listValueKeys, toRecordKey, type ValueKey } from './keys.js';
import { type Fields, type Model, toPlain } from './records.js';

/** The adapter recognises a duplicate by this text. */
export const DUPLICATE = 'unique constraint';

/** Throws if a record may not change from `before` to `after`. The errors quote no value, which may be private. */
export function checkConstraints({ name, references, unique }: Model, before: Fields, after: Fields): void {
  const isSet = (field: string): boolean => toPlain(after[field]) !== null;
  const isChanged = (field: string): boolean => toPlain(after[field]) !== toPlain(before[field]);
  for (const fields of unique) {
    if (!fields.every(isSet) || !fields.some(isChanged)) continue;
    if (hasRecord(name, Object.fromEntries(fields.map((field) => [field, after[field]!]))))
      throw createDuplicateError(name, fields);
  }
  for (const { field, parentField, parentModel } of references) {
    if (!isSet(field) || !isChanged(field)) continue;
    const hasParent =
      parentField === 'id'
        ? ref.exists(AuthRecord, toRecordKey(parentModel, String(toPlain(after[field]))))
        : hasRecord(parentModel, { [parentField]: after[field]! });
    if (!hasParent)
      throw new Error(`${name}.${field} refers to a missing ${parentModel}; create that record first`);
  }
}

export function createDuplicateError(model: string, fields: readonly string[]): Error {
  return new Error(
    `${DUPLICATE}: another ${model} has the same ${fields.join(' and ')}; choose another value`,
  );
}

function hasRecord(model: string, values: Fields): boolean {
  const { byValue } = ref.asSystem(AuthRecord);
  let combinations: ValueKey[][] = [[]];
  for (const [field, value] of Object.entries(values)) {
    const keys = listValueKeys(model, field, value).filter((key) => byValue.count(key) > 0);
    combinations = combinations.flatMap((earlier) => keys.map((key) => [...earlier, key]));
  }
  return combinations.some((intersect) => {
    const range = { prefix: [model] as const, intersect, limit: 1 };
    let page = byValue(range);
    while (page.items.length === 0 && page.next) page = byValue({ ...range, after: page.next });
    return page.items.length > 0;
  });
}
