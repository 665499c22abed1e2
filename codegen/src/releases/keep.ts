/** Writes and deletes releases. The generator must run again after a change of the releases. */
import { compareText, getErrorMessage } from 'decoraft/internal/base';
import {
  type ClassDescription,
  formatTable,
  getLinesPath,
  isWorkflow,
  RULES_VERSION,
} from 'decoraft/internal/protocol';
import { existsSync, renameSync } from 'node:fs';
import { isAbsolute } from 'pathe';
import { RELEASE } from '../bundler.js';
import { createOperationTable } from '../emit/operations.js';
import { createFacts } from '../emit/registration.js';
import { createErrorTypes } from '../lock/error-types.js';
import { lockText } from '../lock/lock-text.js';
import { getClassKey, trimsErrors } from '../lock/lock.js';
import { readConditions } from '../modules/graph.js';
import { compileProgram, type ModuleCode } from '../modules/program.js';
import { proveClasses, type ProvedMethod } from '../proofs/prove.js';
import { writeFiles } from '../write-files.js';
import { writeDraft } from './drafts.js';
import type { KeptCode, ReleaseFolder } from './folder.js';
import { listIndexBuilds } from './index-parts.js';
import { listChanges } from './losses.js';
import { type Application, type Build, isBuiltIn } from './plan.js';
import { retire } from './retired.js';
import { createStored, type Stored } from './stored-text.js';

const FIRST_RULES_WITH_PROOFS = 4;
const NEW_RULES = `All classes move to version ${RULES_VERSION} of the rules, whose differences Decoraft's changelog lists. Run your tests.`;

/**
 * Compiles an application. Its generated files must be on disk.
 *
 * @throws Error If the bundler fails.
 */
export function freeze(application: Application): KeptCode {
  const { id, name, number, rules } = application;
  const builds = sortBuilds(application);
  const program = compile(builds, application.root);
  const { classes, externals, modules: compiled } = program;
  const proved = rules >= FIRST_RULES_WITH_PROOFS ? proveClasses(program, builds.map(listMethods)) : [];
  const modules = compiled.map(({ code, ...head }) => createStored(head, code));
  const descriptions = builds.map((build, at) => describeClass(build, rules, proved[at]?.proofs));
  return {
    manifest: {
      application: name,
      id,
      number,
      ...(rules > 1 && { rules }),
      descriptions: Object.fromEntries(
        builds.map((build, at) => [getClassKey(build), descriptions[at]!.hash]),
      ),
      classes,
      modules: modules.map(({ hash }) => hash),
      externals,
    },
    parts: new Map([...descriptions, ...modules].map((part) => [part.hash, part])),
  };
}

/** Describes each command and query that keeps all guards, as in `Till.sell: src/till.ts:7 passes a method on`. */
export function listUnprovedMethods(application: Application): { lines: string[]; methodCount: number } {
  const builds = sortBuilds(application);
  const methods = builds.map(listMethods);
  const lines = proveClasses(compile(builds, application.root), methods).flatMap(({ obstacles }, at) =>
    Array.from(obstacles, ([method, reason]) => `${builds[at]!.name}.${method}: ${reason}`),
  );
  return { lines, methodCount: methods.flat().length };
}

/** Classes load in this order, which must not change when a file moves. `ClassReader` assumes the same order. */
function sortBuilds({ builds }: Application): readonly Build[] {
  return builds.toSorted((one, other) => compareText(one.name, other.name));
}

/** Leaves out the commands of a workflow, which Decoraft implements. */
function listMethods({ model }: Build): readonly ProvedMethod[] {
  return model.members.flatMap(({ decorators: [decorator], name, parameters }) => {
    const kind = decorator?.name;
    const takesOnlyPrimitives = parameters.every(({ type }) => type.kind === 'keyword');
    return kind === 'qry' || (kind === 'cmd' && !model.workflow) ? { name, kind, takesOnlyPrimitives } : [];
  });
}

function compile(builds: readonly Build[], root: string) {
  const [tsconfig, ...others] = new Set(builds.map((build) => build.tsconfig));
  const models = builds.map(({ model }) => model);
  const conditions = readConditions([tsconfig, ...others]);
  try {
    return compileProgram({
      root,
      conditions,
      classes: models.map(({ name, exportedName = name, sourcePath }) => ({ sourcePath, exportedName })),
      // Without one, the bundler takes the nearest for each file.
      tsconfig: others.length === 0 ? tsconfig : undefined,
      isBuiltIn: models.some(({ runtime }) => isAbsolute(runtime.machine)),
      includesCollections: models.some(({ code }) => code.packages.has('@decoraft/collections')),
    });
  } catch (cause) {
    throw new Error(
      `cannot keep the code of the machines: ${getErrorMessage(cause)}; move what they use to a module without that problem`,
      { cause },
    );
  }
}

function describeClass(
  build: Build,
  rules: number,
  proofs: ClassDescription['proofs'],
): Stored<ClassDescription> {
  const table = formatTable(createOperationTable(build.model, build.version)).join('\n');
  const entry = lockText({ classes: [build] }).replaceAll(/\n */g, '');
  const errors = trimsErrors(rules) ? createErrorTypes(build.model) : undefined;
  return createStored(
    { table, ...createFacts(build), ...(errors && { errors }), ...(proofs && { proofs }) },
    entry,
  );
}

