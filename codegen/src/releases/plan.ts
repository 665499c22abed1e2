/**
 * # Releases
 *
 * A release keeps the code of a machine, so that later builds can run the entries that it has accepted. The
 * version of a machine counts only its migrations: a release that changes code alone keeps it.
 *
 * - `plan.ts` places a class after its releases: its number and its ID. `migrations.ts` decides its version.
 * - `losses.ts` and `enums.ts` find data that an edit would lose, and `checks.ts` reports it.
 * - `links.ts` records the operations that a class calls with `ref`.
 * - `services.ts` records and checks the service methods that the releases of workflows call.
 * - `script.ts` converts a bundle into the code of a release, with the statements of `guards.ts`.
 * - `release-file.ts` is the format of releases and drafts, and `keep.ts` writes and prunes them.
 * - `shared-modules.ts` stores the packages of all releases once. `sealed-file.ts` protects both from edits.
 * - `retired.ts` lists the releases that were deleted on purpose.
 */
import { BUNDLE_PART, type Migration, operationText } from 'decoraft/internal/protocol';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, relative, resolve } from 'pathe';
import { digest } from '../digest.js';
import { type ImportExtension, kebabCase } from '../emit/imports.js';
import { type LockedClass, type LockedMachine, type LockedMigration } from '../lock/lock.js';
import type { NamedClass } from '../model.js';
import { findNearest } from '../project.js';
import { listStoredEnums } from './enums.js';
import { type CurrentMachine, describeState, findStep, hashIndexes, planMigrations } from './migrations.js';
import {
  getNextNumber,
  readDraft,
  readReleases,
  type ReleaseFile,
  sortReleases,
  toReleaseFile,
} from './release-file.js';
import { readRetired } from './retired.js';
import { listCalledServices } from './services.js';

const OWN_PACKAGE = /^ {2}"name": "(?:decoraft|@decoraft\/collections)"/m;

export interface BuildOptions {
  /** The directory of the lock. */
  readonly root: string;
  readonly tsconfig: string | undefined;
  /** For the imports of shared modules. */
  readonly importExtension: ImportExtension;
  /** The entry of the class in the lock: the code that was generated last. */
  readonly previous: LockedMachine | undefined;
  /** All service classes of the project. */
  readonly services: readonly LockedClass[];
  /** See `GenerateOptions`. */
  readonly resetsLock: boolean;
  readonly repairsMigration: boolean;
  readonly omitsBundlePart: boolean;
}

/** A machine as its sources define it now, with its releases. */
export interface Build
  extends
    Omit<CurrentMachine, 'code'>,
    LockedMachine,
    Pick<BuildOptions, 'importExtension' | 'root' | 'tsconfig'> {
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
  {
    importExtension,
    omitsBundlePart,
    previous,
    repairsMigration,
    resetsLock,
    root,
    services,
    tsconfig,
  }: BuildOptions,
): Build {
  const usual = `${dirname(now.model.sourcePath)}/releases/${kebabCase(now.name)}`;
  const directory = [usual, resolve(root, previous?.code.releases ?? usual)].find(existsSync) ?? usual;
  let releases = readReleases(directory);
  const isDiscarded = readRetired(directory).some(
    ({ id, number }) => id === previous?.code.id && number === previous.code.release,
  );
  const draft =
    resetsLock || isDiscarded || releases.some(({ code }) => code.id === previous?.code.id)
      ? undefined
      : previous;
  // A migration starts at a release, so in development the draft becomes one.
  const needsDraft =
    draft !== undefined && findStep(draft, now) !== undefined && !hasSameState(draft, releases.at(-1));
  const kept = needsDraft ? readDraft(root, draft.code.id) : undefined;
  if (kept)
    releases = sortReleases([
      ...releases,
      toReleaseFile(kept, directory, getNextNumber(releases, directory)),
    ]);
  const last = releases.at(-1);
  const signatures = now.operations.map((operation) => operationText(operation, now.types));
  const queries = digest(now.model.code.queries, signatures.toSorted());
  const hasLastId = (part: string | undefined): boolean =>
    last !== undefined && identify(now, last.code.migrations ?? [], part).id === last.code.id;
  const bundle = omitsBundlePart ? undefined : digest(queries, describeOperations(now), describeState(now));
  const migrations = planMigrations(now, releases, { isReleased: hasLastId(bundle), repairsMigration });
  const { fingerprint, id, version } = identify(now, migrations, bundle);
  const enums = listStoredEnums(now.model);
  const called = listCalledServices(now.model.code.serviceUses, services, root);
  const code = {
    id,
    release: last?.code.id === id ? last.number : getNextNumber(releases, directory),
    fingerprint,
    ...(version > 1 && { migrations }),
    queries,
    defers: now.model.code.defers,
    ...(called.length > 0 && { services: called }),
    ...(enums && { enums }),
    ...(last && { releases: relative(root, directory) }),
  };
  return {
    ...now,
    version,
    code,
    root,
    tsconfig,
    importExtension,
    directory,
    releases,
    draft: kept ? undefined : draft,
    lacksDraft: needsDraft && !kept,
  };
}

function identify(now: CurrentMachine, migrations: readonly LockedMigration[], bundle: string | undefined) {
  const version = migrations.length + 1;
  const migration = digest(
    migrations.map(({ dropped, from, method, renamed, types }) => [from, renamed, dropped, method, types]),
  );
  const fingerprint = {
    ...now.model.code.fingerprint,
    ...hashIndexes(now.model.code, migrations),
    ...now.links,
    ...(version > 1 && { migration }),
    ...(bundle !== undefined && { [BUNDLE_PART]: bundle }),
  };
  const owners = migrations.map(({ by }) => by);
  return {
    version,
    fingerprint,
    id: digest(fingerprint, owners, describeOperations(now), describeState(now)),
  };
}

function hasSameState(one: LockedClass, other: LockedClass | undefined): boolean {
  return one.version === other?.version && describeState(one) === describeState(other);
}

function describeOperations({ operations, types }: LockedClass): readonly string[] {
  const logged = operations.filter(({ kind }) => kind !== 'qry');
  return logged
    .map((each) => `${each.id} ${each.kind} ${each.isInternal} ${operationText(each, types)}`)
    .toSorted();
}

/** Whether a class is part of Decoraft. */
export function isBuiltIn({ sourcePath }: NamedClass): boolean {
  const manifest = findNearest(sourcePath, 'package.json');
  return manifest !== undefined && OWN_PACKAGE.test(readFileSync(manifest, 'utf8'));
}

/** Whether the unreleased code of a machine runs from a bundle. */
export function hasDraft({ code, model }: Build): boolean {
  return BUNDLE_PART in code.fingerprint && !isBuiltIn(model);
}

/** Whether the last release has all code of a machine. In production, a node refuses any other build. */
export function isReleased({ code, releases }: Build): boolean {
  return releases.at(-1)?.code.id === code.id;
}

/** Returns the migrations from a version to that of a build; `undefined` if a release on the way is missing. */
export function listSteps(version: number, build: Build): readonly Migration[] | undefined {
  const steps = build.code.migrations?.slice(version - 1) ?? [];
  return steps.every(({ from }) => findRelease(build, from)) ? steps : undefined;
}

export function findRelease(
  { releases }: Pick<Build, 'releases'>,
  id: string | undefined,
): ReleaseFile | undefined {
  return releases.findLast(({ code }) => code.id === id);
}
