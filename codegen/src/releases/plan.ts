/**
 * # Releases
 *
 * A release keeps the code of a machine, so that later builds can run the entries that it has accepted. The
 * version of a machine counts only its migrations: a release that changes code alone keeps it.
 *
 * - `plan.ts` places a class after its releases: its version, its migration and its ID.
 * - `losses.ts` finds data that an edit would lose, and `checks.ts` reports it.
 * - `release-file.ts` is the format of releases and drafts, and `keep.ts` writes and prunes them.
 */
import { compareText } from 'decoraft/internal/base';
import { type Migration, operationText, schemaText } from 'decoraft/internal/protocol';
import { existsSync } from 'node:fs';
import { dirname, relative, resolve } from 'node:path/posix';
import { digest } from '../digest.js';
import { kebabCase } from '../emit/imports.js';
import { type CurrentClass, type LockedClass, type LockedMachine, withOpaqueTypes } from '../lock/lock.js';
import type { NamedMachine } from '../model.js';
import { findStateLosses } from './losses.js';
import {
  getNextNumber,
  readDraft,
  readReleases,
  type ReleaseFile,
  sortReleases,
  toReleaseFile,
} from './release-file.js';

type CurrentMachine = CurrentClass & { readonly model: NamedMachine };

export interface BuildOptions {
  /** The directory of the lock. */
  readonly root: string;
  readonly tsconfig: string | undefined;
  /** The entry of the class in the lock: the code that was generated last. */
  readonly previous: LockedMachine | undefined;
  /** See `GenerateOptions.resetsLock`. */
  readonly resetsLock: boolean;
}

/** A machine as its sources define it now, with its releases. */
export interface Build
  extends Omit<CurrentMachine, 'code'>, LockedMachine, Pick<BuildOptions, 'root' | 'tsconfig'> {
  /** The directory of its releases, which need not exist. */
  readonly directory: string;
  /** The oldest first. */
  readonly releases: readonly ReleaseFile[];
  /** The code that was generated last, if it is not a release. Its data may exist in development. */
  readonly draft: LockedMachine | undefined;
  /** Whether the class migrates the state of {@link draft}, whose code is not on this computer. */
  readonly lacksDraft: boolean;
}

/** @throws Error If a release was edited. */
export function planBuild(
  now: CurrentMachine,
  { previous, resetsLock, root, tsconfig }: BuildOptions,
): Build {
  const usual = `${dirname(now.model.sourcePath)}/releases/${kebabCase(now.name)}`;
  const directory = [usual, resolve(root, previous?.code.releases ?? usual)].find(existsSync) ?? usual;
  let releases = readReleases(directory);
  const draft =
    resetsLock || releases.some(({ code }) => code.id === previous?.code.id) ? undefined : previous;
  // A migration starts at a release, so in development the draft becomes one.
  const needsDraft =
    draft !== undefined && findStep(draft, now) !== undefined && !hasSameState(draft, releases.at(-1));
  const kept = needsDraft ? readDraft(root, draft.code.id) : undefined;
  if (kept) releases = sortReleases([...releases, toReleaseFile(kept, directory, getNextNumber(releases))]);
  const { hash, migration, version } = planVersion(now, releases);
  const { defers, queries } = now.model.code;
  const fingerprint = { ...now.model.code.fingerprint, ...(hash && { migration: hash }) };
  const id = digest(version, fingerprint, migration?.by, describeOperations(now), describeState(now));
  const last = releases.at(-1);
  const code = {
    id,
    release: last?.code.id === id ? last.number : getNextNumber(releases),
    fingerprint,
    ...(migration && { migration }),
    queries: digest(
      queries,
      now.operations.map((operation) => operationText(operation, now.types)).toSorted(),
    ),
    defers,
    ...(last && { releases: relative(root, directory) }),
  };
  return {
    ...now,
    version,
    code,
    root,
    tsconfig,
    directory,
    releases,
    draft: kept ? undefined : draft,
    lacksDraft: needsDraft && !kept,
  };
}

