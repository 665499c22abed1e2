/**
 * Better Auth's transactions are callbacks, for which no command can wait. So a transaction keeps its writes, and
 * commits them in one command, unless something that it has read has changed. In that case it runs again. Better Auth
 * allows that, and runs only the `after` hooks and sends only the mails of the attempt that commits.
 */
import { DecoraftError } from 'decoraft/client';
import type { Read } from '../store/auth-store.machine.js';
import type { AuthStoreClient } from '../store/generated/auth-store.client.js';
import { MAX_CHECKED_RECORDS } from '../store/limits.js';
import {
  applyChange,
  type Change,
  type Condition,
  type Fields,
  getId,
  matches,
  type Model,
  type Query,
  type Write,
} from '../store/records.js';
import { type Cursor, type Page, toStamp } from '../store/search.js';
import { collect, type Database, rethrow, takeFirst } from './database.js';

/** Each conflict means that a rival has committed, so this many transactions can race for one record. */
const MAX_ATTEMPTS = 50;

export async function runTransaction<Result>(
  store: AuthStoreClient,
  work: (database: Database) => Promise<Result>,
): Promise<Result> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const transaction = new Transaction(store);
    const result = await work(transaction);
    if (await transaction.commit()) return result;
  }
  throw new DecoraftError(
    'Overloaded',
    `other writes changed the records of a transaction in each of its ${MAX_ATTEMPTS} attempts; retry later`,
  );
}

class Transaction implements Database {
  readonly #store: AuthStoreClient;
  readonly #reads: Read[] = [];
  readonly #writes: Write[] = [];
  /** The written records by model and ID. A deleted record is `undefined`. */
  readonly #written = new Map<string, Map<string, Fields | undefined>>();
  #checkedRecords = 0;
  #hasEnded = false;

  constructor(store: AuthStoreClient) {
    this.#store = store;
  }

  async find(query: Query): Promise<Fields[]> {
    const written = this.#getWritten(query.model);
    // Each written record may hide a stored one.
    const wider = { ...query, limit: query.limit && query.limit + written.size };
    const stored = await collect(wider, (cursor) => this.#readPage(wider, cursor));
    const unchanged = stored.filter((fields) => !written.has(getId(fields)));
    const own = [...written.values()].flatMap((fields) =>
      fields && matches(fields, query.where) ? [fields] : [],
    );
    return takeFirst([...unchanged, ...own], query);
  }

  async count(model: string, where: Condition[]): Promise<number> {
    const stored = this.#getWritten(model).size === 0 ? await this.#store.count(model, where) : undefined;
    // Finding the records lets the commit check them, unless they are too many.
    if (stored !== undefined && stored > MAX_CHECKED_RECORDS) return stored;
    return (await this.find({ model, where })).length;
  }

  async change(model: Model, records: readonly Fields[], change: Change): Promise<Fields[]> {
    if (this.#hasEnded)
      throw new DecoraftError(
        'InvalidArgument',
        `a write to ${model.name} came after the end of its transaction; await it`,
      );
    const written = this.#getWritten(model.name);
    return records.flatMap((found) => {
      const id = getId(found);
      // A concurrent statement of this transaction may have written the record since it was found.
      const before = written.has(id) ? written.get(id) : found;
      if (change.kind !== 'create' && !(before && matches(before, change.where))) return [];
      const after = applyChange(before ?? {}, change);
      written.set(id, change.kind === 'delete' ? undefined : after);
      this.#writes.push({ model, id, change });
      return [after];
    });
  }

  /** Returns false after a conflict. */
  commit(): Promise<boolean> {
    this.#hasEnded = true;
    if (this.#writes.length === 0) return this.#store.isCurrent(this.#reads);
    return this.#store.commit(this.#reads, this.#writes).catch(rethrow);
  }

  async #readPage(query: Query, cursor: Cursor | undefined): Promise<Page> {
    const page = await this.#store.find(query, cursor);
    if (this.#checkedRecords + page.loaded <= MAX_CHECKED_RECORDS) {
      this.#checkedRecords += page.loaded;
      this.#reads.push({ query, cursor, stamp: toStamp(page) });
    }
    return page;
  }

  #getWritten(model: string): Map<string, Fields | undefined> {
    const written = this.#written.get(model) ?? new Map<string, Fields | undefined>();
    this.#written.set(model, written);
    return written;
  }
}
