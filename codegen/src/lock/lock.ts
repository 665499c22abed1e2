import { compareText } from 'decoraft/internal/base';
import {
  type ClassCode,
  findReferencedNames,
  LOCK_FILE_NAME,
  type Migration,
  type Operation,
  operationText,
  type Schema,
  schemaText,
  type ServiceMethod,
  type SourceSchema,
} from 'decoraft/internal/protocol';
import { existsSync } from 'node:fs';
import { dirname, join } from 'pathe';
import { digest } from '../digest.js';
import { type CodeModel, listNames, type NamedClass, type Registration } from '../model.js';
import type { Position } from '../problem.js';

/**
 * The contents of `decoraft.lock.json`: everything by which logs, snapshots and clients identify each class.
 * Users commit it, so that changes show up in a diff and can be compared with a release.
 */
export interface Lock {
  /** Absent before the first release. */
  readonly application?: LockedApplication | undefined;
  /** See `RULES_VERSION`. Absent for 1. */
  readonly rules?: number | undefined;
  /** Sorted by name, then by source. */
  readonly classes: readonly LockedClass[];
}

export interface LockedApplication {
  /** See `Code.application`. Stays when the package is renamed. */
  readonly name: string;
  /** The folder of the releases, relative to the lock. */
  readonly releases: string;
}

export interface LockedClass {
  readonly kind: 'machine' | 'service';
  readonly name: string;
  /** The declaring file, relative to the lock, with forward slashes. */
  readonly source: string;
  /** Absent if the class states no name. */
  readonly registration?: Registration;
  /** Always 1 for a service, which has no state. */
  readonly version: number;
  /** In source order. */
  readonly operations: readonly LockedOperation[];
  readonly fields: readonly LockedField[];
  /** Named types that the schemas refer to. */
  readonly types: Readonly<Record<string, Schema>>;
  /** The enums that the operations refer to. Absent if there are none, and in a lock of 1.0.0-rc.7 or earlier. */
  readonly enums?: Readonly<Record<string, LockedEnum>>;
  /** Absent for a service. */
  readonly code?: LockedCode;
}

/** The values of members as text, by their names. */
export type EnumMembers = Readonly<Record<string, string>>;

export interface LockedEnum {
  readonly members: EnumMembers;
  /** Set if the client of the class exports a copy: its name, and the file of the original, relative to the lock. */
  readonly exports?: readonly [name: string, source: string];
}

export type EnumPlace = 'arguments' | 'result';

export interface LockedMigration extends Migration {
  /** Hashes of `migrate()`, and of the types that its result must have. */
  readonly method?: string;
  readonly types?: string;
  /** The fields and tables whose values `migrate()` or `migrateRows` may change, by their new names. */
  readonly touches?: readonly string[];
}

/** For each field, the values of the enums in its type: `{ tasks: { 'Priority.High': '1' } }`. */
export type StoredEnums = Readonly<Record<string, EnumMembers>>;

/** A service class as a workflow uses it. Signatures and types are text, as in the rest of the lock file. */
export interface CalledService {
  readonly service: string;
  readonly source: string;
  /** The names that the workflow passes to `this.service`, unless it computes them. */
  readonly registrations: readonly string[];
  /** The signatures of the methods that the workflow calls, by name. */
  readonly methods: Readonly<Record<string, string>>;
  readonly types: Readonly<Record<string, string>>;
  /** For each method with enums, their members: `{ pay: { 'Currency.Euro': '0' } }`. */
  readonly enums?: Readonly<Record<string, EnumMembers>>;
}

export interface LockedCode extends ClassCode, Pick<CodeModel, 'defers' | 'queries'> {
  /** Identifies the class in all releases, if its name does not: after a rename, or if two classes share a name. */
  readonly key?: string;
  readonly services?: readonly CalledService[];
  readonly enums?: StoredEnums;
  /** A hash of the declared errors. Not part of `id`, which stays for a class that was released without it. */
  readonly errors?: string;
  readonly migrations?: readonly LockedMigration[];
}