/** @returns `hash` is the part of the fingerprint that covers the migration. */
function planVersion(
  now: CurrentMachine,
  releases: readonly ReleaseFile[],
): { version: number; migration?: Migration; hash?: string } {
  const last = releases.at(-1);
  if (!last) return { version: 1 };
  const step =
    findStep(last, now) ?? (changesUnstoredValue(now, releases) ? { from: last.code.id } : undefined);
  const [version, migration] = step ? [last.version + 1, step] : [last.version, last.code.migration];
  if (!migration) return { version };
  const { by, dropped, from, renamed } = migration;
  const hasMethod = by !== undefined && now.model.evolution.migrate?.from === version - 1;
  if (hasMethod)
    return {
      version,
      migration: { ...migration, by: 'self' },
      hash: digest(from, renamed, dropped, now.model.code.migrate.hash),
    };
  if (by === undefined) return { version, migration, hash: digest(from, renamed, dropped) };
  return {
    version,
    migration: { ...migration, by: by === 'self' ? last.code.id : by },
    hash: last.code.fingerprint['migration']!,
  };
}

/** Returns the migration that a class describes for the state of `older`, if any. */
function findStep(older: LockedMachine, now: CurrentMachine): Migration | undefined {
  const { code, evolution } = now.model;
  const hasMethod = evolution.migrate?.from === older.version;
  const pairs = Object.entries(evolution.renamed).filter(
    ([was, name]) => hasField(older, was) && !hasField(older, name),
  );
  const renamed = Object.fromEntries(pairs.toSorted(([one], [other]) => compareText(one, other)));
  const dropped = findStateLosses(older, now, [{ renamed }])
    .filter(
      ({ code: kind, name }) =>
        evolution.dropped.includes(name) ||
        (hasMethod && kind === 'field-dropped' && code.migrate.names.has(name.split('.').at(-1)!)),
    )
    .map(({ name }) => name)
    .toSorted();
  if (!hasMethod && pairs.length + dropped.length === 0) return undefined;
  return {
    from: older.code.id,
    ...(hasMethod && { by: 'self' }),
    ...(pairs.length > 0 && { renamed }),
    ...(dropped.length > 0 && { dropped }),
  };
}

/** An entity that is older than a field shows its initial value, so it must store that before the value changes. */
function changesUnstoredValue(now: CurrentMachine, releases: readonly ReleaseFile[]): boolean {
  const last = releases.at(-1)!;
  const first = releases.find(({ version }) => version === last.version)!;
  return last.fields.some(
    ({ name }) =>
      !hasField(first, name) &&
      hasField(now, name) &&
      last.code.fingerprint[`field ${name}`] !== now.model.code.fingerprint[`field ${name}`],
  );
}

const hasField = ({ fields }: LockedClass, name: string): boolean =>
  fields.some((field) => field.name === name);

function hasSameState(one: LockedClass, other: LockedClass | undefined): boolean {
  return one.version === other?.version && describeState(one) === describeState(other);
}

/** Independent of the order of members, and of the names of types. So is {@link describeOperations}. */
function describeState({ fields, types }: LockedClass): string {
  return fields
    .map(({ name, schema }) => `${name} ${schemaText(schema, withOpaqueTypes([schema], types))}`)
    .toSorted()
    .join();
}

function describeOperations({ operations, types }: LockedClass): readonly string[] {
  const logged = operations.filter(({ kind }) => kind !== 'qry');
  return logged
    .map((each) => `${each.id} ${each.kind} ${each.isRetired} ${operationText(each, types)}`)
    .toSorted();
}

/** Returns the migrations from a version to that of a build; `undefined` if a release on the way is missing. */
export function listSteps(version: number, build: Build): readonly Migration[] | undefined {
  const steps: Migration[] = [];
  for (let after: LockedMachine | undefined = build; after; after = findRelease(build, steps[0]!.from)) {
    if (after.version <= version) return steps;
    steps.unshift(after.code.migration!);
  }
  return undefined;
}

export function findRelease(
  { releases }: Pick<Build, 'releases'>,
  id: string | undefined,
): ReleaseFile | undefined {
  return releases.findLast(({ code }) => code.id === id);
}
