import { compareText } from 'decoraft/internal/base';
import { type Declarations, schemaText } from 'decoraft/internal/protocol';
import { digest } from '../digest.js';
import {
  type CurrentClass,
  type LockedClass,
  type LockedMachine,
  type LockedMigration,
  withOpaqueTypes,
} from '../lock/lock.js';
import type { NamedMachine } from '../model.js';
import type { ReleasedClass } from './folder.js';
import { listTouched } from './index-parts.js';
import { classifyTables, findStateLosses } from './losses.js';

export type CurrentMachine = CurrentClass & {
  readonly model: NamedMachine;
  readonly declarations: Declarations | undefined;
  /** Its entry in the lock: the class as it was generated last. */
  readonly previous: LockedMachine | undefined;
  readonly tsconfig: string | undefined;
};

interface MigrationOptions {
  /** Whether the class equals its last release, apart from migrations. */
  readonly isReleased: boolean;
  readonly repairsMigration: boolean;
}

/** Returns the migrations of the last release, and the one that the class adds or repairs. */
export function planMigrations(
  now: CurrentMachine,
  releases: readonly ReleasedClass[],
  { isReleased, repairsMigration }: MigrationOptions,
): readonly LockedMigration[] {
  const last = releases.at(-1);
  if (!last) return [];
  const { id } = last.release;
  const { migrations: released = [] } = last.code;
  const method = describeMethod(now);
  const isOwn = (at: number): boolean => now.model.evolution.migrate?.from === at + 1;
  const described = findStep(last, now);
  const step = described ? { from: id, ...described } : findUnstoredValues(now, releases);
  const repaired = released.findIndex(
    (each, at) =>
      repairsMigration && isOwn(at) && (each.method !== method.method || each.types !== method.types),
  );
  const kept = released.map((migration, at) => {
    if (at === repaired) {
      const older = releases.find(({ release }) => release.id === migration.from) ?? { ...last, fields: [] };
      // The failed method may have converted some data already, so its fields still count as touched.
      const touches = new Set([...(migration.touches ?? []), ...listTouched(older, now.model)]);
      return { ...migration, ...method, touches: [...touches].toSorted() };
    }
    const isSameClass = isReleased && !step && isOwn(at);
    return migration.by === 'self' && !isSameClass ? { ...migration, by: id } : migration;
  });
  return step ? [...kept, step] : kept;
}

/** Returns the migration that a class describes for the state of `older`, if any. */
export function findStep(
  older: LockedMachine,
  now: CurrentMachine,
): Omit<LockedMigration, 'from'> | undefined {
  const { code, evolution } = now.model;
  const method = evolution.migrate?.from === older.version ? evolution.migrate : undefined;
  const pairs = Object.entries(evolution.renamed).filter(
    ([was, name]) => hasField(older, was) && !hasField(older, name),
  );
  const renamed = Object.fromEntries(pairs.toSorted(([one], [other]) => compareText(one, other)));
  const tables = classifyTables(older, now);
  const isMoved = (name: string): boolean =>
    method !== undefined &&
    !tables.has(name) &&
    !hasField(now, name) &&
    (method.reads ?? code.migrate.names).has(name);
  const dropped = findStateLosses(older, now, [{ renamed }])
    .map(({ name }) => name)
    .filter((name) => hasField(older, name) && (evolution.dropped.includes(name) || isMoved(name)))
    .toSorted();
  if (!method && pairs.length + dropped.length === 0) return undefined;
  return {
    ...(pairs.length > 0 && { renamed }),
    ...(dropped.length > 0 && { dropped }),
    ...(dropped.some((name) => tables.has(name)) && { dropsTable: true }),
    ...(method && { ...describeMethod(now), touches: listTouched(older, now.model) }),
  };
}

function describeMethod(now: CurrentMachine) {
  return { by: 'self', method: now.model.code.migrate.hash, types: digest(describeState(now)) };
}

/** An entity that is older than a field shows its initial value, so it must store that before the value changes. */
function findUnstoredValues(
  now: CurrentMachine,
  releases: readonly ReleasedClass[],
): LockedMigration | undefined {
  const current = releases.filter(
    ({ code, version }, at) => version === releases.at(-1)!.version && code !== releases[at + 1]?.code,
  );
  const late = now.fields
    .filter(({ name }) => current.some((release) => !hasField(release, name)))
    .map(({ name }) => `field ${name}`);
  const changed = current.findLast(({ code: { fingerprint } }) =>
    late.some((part) => part in fingerprint && fingerprint[part] !== now.model.code.fingerprint[part]),
  );
  return changed && { from: changed.release.id };
}

export const hasField = ({ fields }: LockedClass, name: string): boolean =>
  fields.some((field) => field.name === name);

/** Independent of the order of members, and of the names of types. */
export function describeState({ fields, types }: LockedClass): string {
  return fields
    .map(({ name, schema }) => `${name} ${schemaText(schema, withOpaqueTypes([schema], types))}`)
    .toSorted()
    .join();
}