export type LockedMachine = LockedClass & { readonly code: LockedCode };

export const isLockedMachine = (locked: LockedClass | undefined): locked is LockedMachine =>
  locked?.code !== undefined;

export const getClassKey = ({ code, name }: LockedClass): string => code?.key ?? name;

/** Whether a release with these rules has the types of its declared errors, by which nodes then trim their data. */
export const trimsErrors = (rules: number): boolean => rules >= 4;

/** Returns `Code.id` for the machines of a lock. The lock omits it, because every merge would conflict there. */
export function getApplicationId({ classes, rules = 1 }: Lock): string {
  const machines = classes.filter(isLockedMachine).map((each) => {
    const { errors, id } = each.code;
    return `${getClassKey(each)} ${id}${errors && trimsErrors(rules) ? ` ${errors}` : ''}`;
  });
  // Releases with the first rules were named without a version.
  return rules === 1 ? digest(machines.toSorted()) : digest(machines.toSorted(), rules);
}

export interface LockedOperation {
  readonly id: number;
  readonly name: string;
  readonly kind: Operation['kind'] | ServiceMethod['kind'];
  readonly parameters: Operation['parameters'];
  readonly rest?: Operation['parameters'][number];
  /** The stream parameter of a service method. */
  readonly source?: SourceSchema;
  readonly result: Schema;
  readonly isInternal: boolean;
  /** Known former names, oldest first. */
  readonly names: readonly string[];
  /** Keys of `LockedClass.enums`. The result includes the data of errors. */
  readonly enums?: Readonly<Partial<Record<EnumPlace, readonly string[]>>>;
}

export interface LockedField {
  readonly name: string;
  /** Types without a schema are references by the compiler's name, which `types` does not contain. */
  readonly schema: Schema;
}

/** A class as its source defines it now. */
export interface CurrentClass extends LockedClass {
  readonly model: NamedClass;
  /** Positions of its operations and fields, by name. */
  readonly positions: ReadonlyMap<string, Position>;
}

export const NO_LOCK: Lock = { classes: [] };

/**
 * Returns the path of the lock for a directory: next to the nearest `package.json` or `tsconfig.json` in it
 * or above, within the repository; otherwise in the directory itself.
 *
 * @param cwd Absolute path.
 */
export function findLockPath(cwd: string): string {
  for (let directory = cwd; ; directory = dirname(directory)) {
    if (hasFile(directory, 'package.json') || hasFile(directory, 'tsconfig.json'))
      return join(directory, LOCK_FILE_NAME);
    if (hasFile(directory, '.git') || directory === dirname(directory)) return join(cwd, LOCK_FILE_NAME);
  }
}

function hasFile(directory: string, name: string): boolean {
  return existsSync(join(directory, name));
}

/** A class in the lock and in the sources; one of the two may be missing. */
export interface ClassPair {
  readonly before: LockedClass | undefined;
  readonly now: CurrentClass | undefined;
}

/**
 * Matches the classes of a lock with those in the sources, in this order: same stated name, unless two classes have
 * only exchanged theirs; same name and file; same name, moved from a deleted file; same file, renamed, if the new class
 * has all commands and events of the old one; moved and renamed, if operations and fields are the same.
 *
 * @param isGone Whether a file was deleted, or was read by this run.
 * @param mayMatch Returns false for two classes that are known to be unrelated.
 */