/** Keeps the current code on this computer, for nodes and tests. Throws like {@link freeze}. */
export function keepDraft(application: Application | undefined): void {
  // Decoraft's own machines run from their package.
  if (!application || isBuiltIn(application.builds[0]!.model)) return;
  const draft = freeze(application);
  writeDraft(application.root, draft);
  writeLines(application, draft);
}

/** A release keeps its files when a comment moves the lines of a source, but breakpoints need the new lines. */
function writeLines({ folder, isReleased, root }: Application, { manifest, parts }: KeptCode): void {
  const last = folder.releases.at(-1);
  if (!last) return;
  const files = manifest.modules.flatMap((hash) => {
    const { body, head } = parts.get(hash) as Stored<Omit<ModuleCode, 'code'>>;
    if (head.sources.every((source) => source.startsWith('node_modules/'))) return [];
    const path = `${root}/${getLinesPath(body)}`;
    // A draft has its own lines, but a file from an earlier run would replace them.
    const isNeeded = (isReleased && !last.modules.includes(hash)) || existsSync(path);
    return isNeeded ? { path, text: JSON.stringify({ lines: head.lines, sources: head.sources }) } : [];
  });
  writeFiles({ files, orphans: [] });
}

/** Writes a release, and returns the path of its manifest. */
export function writeRelease(folder: ReleaseFolder, code: KeptCode): string {
  const files = folder.add(code);
  // In order, so that an interruption leaves no manifest without its parts.
  for (const file of files) writeFiles({ files: [file], orphans: [] });
  return files.at(-1)!.path;
}

/** Deletes the parts that no release needs any more, and returns their paths. */
export function removeUnusedParts(folder: ReleaseFolder): readonly string[] {
  return writeFiles({ files: [], orphans: folder.reopen().listUnusedParts() }).removed;
}

/** Describes each class that differs from the last release, as in `Till changes command sell`. */
export function listUnreleased(application: Application): readonly string[] {
  const { releases } = application.folder;
  // After a merge, each branch has a release with the last number, and either may be the deployed one.
  const last = releases.filter(({ number }) => number === releases.at(-1)!.number);
  if (last.length === 0) return application.builds.map(({ name }) => `${name} is new`);
  return [...new Set(last.flatMap((release) => listChangesSince(release, application)))];
}

/** Names the indexes that a group with the last release builds before it switches to the current code. */
export function listUnbuiltIndexes({ builds, folder }: Application): readonly string[] {
  const names = builds.flatMap((build) =>
    build.releases
      .filter(({ release }) => release.number === folder.releases.at(-1)!.number)
      .flatMap((before) => listIndexBuilds(before, build)),
  );
  return [...new Set(names)];
}

function listChangesSince(
  last: ReleaseFolder['releases'][number],
  { builds, folder, rules }: Application,
): readonly string[] {
  const changes = builds.flatMap((build) => {
    const before = build.releases.find(({ release }) => release === last);
    if (!before) return `${build.name} is new`;
    if (before.code.id === build.code.id) {
      const hasOtherErrors = trimsErrors(last.rules ?? 1) && before.code.errors !== build.code.errors;
      return hasOtherErrors ? `${build.name} changes its declared errors` : [];
    }
    // The fingerprint has the code of a workflow under `start`, a command that the user has not written.
    const parts = listChanges(before, build).map((part) =>
      part === 'command start' && isWorkflow(build) ? 'workflow run' : part,
    );
    return parts.length > 0
      ? `${build.name} changes ${parts.join(', ')}`
      : `${build.name} has additions, or other names, types, queries or options`;
  });
  const keys = new Set(builds.map(getClassKey));
  const removed = Object.keys(last.descriptions).filter((key) => !keys.has(key));
  return [
    ...changes,
    ...removed.map((key) => `${folder.listHistory(key).at(-1)!.name} is removed`),
    ...(rules > (last.rules ?? 1) ? [NEW_RULES] : []),
  ];
}

/** Deletes the releases that no data needs if it has reached the code with this ID, and returns their paths. */
export function prune({ builds, folder }: Application, oldestId: string): readonly string[] {
  // After a revert, two releases have the ID. The data may have reached only the first.
  const oldest = folder.releases.find(({ id, isPruned }) => id === oldestId && !isPruned)?.number ?? 0;
  const needed = new Set(builds.flatMap((build) => listNeeded(build, oldest)));
  const deleted: string[] = [];
  for (const { id, isPruned, path } of folder.releases.filter(({ number }) => number < oldest)) {
    if (!needed.has(id)) deleted.push(path);
    else if (!isPruned) renameSync(path, path.replace(RELEASE, '.pruned$&'));
  }
  for (const path of deleted) retire(path, 'pruned');
  return deleted;
}

/** An entity may keep an old version, or lack a later field, for any length of time. So may a run keep its code. */
function listNeeded(build: Build, oldest: number): readonly (string | undefined)[] {
  const { fields, releases, version } = build;
  const kept = releases.filter(({ release }) => release.number >= oldest);
  const migrations = [...kept, build].flatMap(({ code }) => code.migrations ?? []);
  const lacksField = releases.find((each) => each.version === version && each.fields.length < fields.length);
  return [
    ...migrations.flatMap(({ by, from }) => [by, from]),
    lacksField?.release.id,
    ...releases.filter(isWorkflow).map(({ release }) => release.id),
  ];
}
