/** Chooses the ranges of the index that have all results of a query, and few other records. */
import { ref } from 'decoraft';
import { AuthRecord } from './auth-record.machine.js';
import { type KeyPart, listValueKeys, toSecretColumn, type ValueKey } from './keys.js';
import { type Condition, meets, type Query, toPlain } from './records.js';

/** The index keeps the first 400 bytes of a text. A shorter text than this is certainly complete. */
export const COMPLETE_TEXT_LENGTH = 100;

export interface Range {
  prefix: [model: string, column: string] | ValueKey;
  min?: ValueKey;
  max?: ValueKey;
  startsWith?: string;
  reverse?: boolean;
}

export interface Plan {
  ranges: Range[];
  /** Whether the ranges list the records in the order of the query. */
  isOrdered: boolean;
}

interface Candidates {
  ranges: Range[];
  /** The number of entries in the ranges, at most. */
  count: number;
}

export function createPlan({ limit = Infinity, model, order, where }: Query): Plan {
  const total = countEntries([model, 'id']);
  const narrowest = findNarrowest(model, where);
  if (order && countEntries([model, order.field]) === total) {
    // If many records match, reading in order reaches the limit sooner than reading and sorting all matches.
    const isEquality = narrowest?.ranges.every(({ prefix }) => prefix.length === 3);
    const isSooner = !narrowest || (isEquality && (limit * total) / narrowest.count < narrowest.count);
    if (isSooner)
      return {
        ranges: [{ prefix: [model, order.field], reverse: order.direction === 'desc' }],
        isOrdered: true,
      };
  }
  return { ranges: narrowest?.ranges ?? [{ prefix: [model, 'id'] }], isOrdered: !order };
}

/** Returns `undefined` if the counts of the index cannot tell the number. */
export function countByIndex(model: string, where: readonly Condition[]): number | undefined {
  const [only, ...others] = where;
  if (!only) return countEntries([model, 'id']);
  return others.length === 0 && isLookup(only) ? findCandidates(model, only)?.count : undefined;
}

function findNarrowest(model: string, where: readonly Condition[]): Candidates | undefined {
  const find = (condition: Condition) => findCandidates(model, condition);
  const choices = where.filter(({ isAlternative }) => !isAlternative).flatMap((each) => find(each) ?? []);
  const alternatives = where.filter(({ isAlternative }) => isAlternative).map(find);
  if (alternatives.length > 0 && alternatives.every((each) => each !== undefined))
    choices.push(unite(alternatives));
  return choices.toSorted((one, other) => one.count - other.count)[0];
}

/** Returns `undefined` if a record without the field meets the condition, because it has no entry for that field. */
function findCandidates(model: string, condition: Condition): Candidates | undefined {
  if (meets(null, condition)) return undefined;
  const { field, values } = condition;
  const ranges: Range[] = isLookup(condition)
    ? [...new Set(values.map(toPlain))]
        .flatMap((value) => listValueKeys(model, field, value))
        .map((prefix) => ({ prefix }))
    : [toBoundedRange(model, condition), { prefix: [model, toSecretColumn(field)] }];
  return unite(ranges.map((range) => ({ ranges: [range], count: countEntries(range.prefix) })));
}

function toBoundedRange(model: string, { field, ignoresCase, operator, values }: Condition): Range {
  const whole: Range = { prefix: [model, field] };
  const bound: KeyPart = toPlain(values[0]);
  if (ignoresCase || String(bound).length >= COMPLETE_TEXT_LENGTH) return whole;
  if (operator === 'lt' || operator === 'lte') return { ...whole, max: [model, field, bound] };
  if (operator === 'gt' || operator === 'gte') return { ...whole, min: [model, field, bound] };
  return operator === 'starts_with' && typeof bound === 'string' ? { ...whole, startsWith: bound } : whole;
}

function isLookup({ ignoresCase, operator }: Condition): boolean {
  return operator === 'in' && !ignoresCase;
}

function unite(parts: readonly Candidates[]): Candidates {
  return {
    ranges: parts.flatMap(({ count, ranges }) => (count > 0 ? ranges : [])),
    count: parts.reduce((sum, { count }) => sum + count, 0),
  };
}

function countEntries(prefix: Range['prefix']): number {
  return ref.asSystem(AuthRecord).byValue.count(prefix);
}
