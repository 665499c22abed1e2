import { getErrorMessage, stableHash } from 'decoraft/internal/base';
import { describeMigration, findFieldChanges, schemaText } from 'decoraft/internal/protocol';
import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, relative, resolve } from 'node:path/posix';
import { createOperation, createServiceMethod, Schemas } from '../emit/operations.js';
import { type ClassModel, getFirstName, isRetired, type MemberModel, type NamedClass } from '../model.js';
import type { Finding } from '../problem.js';
import type { GeneratedFile } from '../project.js';
import { lockText, readLock } from './lock-text.js';
import {
  type CurrentClass,
  findClassForVersion,
  getReferencedTypes,
  isSameOperation,
  type Lock,
  type LockedClass,
  type LockedOperation,
  matchClasses,
  NO_LOCK,
  type SupersededEntry,
  withOpaqueTypes,
} from './lock.js';
import { createOpaqueSchema, getFields, toStateTypes } from './state-types.js';

export interface LockPlan {
  readonly files: readonly GeneratedFile[];
  readonly findings: readonly Finding[];
}

/**
 * Updates the lock from the classes, and reports where classes contradict it.
 *
 * @param path Absolute path of the lock.
 * @param classes Classes that passed the checks.
 * @param sources Absolute paths of the files that were searched for classes.
 */
export function planLock(
  path: string,
  classes: readonly ClassModel[],
  sources: ReadonlySet<string>,
): LockPlan {
  let before: Lock;
  try {
    before = existsSync(path) ? readLock(readFileSync(path, 'utf8')) : NO_LOCK;
  } catch (error) {
    return { files: [], findings: [createUnreadableLock(path, error)] };
  }
  const { findings, lock } = updateLock(before, currentClasses(path, classes), isSourceGone(path, sources));
  return { files: [{ path, text: lockText(lock) }], findings };
}

/** Returns the classes in the form of a lock at `path`. */
export function currentClasses(path: string, classes: readonly ClassModel[]): readonly CurrentClass[] {
  const named = classes.filter((model): model is NamedClass => model.name !== undefined);
  return named.map((model) => toCurrentClass(model, relative(dirname(path), model.sourcePath)));
}

/**
 * Returns a function that tells whether a file of the lock was deleted, or was read by this run. If a class
 * is missing in such a file, it was removed.
 */
export function isSourceGone(path: string, sources: ReadonlySet<string>): (source: string) => boolean {
  return (source) => {
    const file = resolve(dirname(path), source);
    return sources.has(file) || !existsSync(file);
  };
}

function createUnreadableLock(path: string, error: unknown): Finding {
  return {
    code: 'lock-unreadable',
    position: undefined,
    subject: '',
    message: `${basename(path)} ${getErrorMessage(error)}`,
    remedy:
      'Restore it from git (after a merge conflict with `git checkout --ours` or `--theirs`), and generate again. If its format is newer, update @decoraft/cli.',
  };
}

/**
 * Converts a class that passed the checks.
 *
 * @param source Its file, relative to the lock.
 */
function toCurrentClass(model: NamedClass, source: string): CurrentClass {
  const state = model.kind === 'machine' ? model.state : undefined;
  const definitions = new Map([...(state?.definitions ?? []), ...model.definitions]);
  const schemas = new Schemas(definitions, createOpaqueSchema);
  const operations = model.members.map((member) => toLockedOperation(model.kind, member, schemas));
  const fields = model.kind === 'machine' ? getFields(model, schemas) : [];
  const version = model.kind === 'machine' ? model.version : undefined;
  return {
    kind: model.kind,
    name: model.name,
    source,
    version: version?.declared.kind === 'given' ? version.declared.version : 1,
    operations,
    state: { isOwn: state?.hooks.has('snapshot') === true, fields },
    types: schemas.types(),
    history: [],
    oldest: version?.oldest ?? 1,
    previous: version?.previous && (version.previous.machine?.name ?? ''),
    migrates: version?.migrate !== undefined,
    declared: new Set(state?.fields.filter(({ isDeclared }) => isDeclared).map(({ name }) => name)),
    derived: new Set(state?.fields.filter(({ isDerived }) => isDerived).map(({ name }) => name)),
    position: model.position,
    positions: new Map(
      [...model.members, ...(state?.fields ?? [])].map(({ name, position }) => [name, position]),
    ),
  };
}

