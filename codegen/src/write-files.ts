import { compareText } from 'decoraft/internal/base';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, resolve } from 'pathe';
import { emitClient } from './emit/client.js';
import type { ClientOptions } from './emit/documentation.js';
import { isEquivalent } from './emit/equivalence.js';
import {
  clientFileName,
  type ImportExtension,
  INDEX_FILE_NAMES,
  indexFileName,
  operationsFileName,
  tableFileName,
} from './emit/imports.js';
import { readHeader } from './emit/source-text.js';
import { emitTable } from './emit/operations.js';
import { emitOperations, emitOperationsIndex } from './emit/registration.js';
import { emitServiceClient } from './emit/service-client.js';
import type { NamedClass } from './model.js';
import type { GeneratedFile, GenerateResult } from './project.js';
import type { Build } from './releases/plan.js';
import { type Definition, type Definitions, isWritable } from './type-model.js';

/**
 * Adds index files to the generated files, and finds orphans.
 *
 * @param files Clients and operation tables.
 * @param directories The output directories.
 */
export function planFiles(
  files: readonly GeneratedFile[],
  directories: ReadonlySet<string>,
  disk: Disk,
  getImportExtension: (directory: string) => ImportExtension,
): Pick<GenerateResult, 'files' | 'orphans'> {
  const run: Generation = {
    planned: new Set(files.map(({ path }) => path)),
    directories,
    sources: disk.sources,
  };
  const orphans = disk.existing.filter((file) =>
    file.kind === 'release' ? isUnusedApplication(file, disk, run) : isOrphan(file, run),
  );
  const kept = disk.existing.filter((file) => !orphans.includes(file));
  const indexes = planIndexes(run, kept, orphans, getImportExtension);
  return {
    files: [...files, ...indexes.files].toSorted((left, right) => compareText(left.path, right.path)),
    orphans: [...orphans.map(({ path }) => path), ...indexes.orphans].toSorted(compareText),
  };
}

interface ClassOptions extends ClientOptions {
  readonly importExtension: ImportExtension;
  /** See `Application.path`. */
  readonly applicationPath: string | undefined;
}

/** Emits the three files of a class: its client, its table, and its registration. */
export function emitClass(
  model: NamedClass,
  build: Build | undefined,
  directory: string,
  { applicationPath, importExtension, ...options }: ClassOptions,
): readonly GeneratedFile[] {
  const client = { path: `${directory}/${clientFileName(model)}`, importExtension };
  const table = `${directory}/${tableFileName(model)}`;
  const operations = { path: `${directory}/${operationsFileName(model)}`, importExtension };
  const text =
    model.kind === 'service' ? emitServiceClient(model, client, options) : emitClient(model, client, options);
  return [
    { path: client.path, text },
    { path: table, text: emitTable(model, table, build?.version) },
    {
      path: operations.path,
      text: emitOperations(model, operations, build, applicationPath),
    },
  ];
}

/**
 * Adapts a class to a package with other aliases, where `~/money` resolves to another file, even in imports
 * within this package. Types of this package are written inline; those that need their name are imported by
 * path.
 */
export function forOtherPackage(model: NamedClass): NamedClass {
  // The second round finds the types that would contain themselves.
  return { ...model, definitions: inlineOwnTypes(model, inlineOwnTypes(model, model.definitions)) };
}

function inlineOwnTypes({ definitions }: NamedClass, assumed: Definitions): Definitions {
  const moved = Array.from(definitions, ([key, definition]): [string, Definition] => {
    const { origin } = definition;
    if ((origin.kind !== 'file' && origin.kind !== 'package') || origin.path === undefined)
      return [key, definition];
    const { exportedName, path } = origin;
    const isInline = !definition.isEnum && isWritable(definition.structure, assumed);
    return [
      key,
      { ...definition, origin: isInline ? { kind: 'not-exported' } : { kind: 'file', path, exportedName } },
    ];
  });
  return new Map(moved);
}

/**
 * Each index lists all registrations of its directory, including those of other runs. An index without
 * registrations is an orphan.
 */
function planIndexes(
  { planned, directories }: Generation,
  kept: readonly ExistingFile[],
  orphans: readonly ExistingFile[],
  getImportExtension: (directory: string) => ImportExtension,
): { readonly files: readonly GeneratedFile[]; readonly orphans: readonly string[] } {
  const registrations = new Set([
    ...planned,
    ...kept.filter(({ kind }) => kind === 'operations').map(({ path }) => path),
  ]);
  const files: GeneratedFile[] = [];
  const obsolete: string[] = [];
  for (const directory of new Set([...directories, ...orphans.map((orphan) => orphan.directory)])) {
    const names = [...registrations]
      .filter((path) => /\.operations\.[cm]?ts$/.test(path) && isIn(directory, path))
      .map((path) => basename(path));
    const path = `${directory}/${indexFileName(names)}`;
    const importExtension = getImportExtension(directory);
    if (names.length > 0) files.push({ path, text: emitOperationsIndex(names, { path, importExtension }) });
    const indexes = kept.filter((file) => file.kind === 'index' && file.directory === directory);
    obsolete.push(
      ...indexes.map((file) => file.path).filter((other) => names.length === 0 || other !== path),
    );
  }
  return { files, orphans: obsolete };
}

