import { DUPLICATE } from '../store/constraints.js';
import type { AuthStoreClient } from '../store/generated/auth-store.client.js';
import { MAX_WRITES } from '../store/limits.js';
import {
  type Change,
  compare,
  type Condition,
  type Fields,
  getId,
  type Model,
  type Query,
  type Write,
} from '../store/records.js';
import type { Cursor, Page } from '../store/search.js';

/** The records, either as they are stored, or as a transaction has changed them. */
export interface Database {
  find(query: Query): Promise<Fields[]>;
  count(model: string, where: Condition[]): Promise<number>;
  /** Applies a change to each record, and returns the results. Skips the records that no longer match. */
  change(model: Model, records: readonly Fields[], change: Change): Promise<Fields[]>;
}

/** Commits each change at once. */
export class DirectDatabase implements Database {
  readonly #store: AuthStoreClient;

  constructor(store: AuthStoreClient) {
    this.#store = store;
  }

  find(query: Query): Promise<Fields[]> {
    return collect(query, (cursor) => this.#store.find(query, cursor));
  }

  async count(model: string, where: Condition[]): Promise<number> {
    return (await this.#store.count(model, where)) ?? (await this.find({ model, where })).length;
  }

  async change(model: Model, records: readonly Fields[], change: Change): Promise<Fields[]> {
    const writes = records.map((fields): Write => ({ model, id: getId(fields), change }));
    const results: Fields[] = [];
    while (writes.length > 0)
      results.push(...(await this.#store.write(writes.splice(0, MAX_WRITES)).catch(rethrow)));
    return results;
  }
}

/** Reads as many pages as the query needs. */
export async function collect(
  query: Query,
  read: (cursor: Cursor | undefined) => Promise<Page>,
): Promise<Fields[]> {
  const { limit = Infinity } = query;
  const byId = new Map<string, Fields>();
  let cursor: Cursor | undefined;
  do {
    const { next, records } = await read(cursor);
    for (const fields of records) byId.set(getId(fields), fields);
    cursor = next;
  } while (cursor && !(cursor.isOrdered && byId.size >= limit));
  return takeFirst([...byId.values()], query);
}

/** Applies the order and the limit of a query. */
export function takeFirst(records: readonly Fields[], { limit, order }: Query): Fields[] {
  if (!order) return records.slice(0, limit);
  const sign = order.direction === 'asc' ? 1 : -1;
  return records
    .toSorted((one, other) => sign * compare(one[order.field], other[order.field]))
    .slice(0, limit);
}

/** Adds SQL's code to the error for a duplicate, by which Better Auth tells it from a failure of the database. */
export function rethrow(error: Error): never {
  if (!error.message.includes(DUPLICATE)) throw error;
  throw Object.assign(new Error(error.message, { cause: error }), { code: '23505' });
}
