import type { BetterAuthOptions } from 'better-auth';
import {
  type AdapterFactoryOptions,
  type CleanedWhere,
  createAdapterFactory,
  type CustomAdapter,
  type DBAdapter,
  type JoinConfig,
} from 'better-auth/adapters';
import type { Cluster } from 'decoraft/client';
import type { Change } from '../store/records.js';
import { ChargedStore } from './charged-store.js';
import { type Database, DirectDatabase } from './database.js';
import { withoutEndedInvitations } from './invitations.js';
import { ModelMapping, type Row } from './model-mapping.js';
import { runTransaction } from './transaction.js';

type Helpers = Parameters<AdapterFactoryOptions['adapter']>[0];
type Search = Parameters<CustomAdapter['findMany']>[0];

interface Selection {
  readonly model: string;
  readonly modelKey?: string | undefined;
  readonly where?: CleanedWhere[] | undefined;
}

/** An update or a deletion of the selected records. */
interface Statement {
  readonly mapping: ModelMapping;
  readonly change: Exclude<Change, { kind: 'create' }>;
}

/**
 * Returns the option `database` of Better Auth, which keeps the records of all its plug-ins in the cluster. The nodes
 * must run `authMachines`. There are no tables to create or migrate. Requests count towards the quotas of their users,
 * and receive the status 429 above those.
 *
 * @param cluster A connection with the secret, or with the role `decoraft:backend`.
 * @param callOptions `timeoutMs` limits each call to the cluster; 10 s by default.
 * @example
 * ```ts
 * const auth = betterAuth({ database: decoraftAdapter(cluster), emailAndPassword: { enabled: true } });
 * ```
 */
export function decoraftAdapter(
  cluster: Cluster,
  callOptions: { readonly timeoutMs?: number } = {},
): (options: BetterAuthOptions) => DBAdapter {
  const store = new ChargedStore(cluster, callOptions);
  return (options) => {
    const create = (database: Database, transaction: DBAdapter['transaction'] | false): DBAdapter =>
      withoutEndedInvitations(
        createAdapterFactory({
          config: { adapterId: 'decoraft', adapterName: 'Decoraft', transaction },
          adapter: (helpers) => createMethods(store, database, helpers),
        })(options),
      );
    return create(new DirectDatabase(store), (work) =>
      runTransaction(store, (database) => work(create(database, false))),
    );
  };
}

function createMethods(store: ChargedStore, database: Database, helpers: Helpers): CustomAdapter {
  const { getDefaultFieldName, getDefaultModelName, options, schema } = helpers;
  const getMapping = ({ model, modelKey }: Selection) =>
    new ModelMapping(schema, modelKey ?? getDefaultModelName(model), options);

  async function find(search: Search): Promise<Row[]> {
    const { join = {}, limit, offset = 0, select, sortBy, where } = search;
    const mapping = getMapping(search);
    const model = mapping.model.name;
    const records = await database.find({
      model,
      where: mapping.toConditions(where),
      order: sortBy && { ...sortBy, field: getDefaultFieldName({ model, field: sortBy.field }) },
      limit: Number.isFinite(limit) ? offset + limit : undefined,
    });
    return Promise.all(records.slice(offset).map((fields) => addJoins(mapping.toRow(fields, select), join)));
  }

  /** The client sends the queries of all rows together. */
  async function addJoins(row: Row, join: JoinConfig): Promise<Row> {
    for (const [model, { limit = Infinity, modelKey, on }] of Object.entries(join)) {
      const value = row[on.from] as CleanedWhere['value'];
      const where: CleanedWhere[] = [
        { field: on.to, value, operator: 'eq', connector: 'AND', mode: 'sensitive' },
      ];
      row[model] = value === null ? [] : await find({ model, modelKey, where, limit });
    }
    return row;
  }

  function toUpdate(selection: Selection, row: Row, steps: Row = {}): Statement {
    const mapping = getMapping(selection);
    const where = mapping.toConditions(selection.where);
    const increment = mapping.toFields(steps) as Record<string, number>;
    return { mapping, change: { kind: 'update', where, set: mapping.toFields(row), increment } };
  }

  function toDeletion(selection: Selection): Statement {
    const mapping = getMapping(selection);
    return { mapping, change: { kind: 'delete', where: mapping.toConditions(selection.where) } };
  }

  async function changeOne<Result>({ change, mapping }: Statement): Promise<Result | null> {
    if (change.where.length === 0) return null;
    // If another writer changes the record first, a different record may match.
    for (;;) {
      const found = await database.find({ model: mapping.model.name, where: change.where, limit: 1 });
      if (found.length === 0) return null;
      const [changed] = await database.change(mapping.model, found, change);
      if (changed) return mapping.toRow(changed) as Result;
    }
  }

  async function updateAll({ change, mapping: { model } }: Statement): Promise<number> {
    const found = await database.find({ model: model.name, where: change.where });
    return (await database.change(model, found, change)).length;
  }

  function deleteAll(selection: Selection): Promise<number> {
    const { change, mapping } = toDeletion(selection);
    return database.deleteAll(mapping.model, change.where);
  }

  // The callers of these methods choose the types of the results.
  return {
    async create({ data, ...selection }) {
      const mapping = getMapping(selection);
      const set = mapping.toFields(data);
      const isNumeric = options.advanced?.database?.generateId === 'serial';
      set['id'] ??= isNumeric ? await store.nextSerial() : crypto.randomUUID();
      await database.change(mapping.model, [set], { kind: 'create', set });
      return mapping.toRow(set) as never;
    },
    count(selection) {
      const mapping = getMapping(selection);
      return database.count(mapping.model.name, mapping.toConditions(selection.where));
    },
    findOne: async (search) => ((await find({ ...search, limit: 1 }))[0] ?? null) as never,
    findMany: (search) => find(search) as never,
    update: (selection) => changeOne(toUpdate(selection, selection.update as Row)),
    updateMany: (selection) => updateAll(toUpdate(selection, selection.update)),
    incrementOne: (selection) => changeOne(toUpdate(selection, selection.set ?? {}, selection.increment)),
    consumeOne: (selection) => changeOne(toDeletion(selection)),
    deleteMany: deleteAll,
    async delete(selection) {
      // As in the adapters for SQL, this deletes every match.
      if (selection.where.length > 0) await deleteAll(selection);
    },
  };
}