function isIn(directory: string, path: string): boolean {
  return path === `${directory}/${basename(path)}`;
}

/** A generated file on disk. */
export interface ExistingFile {
  /** Absolute path. */
  readonly path: string;
  readonly directory: string;
  readonly kind: 'client' | 'release' | 'state' | 'table' | 'operations' | 'index';
  /** Absolute path of the source that it was generated from; not meaningful for an index. */
  readonly sourcePath: string;
}

/** Returns the files at `paths` whose header marks them as generated. */
export function readGeneratedFiles(paths: readonly string[]): readonly ExistingFile[] {
  return paths.flatMap((path) => {
    const source = readHeader(readText(path));
    if (source === undefined) return [];
    const directory = dirname(path);
    return [{ path, directory, kind: getKind(path), sourcePath: resolve(directory, source) }];
  });
}

/** A file may be deleted during the search; it counts as not generated. */
function readText(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

function getKind(path: string): ExistingFile['kind'] {
  if (INDEX_FILE_NAMES.includes(basename(path))) return 'index';
  const [, kind] = /\.(client|release|state|table)\.[cm]?ts$/.exec(path) ?? [];
  return kind === 'client' || kind === 'release' || kind === 'state' || kind === 'table'
    ? kind
    : 'operations';
}

/** The inputs and outputs of a run, used to find orphans. */
interface Generation {
  /** Paths of the clients and operation tables to write. */
  readonly planned: ReadonlySet<string>;
  /** The output directories. */
  readonly directories: ReadonlySet<string>;
  /** The files that were searched for classes. */
  readonly sources: ReadonlySet<string>;
}

/**
 * Whether a client or table has no class any more: its source is gone, or this run writes to the same
 * directory and did not find the class. Files that other runs write elsewhere are kept.
 */
function isOrphan(file: ExistingFile, { planned, directories, sources }: Generation): boolean {
  if (file.kind === 'index' || planned.has(file.path)) return false;
  if (directories.has(file.directory) && sources.has(file.sourcePath)) return true;
  return !existsSync(file.sourcePath);
}

/** The file of an application moves with its releases. Another run may have written one for its own output. */
function isUnusedApplication(
  { directory, path }: ExistingFile,
  { existing }: Disk,
  run: Generation,
): boolean {
  const mayImportIt = (file: ExistingFile): boolean =>
    file.kind === 'operations' &&
    file.path.startsWith(`${dirname(directory)}/`) &&
    !run.planned.has(file.path) &&
    !isOrphan(file, run);
  return !run.planned.has(path) && !existing.some(mayImportIt);
}

/** The state of the disk before the run. */
export interface Disk {
  readonly existing: readonly ExistingFile[];
  /** The files that were searched for classes. */
  readonly sources: ReadonlySet<string>;
}

/** A file on disk that differs from the generated one. */
export type StaleFile =
  | { readonly kind: 'missing'; readonly path: string; readonly expected: string }
  | { readonly kind: 'different'; readonly path: string; readonly expected: string; readonly actual: string }
  /** Generated earlier from a class that no longer exists. */
  | { readonly kind: 'orphaned'; readonly path: string };

/** Compares the result of a run with the files on disk, and accepts the changes of formatters. Sorted by path. */
export function staleFiles(result: Pick<GenerateResult, 'files' | 'orphans'>): readonly StaleFile[] {
  return listDifferences(result).filter(
    (file) => file.kind !== 'different' || !isEquivalent(file.path, file.actual, file.expected),
  );
}

function listDifferences({
  files,
  orphans,
}: Pick<GenerateResult, 'files' | 'orphans'>): readonly StaleFile[] {
  const stale: StaleFile[] = orphans.map((path) => ({ kind: 'orphaned', path }));
  for (const { path, text: expected } of files) {
    const actual = existsSync(path) ? readFileSync(path, 'utf8') : undefined;
    if (actual === undefined) stale.push({ kind: 'missing', path, expected });
    else if (withLineFeeds(actual) !== expected) stale.push({ kind: 'different', path, expected, actual });
  }
  return stale.toSorted((left, right) => compareText(left.path, right.path));
}

/** Git may check files out with CRLF line endings. */
function withLineFeeds(text: string): string {
  return text.replaceAll('\r\n', '\n');
}

export interface Written {
  /** Sorted. Files that were up to date are not touched, so build tools do not rebuild them. */
  readonly written: readonly string[];
  /** Deleted orphans, sorted. */
  readonly removed: readonly string[];
}

/** Writes missing and changed files, and deletes orphans. */
export function writeFiles(result: Pick<GenerateResult, 'files' | 'orphans'>): Written {
  const stale = listDifferences(result);
  const written: string[] = [];
  const removed: string[] = [];
  for (const file of stale) {
    if (file.kind === 'orphaned') {
      rmSync(file.path);
      removed.push(file.path);
    } else {
      mkdirSync(dirname(file.path), { recursive: true });
      writeFileSync(file.path, file.expected);
      written.push(file.path);
    }
  }
  return { written, removed };
}