function toLockedOperation(kind: NamedClass['kind'], member: MemberModel, schemas: Schemas): LockedOperation {
  const { retired: _retired, ...operation } = {
    retired: undefined,
    ...(kind === 'service' ? createServiceMethod(member, schemas) : createOperation(member, schemas)),
  };
  const first = kind === 'service' ? member.name : getFirstName(member);
  return { ...operation, isRetired: isRetired(member), names: first === member.name ? [] : [first] };
}

interface LockUpdate {
  readonly lock: Lock;
  readonly findings: readonly Finding[];
}

/**
 * Updates a lock to match the sources. If the version of a class did not change, its entry is replaced: it
 * may never have been released, and `decoraft check` compares releases. If the version was raised, the
 * replaced operations and fields are kept as history. Removed classes are deleted: the repository has their
 * history. Classes whose file this run did not read stay unchanged.
 *
 * @param isGone Whether a file was deleted, or was read by this run.
 */
function updateLock(
  lock: Lock,
  now: readonly CurrentClass[],
  isGone: (source: string) => boolean,
): LockUpdate {
  const pairs = matchClasses(lock.classes, now, isGone);
  const known = new Set(pairs.map(({ before }) => before));
  const unread = lock.classes.filter((locked) => !known.has(locked));
  const findings: Finding[] = [];
  const classes = pairs.flatMap(({ before, now: current }) => {
    if (!current) return [];
    findings.push(...(before ? checkAgainstLock(before, current) : []), ...checkMigration(current, now));
    findings.push(...(before ? checkFields(before, findClassForVersion(current, before.version, now)) : []));
    return [updateClass(before, current)];
  });
  return { lock: { classes: [...unread, ...classes] }, findings };
}

function updateClass(before: LockedClass | undefined, current: CurrentClass): LockedClass {
  const { kind, name, source, state, types, version } = current;
  const operations = current.operations.map((operation) => withNames(operation, before));
  const isRaised = before !== undefined && version > before.version;
  const superseded = isRaised ? findSuperseded(before, current) : [];
  const history = [...(before?.history ?? []), ...superseded];
  return { kind, name, source, version, operations, state, types, history };
}

/** Adds the former names that the lock knows, after the first name. */
function withNames(operation: LockedOperation, before: LockedClass | undefined): LockedOperation {
  const was = before?.operations.find(({ id }) => id === operation.id);
  if (!was) return operation;
  const names = new Set([...operation.names, ...was.names, was.name]);
  names.delete(operation.name);
  return { ...operation, names: [...names] };
}

/** Returns the operations and fields that the new version changed or removed. */
function findSuperseded(before: LockedClass, current: CurrentClass): readonly SupersededEntry[] {
  const operations = before.operations.filter((was) => {
    const same = current.operations.find(({ id }) => id === was.id);
    return !same || !isSameOperation({ ...was, types: before.types }, { ...same, types: current.types });
  });
  const texts = new Map(
    current.state.fields.map(({ name, schema }) => [name, getSchemaText(schema, current)]),
  );
  const fields = before.state.fields.filter(
    ({ name, schema }) => texts.get(name) !== getSchemaText(schema, before),
  );
  if (operations.length + fields.length === 0) return [];
  return [
    {
      until: before.version,
      operations,
      fields,
      types: getReferencedTypes(operations, fields, before.types),
    },
  ];
}

function getSchemaText(
  schema: LockedClass['state']['fields'][number]['schema'],
  { types }: LockedClass,
): string {
  return schemaText(schema, withOpaqueTypes([schema], types));
}

/** Reports where the source contradicts the lock. */
function checkAgainstLock(before: LockedClass, current: CurrentClass): readonly Finding[] {
  if (before.kind === 'service') return [];
  return [
    ...checkVersion(before, current),
    ...checkRemovedOperations(before, current),
    ...current.operations.flatMap((operation) => [
      ...checkFormerName(operation, before, current),
      ...checkReusedId(operation, before, current),
    ]),
  ];
}

/** @param current The class that runs the version of the lock now, if this run has read it. */
function checkFields(before: LockedClass, current: CurrentClass | undefined): readonly Finding[] {
  if (!current || current.version < before.version) return [];
  return reportFieldChanges(before, current, false).map((finding) => ({
    ...finding,
    remedy: `${finding.remedy}\n    If no data needs to be kept, as in development: run \`npx decoraft generate --reset-lock\`, and delete the data directories.\n    If you have reset the lock but want to keep the data, restore the earlier decoraft.lock.json first.`,
  }));
}

