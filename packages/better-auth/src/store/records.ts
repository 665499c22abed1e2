/** Records and conditions as data. Plug-ins of Better Auth add models at run time, so no class can declare them. */
import { Secret } from 'decoraft';

export type Value = string | number | boolean | Date | Secret | null;

/** The fields of one record, including its `id`. A missing field equals `null`. */
export type Fields = Record<string, Value>;

export interface Condition {
  field: string;
  operator: 'in' | 'not_in' | 'lt' | 'lte' | 'gt' | 'gte' | 'contains' | 'starts_with' | 'ends_with';
  /** Only `in` and `not_in` take several values. */
  values: Value[];
  /** A record must meet one of the alternatives, and all other conditions. */
  isAlternative?: boolean;
  ignoresCase?: boolean;
}

export interface Order {
  field: string;
  direction: 'asc' | 'desc';
}

export interface Query {
  model: string;
  where: Condition[];
  order?: Order | undefined;
  limit?: number | undefined;
}

/** A foreign key: `field` has the value of `parentField` in a record of `parentModel`. */
export interface Reference {
  field: string;
  parentModel: string;
  parentField: string;
  onDelete: 'cascade' | 'clear' | 'refuse';
}

/** The rules of a model. Each write carries them, so a new plug-in needs no migration. */
export interface Model {
  name: string;
  /** The combinations of fields that no two records may share. */
  unique: string[][];
  references: Reference[];
  /** Set if a record is deleted `keepMs` after the time in its `field`. */
  expiry?: { field: string; keepMs: number } | undefined;
}

/** An update or a deletion is skipped if the record no longer meets `where`. */
export type Change =
  | { kind: 'create'; set: Fields }
  | { kind: 'update'; where: Condition[]; set: Fields; increment: Record<string, number> }
  | { kind: 'delete'; where: Condition[] };

export interface Write {
  model: Model;
  id: string;
  change: Change;
}

export function getId(fields: Fields): string {
  return String(toPlain(fields['id']));
}

/** Returns the roles of a member, which Better Auth stores as a list with commas. */
export function listRoles(member: Fields): string[] {
  const roles = String(toPlain(member['role']) ?? '').split(',');
  return roles.map((role) => role.trim());
}

/** Returns the fields of a record after a change, or the last fields of a deleted record. */
export function applyChange(fields: Fields, change: Change): Fields {
  if (change.kind === 'delete') return fields;
  if (change.kind === 'create') return change.set;
  const changed = { ...fields, ...change.set };
  for (const [field, step] of Object.entries(change.increment))
    changed[field] = Number(fields[field] ?? 0) + step;
  return changed;
}

export function matches(fields: Fields, where: readonly Condition[]): boolean {
  const isMet = (condition: Condition): boolean => meets(fields[condition.field], condition);
  const alternatives = where.filter(({ isAlternative }) => isAlternative);
  const required = where.filter(({ isAlternative }) => !isAlternative);
  return required.every(isMet) && (alternatives.length === 0 || alternatives.some(isMet));
}

export function meets(value: Value | undefined, { ignoresCase, operator, values }: Condition): boolean {
  const normalize = (each: Value | undefined) => {
    const plain = toPlain(each);
    return ignoresCase && typeof plain === 'string' ? plain.toLowerCase() : plain;
  };
  const actual = normalize(value);
  if (operator === 'in') return values.some((each) => normalize(each) === actual);
  if (operator === 'not_in') return values.every((each) => normalize(each) !== actual);
  const operand = normalize(values[0]);
  if (actual === null || typeof actual !== typeof operand) return false;
  if (operator === 'contains') return String(actual).includes(String(operand));
  if (operator === 'starts_with') return String(actual).startsWith(String(operand));
  if (operator === 'ends_with') return String(actual).endsWith(String(operand));
  const sign = compare(actual, operand);
  return { lt: sign < 0, lte: sign <= 0, gt: sign > 0, gte: sign >= 0 }[operator];
}

/** Orders two values as an index does: texts by their code points, and `null` last. */
export function compare(left: Value | undefined, right: Value | undefined): number {
  const one = toPlain(left);
  const other = toPlain(right);
  if (one === null || other === null) return Number(one === null) - Number(other === null);
  if (typeof one !== 'string' || typeof other !== 'string') return Number(one) - Number(other);
  let at = 0;
  while (at < one.length && one[at] === other[at]) at++;
  return (one.codePointAt(at) ?? -1) - (other.codePointAt(at) ?? -1);
}

/** Returns a primitive that `===` can compare. Reveals a secret. */
export function toPlain(value: Value | undefined): string | number | boolean | null {
  if (value instanceof Secret) return value.reveal();
  return value instanceof Date ? value.getTime() : (value ?? null);
}
