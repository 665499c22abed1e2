/** Writes and deletes releases and drafts. The generator must run again after a change of the releases. */
import { getErrorMessage } from 'decoraft/internal/base';
import { DRAFTS_DIRECTORY, getLinesPath, isWorkflow } from 'decoraft/internal/protocol';
import { existsSync, readdirSync, renameSync, rmSync, statSync, utimesSync } from 'node:fs';
import { dirname, isAbsolute } from 'pathe';
import { bundleClass, RELEASE, toCommonJs } from '../bundler.js';
import { emitInputsComment, emitRelease } from '../emit/release.js';
import type { LockedMachine } from '../lock/lock.js';
import { writeFiles } from '../write-files.js';
import { canRunEntries, listChanges } from './losses.js';
import { type Build, findRelease, hasDraft, isReleased } from './plan.js';
import {
  createKeptCode,
  getDraftPath,
  getNextNumber,
  type KeptCode,
  readDraft,
  readReleases,
  type ReleaseFile,
  toReleaseFile,
} from './release-file.js';
import { retire } from './retired.js';
import { joinLines } from './script.js';
import { listUnusedModules, parseCode, planReleaseFiles } from './shared-modules.js';

/** A node needs only the drafts since its last snapshot, and takes one at each switch. */
const MAX_DRAFTS = 1_000;

/**
 * Bundles a class, or returns its draft if that has the same bundle. Its generated files must be on disk.
 *
 * @throws Error If the bundler fails.
 */
export function freeze(build: Build): KeptCode {
  const { code, exportedName = build.name, runtime, sourcePath } = build.model;
  try {
    const bundle = bundleClass({
      sourcePath,
      exportedName,
      tsconfig: build.tsconfig,
      packages: code.packages,
      isBuiltIn: isAbsolute(runtime.machine),
    });
    const draft = readDraft(build.root, build.code.id);
    if (draft?.text.includes(emitInputsComment(build, bundle))) return draft;
    return createKeptCode(build, emitRelease(build, bundle));
  } catch (cause) {
    throw new Error(
      `cannot keep the code of ${build.name}: ${getErrorMessage(cause)}; move what the class uses to a module without that problem`,
      { cause },
    );
  }
}

/**
 * Keeps the bundle of each machine on this computer. Nodes and tests run it until it is released, and need it
 * for their logs after the next edit.
 *
 * @returns An error message for each machine that the bundler refuses.
 */
export function keepDrafts(builds: readonly Build[]): readonly string[] {
  const bundled = builds.filter(hasDraft);
  const errors = bundled.flatMap((build) => {
    try {
      const draft = freeze(build);
      writeDraft(getDraftPath(build.root, build.code.id), draft);
      writeLines(build, draft);
      return [];
    } catch (thrown) {
      return [getErrorMessage(thrown)];
    }
  });
  if (errors.length < bundled.length)
    removeOldDrafts(`${builds[0]!.root}/${DRAFTS_DIRECTORY}`, MAX_DRAFTS + builds.length);
  return errors;
}

function writeDraft(path: string, { text }: KeptCode): void {
  const files = [
    { path: `${dirname(path)}/.gitignore`, text: '*\n' },
    // A draft is the output of a bundler, which the linters of users must skip.
    { path: `${path}.cjs`, text: `/* eslint-disable */\n${toCommonJs(text)}` },
    { path: `${path}.txt`, text },
  ];
  writeFiles({ files, orphans: [] });
  // An unchanged file is not written again, but must count as used.
  utimesSync(`${path}.txt`, new Date(), new Date());
}

/** A release keeps its file when a comment moves the lines of its source, but breakpoints need the new lines. */
function writeLines(build: Build, { text }: KeptCode): void {
  if (build.releases.length === 0) return;
  const { code, lines, sources } = joinLines(parseCode(text).lines);
  const file = {
    path: `${build.root}/${getLinesPath(code)}`,
    text: JSON.stringify({ lines: lines.join(' '), sources }),
  };
  // A draft has its own map, unless it shares its code with a release.
  if (isReleased(build) || existsSync(file.path)) writeFiles({ files: [file], orphans: [] });
}

function removeOldDrafts(directory: string, limit: number): void {
  const paths = readdirSync(directory)
    .filter((name) => name.endsWith('.txt'))
    .map((name) => `${directory}/${name}`);
  if (paths.length <= limit) return;
  const drafts = paths.map((path) => ({ path, usedMs: statSync(path).mtimeMs }));
  for (const { path } of drafts.toSorted((one, other) => other.usedMs - one.usedMs).slice(limit))
    for (const file of [path, path.replace(/txt$/, 'cjs')]) rmSync(file, { force: true });
}

/** Returns the parts that have changed since the last release; `undefined` if there is no release. */
export function listUnreleased(build: Build): readonly string[] | undefined {
  const last = build.releases.at(-1);
  return last && listChanges(last, build);
}

/** Returns the next release of a machine; `undefined` if the last one has its code. A release never changes. */
export function planRelease(build: Build): ReleaseFile | undefined {
  if (isReleased(build)) return undefined;
  return toReleaseFile(freeze(build), build.directory, build.code.release);
}

/** Writes the result of {@link planRelease}, with the shared modules that are not stored yet. */
export function writeRelease(release: ReleaseFile, { importExtension }: Build): void {
  writeFiles({ files: planReleaseFiles(release, importExtension), orphans: [] });
}

/** Deletes the shared modules that no release imports any more, and returns their paths. */
export function removeUnusedModules(builds: readonly Build[]): readonly string[] {
  const neighbours = new Map(builds.map(({ directory }) => [dirname(directory), directory]));
  return writeFiles({ files: [], orphans: [...neighbours.values()].flatMap(listUnusedModules) }).removed;
}

/** Adds earlier code to the releases of a machine. Returns `undefined` if they have it already. */
export function addRelease(kept: KeptCode, build: Build): ReleaseFile | undefined {
  const { directory } = build;
  const releases = readReleases(directory);
  if (findRelease({ releases }, kept.code.id)) return undefined;
  // Its own number keeps it before the releases that have followed it.
  const isTaken = releases.some(({ number }) => number === kept.code.release);
  const number = Math.min(kept.code.release - (isTaken ? 1 : 0), getNextNumber(releases, directory));
  const release = toReleaseFile(kept, directory, number);
  writeRelease(release, build);
  return release;
}

/** Deletes the releases that no data needs if it has reached `oldest`, and returns their paths. */
export function prune(build: Build, oldest: LockedMachine): readonly string[] {
  const first = build.releases.findLastIndex(
    (release) => release.number <= oldest.code.release && canRunEntries(oldest, release),
  );
  const old = build.releases.slice(0, Math.max(0, first));
  const kept = build.releases.slice(Math.max(0, first));
  // An entity may keep an old version, or lack a later field, for any length of time. So may a run keep its code.
  const migrations = [...kept, build].flatMap(({ code }) => code.migrations ?? []);
  const lacksField = old.find(
    (release) => release.version === build.version && release.fields.length < build.fields.length,
  );
  const needed = old.filter(
    (release) =>
      isWorkflow(release) ||
      release === lacksField ||
      migrations.some(({ by, from }) => [by, from].includes(release.code.id)),
  );
  for (const { isPruned, path } of needed)
    if (!isPruned) renameSync(path, path.replace(RELEASE, '.pruned$&'));
  const paths = old.filter((release) => !needed.includes(release)).map(({ path }) => path);
  for (const path of paths) retire(path, 'pruned');
  return paths;
}