export function matchClasses(
  before: readonly LockedClass[],
  now: readonly CurrentClass[],
  isGone: (source: string) => boolean,
  mayMatch: (was: LockedClass, current: CurrentClass) => boolean = () => true,
): readonly ClassPair[] {
  const pairs = new Map<CurrentClass, LockedClass>();
  const match = (isSame: (was: LockedClass, current: CurrentClass) => boolean): void => {
    for (const current of now) {
      if (pairs.has(current)) continue;
      const found = before.find(
        (was) => !isTaken(was) && was.kind === current.kind && isSame(was, current) && mayMatch(was, current),
      );
      if (found) pairs.set(current, found);
    }
  };
  const isTaken = (was: LockedClass): boolean => [...pairs.values()].includes(was);
  const hasSameData = (was: LockedClass, current: CurrentClass): boolean =>
    hasSameRegisteredName(was, current) && isGone(was.source);
  const isRename = (was: LockedClass, current: CurrentClass): boolean =>
    now.every(({ name }) => name !== was.name) || before.every(({ name }) => name !== current.name);
  match((was, current) => hasSameData(was, current) && was.name === current.name);
  match((was, current) => hasSameData(was, current) && isRename(was, current));
  match((was, current) => was.name === current.name && was.source === current.source);
  match(hasSameData);
  match((was, current) => was.name === current.name && isGone(was.source));
  match((was, current) => was.source === current.source && hasLastingMembers(was, current));
  match((was, current) => isGone(was.source) && hasSameMembers(was, current));
  return [
    ...now.map((current) => ({ before: pairs.get(current), now: current })),
    ...before
      .filter((was) => !isTaken(was) && isGone(was.source))
      .map((was) => ({ before: was, now: undefined })),
  ];
}

function hasSameRegisteredName({ registration: was }: LockedClass, { registration }: CurrentClass): boolean {
  return was !== undefined && registration !== undefined && listNames(registration).includes(was.name);
}

function hasLastingMembers(was: LockedClass, current: CurrentClass): boolean {
  const ids = new Set(current.operations.map(({ id }) => id));
  const lasting =
    was.kind === 'service' ? was.operations : was.operations.filter(({ kind }) => kind !== 'qry');
  return lasting.length > 0 && lasting.every(({ id }) => ids.has(id));
}

function hasSameMembers(was: LockedClass, current: CurrentClass): boolean {
  return getKey(was) === getKey(current);
}

/** Equal for classes with the same operations and fields, whatever their names. */
function getKey({ fields, operations }: LockedClass): string {
  const ids = operations.map(({ id }) => String(id)).toSorted(compareText);
  return JSON.stringify([ids, fields.map(({ name }) => name)]);
}

/** An operation with the named types that it refers to. */
export type TypedOperation = LockedOperation & { readonly types: Readonly<Record<string, Schema>> };

/** Whether two operations have the same kind, parameters and result, whatever their names. */
export function isSameShape(left: TypedOperation, right: TypedOperation): boolean {
  return left.kind === right.kind && shapeText(left) === shapeText(right);
}

function shapeText(operation: TypedOperation): string {
  const { source, types } = operation;
  return `${source ? schemaText(source.item, types) : ''} ${operationText(operation, types)}`;
}

type Types = Readonly<Record<string, Schema>>;

function getSchemas({ parameters, rest, result, source }: LockedOperation): readonly Schema[] {
  return [
    ...parameters.map(({ schema }) => schema),
    ...(rest ? [rest.schema] : []),
    ...(source ? [source.item] : []),
    result,
  ];
}

/** Returns the types that operations and fields refer to, directly or not. */
export function getReferencedTypes(
  operations: readonly LockedOperation[],
  fields: readonly LockedField[],
  types: Types,
): Types {
  const schemas = [...operations.flatMap(getSchemas), ...fields.map(({ schema }) => schema)];
  const names = new Set(findReferencedNames(schemas, types));
  return Object.fromEntries(Object.entries(types).filter(([name]) => names.has(name)));
}

/**
 * Adds a type for each reference that has none, which is the compiler's name for something without a schema.
 * Such a type is only equal to itself.
 */
export function withOpaqueTypes(schemas: readonly Schema[], types: Types): Types {
  const opaque = [...findReferencedNames(schemas, types)].filter((name) => !Object.hasOwn(types, name));
  return { ...types, ...Object.fromEntries(opaque.map((name) => [name, createOpaqueSchema(name)])) };
}

function createOpaqueSchema(name: string): Schema {
  return { kind: 'literal', value: `the type ${name}` };
}
