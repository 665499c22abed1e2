/** Runs a query in pages, so that no query blocks a node for long. */
import { ref } from 'decoraft';
import { AuthRecord } from './auth-record.machine.js';
import { type KeyPart, toDigest } from './keys.js';
import { PAGE_RECORDS } from './limits.js';
import { COMPLETE_TEXT_LENGTH, createPlan, type Plan } from './plan.js';
import { type Condition, type Fields, matches, meets, type Query, toPlain } from './records.js';

/** The rest of a plan. `after` is the position in its first range. */
export interface Cursor extends Plan {
  after?: string | undefined;
}

export interface Page {
  /** A record that meets several alternatives appears once for each. */
  records: Fields[];
  /** The number of records that were read, including those that did not match. */
  loaded: number;
  next: Cursor | undefined;
}

export function readPage(query: Query, cursor: Cursor | undefined): Page {
  const { limit = Infinity, where } = query;
  const start: Cursor = cursor ?? createPlan(query);
  const { isOrdered, ranges } = start;
  // The first records usually match. If they did not, further pages have the full size.
  const size = isOrdered && !cursor ? Math.min(limit, PAGE_RECORDS) : PAGE_RECORDS;
  const keys: string[] = [];
  let { after } = start;
  let finished = 0;
  while (finished < ranges.length && keys.length < size) {
    const { items, next } = ref.asSystem(AuthRecord).byValue({
      ...ranges[finished]!,
      after,
      limit: size - keys.length,
      where: ({ key: [, column, value] }) => mayMatch(column, value, where),
    });
    keys.push(...items.map(({ entity }) => entity));
    after = next;
    if (after !== undefined) break;
    finished++;
  }
  return {
    records: keys
      .map((key) => ref.asSystem(AuthRecord, key).read())
      .filter((fields) => matches(fields, where)),
    loaded: keys.length,
    next: finished < ranges.length ? { ranges: ranges.slice(finished), isOrdered, after } : undefined,
  };
}

/** Returns a digest that changes with the results of a page. */
export function toStamp({ next, records }: Page): string {
  const contents = records.map((fields) =>
    Object.entries(fields).map(([field, value]) => [field, toPlain(value)]),
  );
  return toDigest(JSON.stringify([contents, next?.after, next?.ranges.length]));
}

/** Tests an entry of the index, which is much cheaper than loading its record. */
function mayMatch(column: string, value: KeyPart, where: readonly Condition[]): boolean {
  if (typeof value === 'string' && value.length >= COMPLETE_TEXT_LENGTH) return true;
  return where.every(
    (condition) => condition.field !== column || condition.isAlternative || meets(value, condition),
  );
}
