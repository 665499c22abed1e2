/** Connects classes as `decoraft release` would, so that one file can hold several builds. */
import {
  BUNDLE_PART,
  type Code,
  type Declarations,
  encodeOperationTable,
  type Fingerprint,
  INDEX_PART,
  isIndex,
  isWorkflow,
  type MachineDefinition,
  type Migration,
  type Proposal,
  type RollbackRequest,
} from 'decoraft/internal/protocol';
import {
  defineOperations,
  getDefinition,
  planRollback,
  type Release,
  type Replica,
} from 'decoraft/internal/state-machine';

type Class = ReturnType<Release['load']>;

interface Extras {
  readonly parts?: Fingerprint;
  readonly declarations?: Declarations;
}

/**
 * Defines a subclass with the table of its generated parent, but without a release. It runs from its source, without guards and
 * fresh modules. Only for a test that spies on the class, or that needs what only Decoraft's own machines may do.
 */
export function defineUncompiled(type: Class): void {
  const { table, takesArguments = false } = findDefinition(type);
  defineOperations(type, table, { takesArguments });
}

/**
 * Makes `type` the release after `older`, or the first. Its name stands for its code, apart from indexes.
 *
 * @param extras Further parts of its fingerprint, and its declarations.
 */
export function defineRelease(type: Class, older?: Class, extras?: Extras): void {
  const { code, version = 1 } = older ? getDefinition(older).table : {};
  define(type, older, version, code?.migrations ?? [], extras);
}

/** Makes `type` the version after `older`. Its `migrate()` runs, if it has one. */
export function defineMigration(
  type: Class,
  older: Class,
  fields?: Pick<Migration, 'dropped' | 'renamed'>,
  extras?: Extras,
): void {
  const by = 'migrate' in type.prototype && { by: 'self' };
  const { code, version = 1 } = getDefinition(older).table;
  const earlier =
    code?.migrations?.map((each) => (each.by === 'self' ? { ...each, by: code.id } : each)) ?? [];
  define(type, older, version + 1, [...earlier, { from: getId(older), ...by, ...fields }], extras);
}

/** Makes classes one release of an application. Must precede the definition of their next release. */
export function joinRelease(application: string, release: number, ...types: readonly Class[]): void {
  const id = `${application}-${release}`;
  for (const type of types) {
    const { table, ...facts } = getDefinition(type);
    const fingerprint = { ...table.code?.fingerprint, [BUNDLE_PART]: id };
    defineOperations(type, table, {
      ...facts,
      code: { ...table.code, application, id, release, fingerprint },
    });
  }
}

/** Returns every version of each machine of a replica, the oldest first. A leader only offers the newest. */
export function listVersions({ machines }: Replica): readonly MachineDefinition[] {
  return [...machines.runnable()]
    .flatMap((newest) => {
      const steps = newest.table.code ? machines.find(newest.id)!.getMigrations({ version: 1 }, newest) : [];
      return [...steps.map(({ before }) => before), newest];
    })
    .map(({ id, name, table, version }) => ({
      machine: id,
      name,
      version,
      table: encodeOperationTable(table),
    }));
}

/** Returns the entry that a leader logs for `decoraft rollback`. */
export function toRollback(replica: Replica, request: RollbackRequest = {}): Proposal {
  const machines = planRollback(replica, request).flatMap(({ definitions }) => definitions);
  const replaces = machines.map(({ machine }) => replica.machines.activations.of(machine)!.release);
  return { kind: 'agree-machines', onlyFirst: false, machines, replaces };
}

function define(
  type: Class,
  older: Class | undefined,
  version: number,
  migrations: readonly Migration[],
  extras?: Extras,
): void {
  const { table, takesArguments = false } = findDefinition(type);
  const releases = older ? listReleases(older) : [];
  const indexes = table.operations
    .filter(isIndex)
    .map(({ name }) => [INDEX_PART + name, `${version} ${findOwner(type, name).name}`]);
  const declarations = extras?.declarations;
  const code: Code = {
    id: type.name,
    release: releases.length + 1,
    fingerprint: {
      hooks: type.name,
      ...(isWorkflow(table) && { 'command start': type.name }),
      ...Object.fromEntries(indexes),
      ...extras?.parts,
    },
    ...(declarations && { declarations }),
    migrations,
  };
  defineOperations(type, { ...table, version }, { code, releases, takesArguments });
}

/** Returns the releases of a class, up to its own code. */
function listReleases(type: Class): readonly Release[] {
  const { isReleased, releases = [], table } = getDefinition(type);
  if (isReleased) return releases;
  return [...releases, { id: getId(type), number: table.code?.release ?? 1, load: () => type }];
}

const findOwner = (type: Class, method: string): Class =>
  Object.hasOwn(type.prototype, method) ? type : findOwner(Object.getPrototypeOf(type) as Class, method);

const getId = (type: Class): string => getDefinition(type).table.code?.id ?? type.name;

/** A class without a table has that of its parent. */
function findDefinition(type: Class): ReturnType<typeof getDefinition> {
  try {
    return getDefinition(type);
  } catch {
    return findDefinition(Object.getPrototypeOf(type) as Class);
  }
}
