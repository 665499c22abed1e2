/**
 * # Releases
 *
 * An application is the machines of one project. A release keeps the code of all of them under one number, so that
 * later builds can run the entries that it has accepted. The version of a class counts only its own migrations: a
 * release that changes code alone keeps it.
 *
 * - `plan.ts` decides the number, rules and ID of the current code. `migrations.ts` decides class versions.
 * - `losses.ts` and `enums.ts` find data that an edit would lose, and `checks.ts` reports it.
 * - `index-parts.ts` decides which indexes a release builds.
 * - `links.ts` records the operations that a class calls with `ref`.
 * - `services.ts` records and checks the service methods that the releases of workflows call.
 * - `location.ts` finds the folder of releases, `folder.ts` reads it, and `keep.ts` writes and prunes it.
 * - `drafts.ts` keeps unreleased code. `stored-text.ts` is the file format of drafts and releases.
 * - `retired.ts` lists the releases that were deleted on purpose.
 */
import { BUNDLE_PART, type Migration, operationText, RULES_VERSION } from 'decoraft/internal/protocol';
import { existsSync, readFileSync } from 'node:fs';
import { digest } from '../digest.js';
import { listStoredEnums } from '../lock/enums.js';
import { hashErrorTypes } from '../lock/error-types.js';
import {
  getApplicationId,
  getClassKey,
  type Lock,
  type LockedClass,
  type LockedMachine,
  type LockedMigration,
  matchClasses,
} from '../lock/lock.js';
import { listNames, type NamedClass } from '../model.js';
import { findNearest, type GeneratedFile } from '../project.js';
import { readDraft } from './drafts.js';
import type { ReleasedClass, ReleaseFolder } from './folder.js';
import { describeMigration, hashIndexes } from './index-parts.js';
import { type CurrentMachine, describeState, findStep, planMigrations } from './migrations.js';
import { listCalledServices } from './services.js';

const OWN_PACKAGE = /^ {2}"name": "(?:decoraft|@decoraft\/(?:better-auth|collections))"/m;

export interface PlanOptions {
  /** The directory of the lock. */
  readonly root: string;
  /** Describes the code that was generated last. */
  readonly lock: Lock;
  /** All service classes of the project. */
  readonly services: readonly LockedClass[];
  /** Whether to ignore the data that unreleased code may have stored. `GenerateOptions` explains all three flags. */
  readonly resetsLock: boolean;
  readonly repairsMigration: boolean;
  readonly takesNewRules: boolean;
}

/** The machines of a project as their sources define them now, with their releases. */
export interface Application {
  /** See `Code`. */
  readonly name: string;
  readonly id: string;
  /** The number that its release has, or will get. */
  readonly number: number;
  /** See `RULES_VERSION`. */
  readonly rules: number;
  /** Whether the last release has exactly this code. In production, a node refuses any other build. */
  readonly isReleased: boolean;
  /** The directory of the lock. */
  readonly root: string;
  /** The absolute path of its generated file. */
  readonly path: string;
  readonly folder: ReleaseFolder;
  /** At least one. */
  readonly builds: readonly Build[];
}

/** A machine as its sources define it now, with its past. */
export interface Build extends Omit<CurrentMachine, 'code'>, LockedMachine, Pick<PlanOptions, 'root'> {
  /** See `ReleaseFolder.listHistory`. */
  readonly releases: readonly ReleasedClass[];
  /** The class as it was generated last, if no release has it. Its data may exist in development. */
  readonly draft: LockedMachine | undefined;
  /** The ID of the application that was generated last. */
  readonly draftId: string;
  /** Whether the class migrates the state of {@link draft}, whose code is not on this computer. */
  readonly lacksDraft: boolean;
}

interface Past extends Pick<Build, 'draftId' | 'releases'> {
  /** See `LockedCode.key`. */
  readonly key: string;
}

/** A release or a draft. */
interface EarlierCode extends Pick<Lock, 'rules'> {
  readonly id: string;
}

/** Describes the current code. If a draft (unreleased code) must become a release, also returns its files. */
export function planApplication(
  machines: readonly CurrentMachine[],
  { folder, path }: Pick<Application, 'folder' | 'path'>,
  options: PlanOptions,
): { readonly application: Application; readonly files: readonly GeneratedFile[] } {
  const { lock, root } = options;
  const draftId = getApplicationId(lock);
  const resetsLock = options.resetsLock || folder.retired.some(({ id }) => id === draftId);
  const keys = assignKeys(machines, folder);
  const planBuilds = (): readonly Build[] =>
    machines.map((now) => {
      const key = keys.get(now)!;
      return planBuild(now, { draftId, key, releases: folder.listHistory(key) }, { ...options, resetsLock });
    });
  const first = planBuilds();
  // A migration must start from a release. So if a class migrates the draft's state, release the draft.
  const draft = first.some(({ lacksDraft }) => lacksDraft) ? readDraft(root, draftId) : undefined;
  const files = draft
    ? folder.add({ ...draft, manifest: { ...draft.manifest, number: folder.nextNumber } })
    : [];
  const builds = draft ? planBuilds() : first;
  const last = folder.releases.at(-1);
  const rules = chooseRules(builds, options.takesNewRules ? [] : [last, { id: draftId, rules: lock.rules }]);
  const id = getApplicationId({ classes: builds, rules });
  // If two branches have used the last number, the current code needs a number that follows both.
  const isLast = last?.id === id && folder.releases.at(-2)?.number !== last.number;
  const isReleased = isLast && !folder.hasOutdatedWorkflow(last);
  const name = lock.application?.name ?? last?.application ?? readPackageName(root) ?? 'application';
  const number = isReleased ? last.number : folder.nextNumber;
  return { application: { name, id, number, rules, isReleased, root, path, folder, builds }, files };
}