/** Without `migrate()`, the fields of the previous class are copied. */
function checkMigration(current: CurrentClass, all: readonly CurrentClass[]): readonly Finding[] {
  const previous = all.find(({ kind, name }) => kind === 'machine' && name === current.previous);
  if (!previous || current.migrates) return [];
  return reportFieldChanges(previous, current, true).map((finding) => ({
    ...finding,
    code: 'migrate-missing',
  }));
}

function reportFieldChanges(
  before: LockedClass,
  current: CurrentClass,
  hasPrevious: boolean,
): readonly Finding[] {
  const changes = findFieldChanges(
    toStateTypes(before.state.fields, before.types),
    toStateTypes(current.state.fields, current.types),
  );
  return changes.map(({ field, message }) => ({
    code: 'field-changed',
    position: current.positions.get(field) ?? current.position,
    subject: `${current.name}.${field}`,
    message: `the stored data of version ${before.version} does not fit the new type: ${message}`,
    remedy: `Make the type accept the old values too; or ${describeMigration(current.name, before.version, changes, hasPrevious)}`,
  }));
}

function checkVersion(before: LockedClass, { name, position, version }: CurrentClass): readonly Finding[] {
  if (version >= before.version) return [];
  return [
    {
      code: 'version-lowered',
      position,
      subject: name,
      message: `is version ${version}, but the lock has version ${before.version}`,
      remedy: `Write \`static override readonly version = ${before.version};\`. If version ${before.version} was never released, also restore the previous lock.`,
    },
  ];
}

function checkRemovedOperations(before: LockedClass, current: CurrentClass): readonly Finding[] {
  if (current.version <= before.version || current.previous !== undefined) return [];
  const ids = new Set(current.operations.map(({ id }) => id));
  return before.operations
    .filter(({ id, kind }) => kind !== 'qry' && !ids.has(id))
    .map(({ kind, name }) => ({
      code: 'operation-gone',
      position: current.position,
      subject: `${current.name}.${name}`,
      message: `was a @${kind} in version ${before.version}, and logs may contain it, but version ${current.version} does not have it`,
      remedy: `Keep it as \`@${kind}({ retired: true }) ${name}\`. If it was renamed, add \`{ was: '${name}' }\` to the new name. Or return the old class from previous().`,
    }));
}

function checkFormerName(
  operation: LockedOperation,
  before: LockedClass,
  current: CurrentClass,
): readonly Finding[] {
  const [first] = operation.names;
  const known = [...before.operations, ...before.history.flatMap(({ operations }) => operations)];
  if (first === undefined || known.some(({ id }) => id === operation.id)) return [];
  const subject = `${current.name}.${operation.name}`;
  const position = current.positions.get(operation.name) ?? current.position;
  const renamed = known.find(({ name, names }) => name === first || names.includes(first));
  if (renamed) {
    const oldest = renamed.names.find((name) => stableHash(name) === renamed.id) ?? renamed.name;
    return [
      {
        code: 'was-not-first',
        position,
        subject,
        message: `has \`was: '${first}'\`, but ${first} is not its first name: logs identify it as ${oldest}`,
        remedy: `Write \`{ was: '${oldest}' }\`.`,
      },
    ];
  }
  return [
    {
      code: 'was-unknown',
      position,
      subject,
      message: `has \`was: '${first}'\`, but no operation of ${before.name} in the lock ever had this name`,
      remedy: `Use one of ${known.map(({ name }) => name).join(', ')}, or remove \`was\`.`,
    },
  ];
}

function checkReusedId(
  operation: LockedOperation,
  before: LockedClass,
  current: CurrentClass,
): readonly Finding[] {
  const superseded = [
    ...before.history.flatMap(({ operations, until }) => operations.map((was) => ({ was, until }))),
    ...(current.version > before.version
      ? before.operations.map((was) => ({ was, until: before.version }))
      : []),
  ];
  const other = superseded.find(({ was }) => was.id === operation.id && was.kind !== operation.kind);
  if (!other) return [];
  return [
    {
      code: 'operation-reused',
      position: current.positions.get(operation.name) ?? current.position,
      subject: `${current.name}.${operation.name}`,
      message: `is a @${operation.kind}, but was the @${other.was.kind} ${other.was.name} up to version ${other.until}: logs and clients would confuse them`,
      remedy: 'Rename the new one.',
    },
  ];
}
