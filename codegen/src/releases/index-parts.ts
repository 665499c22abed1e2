/**
 * A node builds an index when its parts of the fingerprint change, because equal parts must mean equal entries. So
 * the part of an index covers its code, and the migrations that may have changed the data that it reads. In doubt, data
 * counts as changed: a needless build only delays the switch to a release.
 */
import {
  carryFields,
  findTableSchema,
  type Fingerprint,
  getIndexDeclaration,
  INDEX_PART,
  isLocalIndex,
  type Schema,
  toTableIndexPart,
} from 'decoraft/internal/protocol';
import { digest } from '../digest.js';
import type { LockedClass, LockedMachine, LockedMigration } from '../lock/lock.js';
import type { CodeModel, NamedMachine } from '../model.js';

const PRIMITIVES = new Set(['void', 'null', 'boolean', 'number', 'bigint', 'string', 'literal', 'template']);

/** Returns {@link LockedMigration.touches} for the `migrate()` and `migrateRows` of a class. */
export function listTouched(older: LockedClass, { code, evolution, state }: NamedMachine): readonly string[] {
  const { reads, tables, writes } = evolution.migrate!;
  const isPrimitiveField = (name: string): boolean =>
    older.fields.some((field) => field.name === name && isPrimitive(field.schema, older));
  const mayChangeInPlace = (name: string): boolean => {
    if (!code.migrate.mayChangeObjects) return false;
    if (!reads) return true;
    // Fields may share objects, so a change through one field may show in any other that holds objects.
    const readsObjects = ![...reads].every(isPrimitiveField);
    return readsObjects && !isPrimitiveField(name);
  };
  const keptTables = listTables(older).filter((name) => !evolution.dropped.includes(name));
  const mayWrite = (name: string): boolean =>
    !keptTables.includes(name) && (!writes || writes.includes(name) || mayChangeInPlace(name));
  return state.fields
    .filter(({ isTable, name }) => mayWrite(name) || (isTable && (!tables || tables.includes(name))))
    .map(({ name }) => name)
    .toSorted();
}

function isPrimitive(schema: Schema | undefined, owner: LockedClass): boolean {
  if (schema?.kind === 'union') return schema.options.every((option) => isPrimitive(option, owner));
  if (schema?.kind === 'reference') return isPrimitive(owner.types[schema.name], owner);
  return schema !== undefined && PRIMITIVES.has(schema.kind);
}

/** Returns the parts of the fingerprint that replace the plain hashes of the indexes, and also cover migrations. */
export function hashIndexes(
  now: LockedClass,
  { fingerprint, indexed }: CodeModel,
  migrations: readonly LockedMigration[],
): Fingerprint {
  // The earlier migrations count too, because the repair of one changes the input of the next.
  const hash = (part: string, last: number): string =>
    digest(fingerprint[part], last, ...migrations.slice(0, last + 1).map(describeMigration));
  const parts: Record<string, string> = {};
  for (const [part, fields] of Object.entries(indexed)) {
    const last = migrations.findLastIndex(({ dropped = [], renamed = {}, touches = [] }) =>
      [...dropped, ...Object.entries(renamed).flat(), ...touches].some((name) => fields.includes(name)),
    );
    parts[part] = hash(part, last);
  }
  for (const table of listTables(now)) {
    const last = findLastConversion(table, migrations);
    const prefix = toTableIndexPart(table, '');
    if (last >= 0)
      for (const name of listNames(fingerprint, prefix)) parts[prefix + name] = hash(prefix + name, last);
  }
  return parts;
}

/** Returns the properties that decide the result of a migration, as the input of a hash. */
export function describeMigration({ dropped, from, method, renamed, types }: LockedMigration): unknown {
  return [from, renamed, dropped, method, types];
}

/** Returns the position of the last migration that has written the rows of a table, under any name; or -1. */
function findLastConversion(table: string, migrations: readonly LockedMigration[]): number {
  const last = migrations.at(-1);
  if (!last || last.touches?.includes(table)) return migrations.length - 1;
  const [was = table] = Object.entries(last.renamed ?? {}).find(([, name]) => name === table) ?? [];
  return findLastConversion(was, migrations.slice(0, -1));
}

/** Names the indexes that a group builds before it switches from `older` to `now`, as in `User.byEmail`. */
export function listIndexBuilds(older: LockedMachine, now: LockedMachine): readonly string[] {
  const before = older.code.fingerprint;
  const after = now.code.fingerprint;
  const ofEntities = listNames(after, INDEX_PART).filter(
    (name) => describeIndex(older, name) !== describeIndex(now, name),
  );
  const { migrations = [] } = now.code;
  const steps = migrations.slice(older.version - 1);
  const isRepair = steps.length === 0 && before['migration'] !== after['migration'];
  const ownNames = Object.fromEntries(listTables(older).map((name) => [name, name]));
  const formerNames = new Map(Object.entries(steps.reduce(carryFields<string>, ownNames)));
  const ofTables = listTables(now).flatMap((table) => {
    const was = formerNames.get(table);
    const needsBuild = (name: string): boolean =>
      was === undefined
        ? findLastConversion(table, isRepair ? migrations : steps) >= 0
        : before[toTableIndexPart(was, name)] !== after[toTableIndexPart(table, name)];
    return listNames(after, toTableIndexPart(table, ''))
      .filter(needsBuild)
      .map((name) => `${table}.${name}`);
  });
  return [...ofEntities, ...ofTables].map((name) => `${now.name}.${name}`);
}

/** Returns a text that changes with the entries of an index over entities. */
function describeIndex(machine: LockedMachine, name: string): string {
  const { countPrefix, isUnique } = getIndexDeclaration(machine, name);
  return digest(
    machine.code.fingerprint[INDEX_PART + name],
    isUnique,
    countPrefix,
    isLocalIndex(machine, name),
  );
}

const listTables = ({ fields }: LockedClass): readonly string[] =>
  fields.filter(({ schema }) => findTableSchema(schema)).map(({ name }) => name);

const listNames = (fingerprint: Fingerprint, prefix: string): readonly string[] =>
  Object.keys(fingerprint).flatMap((part) => (part.startsWith(prefix) ? part.slice(prefix.length) : []));
