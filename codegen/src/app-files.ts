/** Decides where `server.ts` and `client.ts` go, and which classes they list. `emit/app.ts` has their text. */
import { compareText } from 'decoraft/internal/base';
import { LOCK_FILE_NAME } from 'decoraft/internal/protocol';
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'pathe';
import { checkUniqueNames, type RegisteredClass } from './check/name-checks.js';
import { type AppClass, emitAppClient, emitAppServer } from './emit/app.js';
import { getExtension } from './emit/imports.js';
import type { LockedClass } from './lock/lock.js';
import type { Finding } from './problem.js';
import {
  findNearest,
  type GeneratedFile,
  type GenerateOptions,
  getOutputDirectory,
  readImportExtensions,
} from './project.js';
import { readGeneratedFiles } from './write-files.js';

const EMITTERS = { client: emitAppClient, server: emitAppServer };

interface AppFiles {
  readonly files: readonly GeneratedFile[];
  /** The files of earlier runs that have moved, or have no classes any more. */
  readonly orphans: readonly string[];
  readonly findings: readonly Finding[];
}

/**
 * Plans one pair of files for each package, so that no import leaves a package by a relative path.
 *
 * @param classes Includes those that only the lock has, so that a run for some files drops none of the others.
 * @param root The directory of the lock.
 */
export function planAppFiles(
  classes: readonly LockedClass[],
  root: string,
  options: GenerateOptions,
): AppFiles {
  const byPackage = new Map<string, (AppClass & RegisteredClass)[]>();
  for (const { registration, ...each } of classes) {
    const sourcePath = resolve(root, each.source);
    const home = options.outDirectory === undefined ? findPackage(sourcePath, root) : root;
    const members = byPackage.getOrInsert(home, []);
    const directory = getOutputDirectory(dirname(sourcePath), options);
    if (registration) members.push({ ...each, registration, sourcePath, directory });
  }
  const files = [...byPackage].flatMap(([home, members]) => emitFiles(home, members, options));
  const existing = [...byPackage.keys()].flatMap((home) => listExistingFiles(home, options));
  return {
    files,
    orphans: existing.filter((path) => !files.some((file) => file.path === path)),
    findings: [...byPackage.values()].flatMap(checkUniqueNames),
  };
}

/** Returns the nearest directory above a source that has a `package.json` or the lock. */
function findPackage(sourcePath: string, root: string): string {
  const manifest = findNearest(sourcePath, 'package.json');
  const isInProject = (path: string | undefined): boolean => path?.startsWith(join(root, '/')) === true;
  return isInProject(sourcePath) && !isInProject(manifest) ? root : dirname(manifest ?? sourcePath);
}

/** Prefers `src`, then the top-level folder that has all classes, so that a class in a new folder rarely moves them. */
function emitFiles(
  home: string,
  classes: readonly AppClass[],
  options: GenerateOptions,
): readonly GeneratedFile[] {
  if (classes.length === 0) return [];
  const folders = classes.map(({ sourcePath }) => relative(home, dirname(sourcePath)).split('/')[0]!);
  const folder = folders.includes('src') ? 'src' : findShared(folders);
  const directory = getOutputDirectory(join(home, folder ?? ''), options);
  const extension = findShared(classes.map(({ sourcePath }) => getExtension(sourcePath))) ?? '.ts';
  const importExtension = readImportExtensions(options)(directory);
  const sorted = classes.toSorted((one, other) =>
    compareText(one.registration.name, other.registration.name),
  );
  return Object.entries(EMITTERS).map(([name, emit]) => {
    const path = `${directory}/${name}${extension}`;
    return { path, text: emit(sorted, { path, importExtension }) };
  });
}

function findShared(values: readonly string[]): string | undefined {
  return new Set(values).size === 1 ? values[0] : undefined;
}

/** Searches all places that {@link emitFiles} can choose, except folders that are packages or projects themselves. */
function listExistingFiles(home: string, options: GenerateOptions): readonly string[] {
  const folders = readdirSync(home)
    .map((name) => join(home, name))
    .filter((folder) => !existsSync(`${folder}/package.json`) && !existsSync(`${folder}/${LOCK_FILE_NAME}`));
  const directories = new Set([home, ...folders].map((folder) => getOutputDirectory(folder, options)));
  const names = Object.keys(EMITTERS).flatMap((name) => [`${name}.ts`, `${name}.mts`, `${name}.cts`]);
  const paths = [...directories].flatMap((directory) => names.map((name) => `${directory}/${name}`));
  return readGeneratedFiles(paths).map(({ path }) => path);
}