/**
 * Returns the `RULES_VERSION` for the code. Unchanged code keeps its earlier rules, so that it still matches
 * the deployed release when a newer Decoraft builds it.
 */
function chooseRules(classes: readonly Build[], earlier: readonly (EarlierCode | undefined)[]): number {
  // Decoraft's own machines run from their package, with the first rules. Their releases must do the same.
  if (isBuiltIn(classes[0]!.model)) return 1;
  const same = earlier.find((each) => each && each.id === getApplicationId({ classes, rules: each.rules }));
  return same ? (same.rules ?? 1) : RULES_VERSION;
}

/**
 * Returns the key under which releases store each class. A class that is missing from the lock takes the key
 * of a matching released class, because a group may still have the data of that class.
 */
function assignKeys(machines: readonly CurrentMachine[], folder: ReleaseFolder): ReadonlyMap<object, string> {
  const keys = new Map<object, string>();
  const taken = new Set<string>();
  const assign = (now: LockedClass, wanted: string): void => {
    const key = taken.has(wanted) ? `${now.name} ${digest(now.source, [...taken])}` : wanted;
    taken.add(key);
    keys.set(now, key);
  };
  for (const now of machines) if (now.previous) assign(now, getClassKey(now.previous));
  const added = machines.filter(({ previous }) => !previous);
  if (added.length === 0) return keys;
  // The newest first, because a class may have taken the name and the file of a deleted one.
  const released = new Set(
    folder.releases.toReversed().flatMap(({ descriptions }) => Object.keys(descriptions)),
  );
  const free = [...released]
    .filter((key) => !taken.has(key))
    .flatMap((key) => folder.listHistory(key).slice(-1));
  const deleted = new Set<LockedClass>(
    free.filter(({ release }) => release.number < folder.releases.at(-1)!.number),
  );
  const mayContinue = (was: LockedClass, now: LockedClass): boolean =>
    !deleted.has(was) || mayShareData(was, now);
  const pairs = matchClasses(free, added, () => true, mayContinue);
  for (const { before, now } of pairs) if (before && now) assign(now, getClassKey(before));
  for (const key of released) taken.add(key);
  for (const { before, now } of pairs) if (!before && now) assign(now, now.name);
  return keys;
}

function mayShareData({ registration: one }: LockedClass, { registration: other }: LockedClass): boolean {
  return !one || !other || listNames(one).some((name) => listNames(other).includes(name));
}

function planBuild(now: CurrentMachine, { draftId, key, releases }: Past, options: PlanOptions): Build {
  const { repairsMigration, resetsLock, root, services } = options;
  const { previous } = now;
  const draft =
    resetsLock || releases.some(({ code }) => code.id === previous?.code.id) ? undefined : previous;
  const last = releases.at(-1);
  const lacksDraft = draft !== undefined && findStep(draft, now) !== undefined && !hasSameState(draft, last);
  const signatures = now.operations.map((operation) => operationText(operation, now.types));
  const queries = digest(now.model.code.queries, signatures.toSorted());
  const bundle = digest(queries, describeOperations(now), describeState(now));
  const isReleased =
    last !== undefined && identify(now, last.code.migrations ?? [], bundle).id === last.code.id;
  const migrations = planMigrations(now, releases, { isReleased, repairsMigration });
  const { fingerprint, id, version } = identify(now, migrations, bundle);
  const enums = listStoredEnums(now.model);
  const errors = hashErrorTypes(now.model);
  const called = listCalledServices(now.model.code.serviceUses, services, root);
  const code = {
    ...(key !== now.name && { key }),
    id,
    fingerprint,
    ...(now.declarations && { declarations: now.declarations }),
    ...(version > 1 && { migrations }),
    queries,
    defers: now.model.code.defers,
    ...(called.length > 0 && { services: called }),
    ...(enums && { enums }),
    ...(errors && { errors }),
  };
  return { ...now, version, code, root, releases, draft, draftId, lacksDraft };
}

function readPackageName(root: string): string | undefined {
  const path = `${root}/package.json`;
  // Trimming also removes a byte order mark.
  const text = existsSync(path) ? readFileSync(path, 'utf8').trim() : '{}';
  return (JSON.parse(text) as { name?: string }).name;
}

function identify(now: CurrentMachine, migrations: readonly LockedMigration[], bundle: string) {
  const version = migrations.length + 1;
  const migration = digest(migrations.map(describeMigration));
  const fingerprint = {
    ...now.model.code.fingerprint,
    ...hashIndexes(now, now.model.code, migrations),
    ...(version > 1 && { migration }),
    [BUNDLE_PART]: bundle,
  };
  const owners = migrations.map(({ by }) => by);
  return {
    version,
    fingerprint,
    id: digest({ ...fingerprint, ...now.declarations }, owners, describeOperations(now), describeState(now)),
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
  const text = manifest === undefined ? '' : readFileSync(manifest, 'utf8');
  // The root of the repository is also named `decoraft`, but the classes of its tests must run like a user's.
  return OWN_PACKAGE.test(text) && !text.includes('"workspaces"');
}

/** Returns the migrations from a version to that of a build; `undefined` if a release on the way is missing. */
export function listSteps(version: number, build: Build): readonly Migration[] | undefined {
  const steps = build.code.migrations?.slice(version - 1) ?? [];
  return steps.every(({ from }) => findRelease(build, from)) ? steps : undefined;
}

/** @param id The ID of a release of the application. */
export function findRelease({ releases }: Build, id: string): ReleasedClass | undefined {
  return releases.findLast(({ release }) => release.id === id);
}
