import { getErrorMessage, stableHash } from 'decoraft/internal/base';
import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, relative, resolve } from 'pathe';
import { hasConflictMarkers } from '../conflicts.js';
import { createOperation, createServiceMethod } from '../emit/operations.js';
import { Schemas } from '../schemas.js';
import { getFirstName, isInternal, type MemberModel, type NamedClass } from '../model.js';
import type { Finding } from '../problem.js';
import type { GenerateOptions } from '../project.js';
import { OperationEnums } from './enums.js';
import { readConflictedLock, readLock } from './lock-text.js';
import {
  type CurrentClass,
  isLockedMachine,
  type Lock,
  type LockedClass,
  type LockedOperation,
  matchClasses,
  NO_LOCK,
} from './lock.js';
import { createOpaqueSchema, getFields } from './state-types.js';

interface LockFile {
  readonly lock: Lock;
  /** Whether git has left conflict markers in it. Its entries may then mix the lines of two branches. */
  readonly hasConflicts: boolean;
}

/** Each run reads the lock twice. */
let lastRead: (LockFile & { readonly text: string }) | undefined;

/** @throws LockSyntaxError If the file is invalid. */
function readLockFile(path: string | undefined): LockFile {
  if (path === undefined || !existsSync(path)) return { lock: NO_LOCK, hasConflicts: false };
  const text = readFileSync(path, 'utf8');
  const hasConflicts = hasConflictMarkers(text);
  if (lastRead?.text !== text)
    lastRead = { text, hasConflicts, lock: hasConflicts ? readConflictedLock(text) : readLock(text) };
  return lastRead;
}

/** Used only to find source files, so an unreadable lock counts as empty. */
export function readLockOnDisk(path: string): Lock {
  try {
    return readLockFile(path).lock;
  } catch {
    return NO_LOCK;
  }
}

/** Adds the files of all machines in the lock, because an application cannot be generated or released in parts. */
export function addLockedSources(found: readonly string[], { lockPath }: GenerateOptions): readonly string[] {
  // Globs that match nothing are a mistake, which must be reported.
  if (lockPath === undefined || found.length === 0) return found;
  const machines = readLockOnDisk(lockPath).classes.filter(isLockedMachine);
  const locked = machines
    .map(({ source }) => resolve(dirname(lockPath), source))
    .filter((path) => existsSync(path));
  // After a file is renamed to another case, Windows and macOS still find it by its old name.
  const known = new Set(found.map((path) => path.toLowerCase()));
  return [...found, ...new Set(locked.filter((path) => !known.has(path.toLowerCase())))].toSorted();
}

/** The classes of a run, and their entries in the lock. */
export interface MatchedClasses extends LockFile {
  readonly pairs: readonly { readonly before: LockedClass | undefined; readonly now: CurrentClass }[];
  /** The entries whose files this run did not read. They stay unchanged. */
  readonly unread: readonly LockedClass[];
  readonly findings: readonly Finding[];
}

/**
 * Finds the classes in the lock, and reports former names that contradict it.
 *
 * @param path Absolute path of the lock; `undefined` for none.
 * @param sources Absolute paths of the files that were searched for classes.
 */
export function matchWithLock(
  path: string | undefined,
  classes: readonly CurrentClass[],
  sources: ReadonlySet<string>,
): MatchedClasses {
  let file: LockFile;
  try {
    file = readLockFile(path);
  } catch (error) {
    return {
      lock: NO_LOCK,
      hasConflicts: false,
      pairs: [],
      unread: [],
      findings: [createUnreadableLock(path!, error)],
    };
  }
  const { hasConflicts, lock } = file;
  const all = matchClasses(lock.classes, classes, isSourceGone(path ?? '', sources));
  const pairs = all.flatMap(({ before, now }) =>
    now
      ? [{ before, now: { ...now, operations: now.operations.map((each) => withNames(each, before)) } }]
      : [],
  );
  return {
    lock,
    hasConflicts,
    pairs,
    unread: lock.classes.filter((locked) => !all.some(({ before }) => before === locked)),
    findings: all.flatMap(({ before, now }) =>
      before && now && !hasConflicts
        ? now.operations.flatMap((operation) => checkFormerName(operation, before, now))
        : [],
    ),
  };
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
      'Restore it from git, and generate again. If its format is newer, update Decoraft; if it is older, delete the file.',
  };
}

/**
 * Converts a class that passed the checks. Its releases decide its version and code.
 *
 * @param root The directory of the lock.
 */
export function toCurrentClass(model: NamedClass, root: string): CurrentClass {
  const schemas = new Schemas(model.definitions, createOpaqueSchema);
  const enums = new OperationEnums(model);
  const operations = model.members.map((member) => ({
    ...toLockedOperation(model.kind, member, schemas),
    ...enums.add(member),
  }));
  const fields = model.kind === 'machine' ? getFields(model, schemas) : [];
  return {
    kind: model.kind,
    name: model.name,
    source: relative(root, model.sourcePath),
    ...(model.naming.registration && { registration: model.naming.registration }),
    version: 1,
    operations,
    fields,
    types: schemas.types(),
    ...enums.describe(root),
    model,
    positions: new Map(
      [...model.members, ...(model.kind === 'machine' ? model.state.fields : [])].map(
        ({ name, position }) => [name, position],
      ),
    ),
  };
}

function toLockedOperation(kind: NamedClass['kind'], member: MemberModel, schemas: Schemas): LockedOperation {
  const { internal: _internal, ...operation } = {
    internal: undefined,
    ...(kind === 'service' ? createServiceMethod(member, schemas) : createOperation(member, schemas)),
  };
  const first = getFirstName(member);
  return { ...operation, isInternal: isInternal(member), names: first === member.name ? [] : [first] };
}

/** Adds the former names that the lock knows, after the first name. */
function withNames(operation: LockedOperation, before: LockedClass | undefined): LockedOperation {
  const was = before?.operations.find(({ id }) => id === operation.id);
  if (!was) return operation;
  const names = new Set([...operation.names, ...was.names, was.name]);
  names.delete(operation.name);
  return { ...operation, names: [...names] };
}

function checkFormerName(
  operation: LockedOperation,
  before: LockedClass,
  current: CurrentClass,
): readonly Finding[] {
  const [first] = operation.names;
  const known = before.operations;
  if (first === undefined || known.some(({ id }) => id === operation.id)) return [];
  const subject = `${current.name}.${operation.name}`;
  const position = current.positions.get(operation.name) ?? current.model.position;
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
