/** Checks unique values and foreign keys against the index of all values, which also covers older records. */
import { ref } from 'decoraft';
import { AuthRecord, type ParentLink, type RecordState } from './auth-record.machine.js';
import { listValueKeys, toRecordKey, type ValueKey } from './keys.js';
import { MAX_RECORD_LENGTH } from './limits.js';
import { type Fields, getId, type Model, toPlain, type Value } from './records.js';

/** The adapter recognises a duplicate by this text. */
export const DUPLICATE = 'unique constraint';

/** The unique fields of Better Auth and its own plug-ins, for the records that do not list theirs. */
const STANDARD_UNIQUE = new Map([
  ['user', [['email'], ['username'], ['phoneNumber']]],
  ['organization', [['slug']]],
  ['member', [['organizationId', 'userId']]],
]);

/** The types of the fields that each user has. They also allow an operator to correct a value of another type. */
const USER_TYPES = new Map([
  ['name', 'string'],
  ['email', 'string'],
  ['emailVerified', 'boolean'],
]);

export function checkLength({ name }: Model, fields: Fields): void {
  const length = Object.values(fields).reduce((sum: number, value) => sum + String(toPlain(value)).length, 0);
  if (length > MAX_RECORD_LENGTH)
    throw new Error(
      `the ${name} has ${length} characters, but may have ${MAX_RECORD_LENGTH}; store large values elsewhere`,
    );
}

/** Throws if a change from `before` to `after` takes the values of another record. */
export function checkUnique(
  { name, unique }: Pick<Model, 'name' | 'unique'>,
  before: Fields,
  after: Fields,
): void {
  const ownKey = toRecordKey(name, getId(after));
  for (const fields of unique) {
    if (fields.every((field) => toPlain(after[field]) === toPlain(before[field]))) continue;
    const values = Object.fromEntries(fields.map((field) => [field, after[field] ?? null]));
    if (findKey(name, values, ownKey) !== undefined) throw createDuplicateError(name, fields);
  }
}

/** Throws if an operator has changed a record in a way that Better Auth could not have. */
export function checkIntervention(before: RecordState, after: RecordState): void {
  const { fields, model } = after;
  const fixed = before.model === '' ? [] : ['id', ...before.links.map(({ field }) => field)];
  const changed = fixed.find((field) => toPlain(fields[field]) !== toPlain(before.fields[field]));
  if (before.model !== '' && (changed !== undefined || model !== before.model))
    throw new Error(
      `the ${changed ?? 'model'} of a ${before.model} cannot change; delete the record with Better Auth, and create another`,
    );
  checkTypes(model, before.fields, fields);
  if (model === 'user' && fields['email'] !== before.fields['email']) checkAddress(String(fields['email']));
  const unique = [...before.unique, ...(STANDARD_UNIQUE.get(model) ?? [])];
  checkUnique({ name: model, unique }, before.fields, fields);
}

/** Throws if a field has changed to another type. Better Auth would take a text such as "no" for true. */
function checkTypes(model: string, before: Fields, after: Fields): void {
  for (const [field, value] of Object.entries(after)) {
    const old = before[field] ?? null;
    const required = model === 'user' ? USER_TYPES.get(field) : undefined;
    const isFree = required === undefined && (old === null || value === null);
    const expected = required ?? getType(old);
    if (isFree || toPlain(value) === toPlain(old) || getType(value) === expected) continue;
    const remedy = required ? 'correct the value' : 'correct the value, or write null to remove the field';
    throw new Error(`${model}.${field} must be a ${expected}, got ${JSON.stringify(value)}; ${remedy}`);
  }
}

function getType(value: Value): string {
  return value instanceof Date ? 'date' : typeof toPlain(value);
}

function checkAddress(email: string): void {
  if (email !== email.trim().toLowerCase())
    throw new Error('Better Auth only finds an address in lower case and without spaces; write it that way');
  if (!/^[^\s@]+@[^\s@]+$/.test(email))
    throw new Error(`user.email must be an address such as "ada@example.org", got ${JSON.stringify(email)}`);
}

/** Finds the records that `after` refers to. Throws if a changed field refers to none. */
export function resolveLinks({ name, references }: Model, before: Fields, after: Fields): ParentLink[] {
  return references.flatMap(({ field, onDelete, parentField, parentModel }) => {
    const value = toPlain(after[field]);
    if (value === null) return [];
    const parent =
      parentField === 'id'
        ? toRecordKey(parentModel, String(value))
        : findKey(parentModel, { [parentField]: value });
    const isMissing = parent === undefined || !ref.exists(AuthRecord, parent);
    if (isMissing && value !== toPlain(before[field]))
      throw new Error(`${name}.${field} refers to a missing ${parentModel}; create that record first`);
    return parent === undefined ? [] : [{ field, parent, onDelete }];
  });
}

/** The error does not quote the values, which may be private. */
export function createDuplicateError(model: string, fields: readonly string[]): Error {
  return new Error(
    `${DUPLICATE}: another ${model} has the same ${fields.join(' and ')}; choose another value`,
  );
}

/** Returns the key of a record with these values. `null` equals no value, because the index leaves it out. */
export function findKey(model: string, values: Fields, exceptKey?: string): string | undefined {
  const { byValue } = ref.asSystem(AuthRecord);
  let combinations: ValueKey[][] = [[]];
  for (const [field, value] of Object.entries(values)) {
    const keys = listValueKeys(model, field, value).filter((key) => byValue.count(key) > 0);
    combinations = combinations.flatMap((earlier) => keys.map((key) => [...earlier, key]));
  }
  for (const intersect of combinations) {
    const where = ({ entity }: { entity: string }): boolean => entity !== exceptKey;
    const range = { prefix: [model] as const, intersect, where, limit: 1 };
    let page = byValue(range);
    while (page.items.length === 0 && page.next) page = byValue({ ...range, after: page.next });
    if (page.items[0]) return page.items[0].entity;
  }
  return undefined;
}
