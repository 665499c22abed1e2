/** Finds the one folder of releases. The user's compiler must ship it, so it lies among the sources. */
import { dirname, relative, resolve } from 'pathe';
import { getExtension } from '../emit/imports.js';
import type { Finding } from '../problem.js';
import { listCompiledFiles } from '../project.js';
import { listFiles, parseReleasePath, ReleaseFolder } from './folder.js';

interface LocationOptions {
  /** The directory of the lock. */
  readonly root: string;
  /** See `LockedApplication.releases`. */
  readonly recorded: string | undefined;
  readonly tsconfig: string | undefined;
}

/** @param sources The absolute paths of all machines; at least one. */
export function openReleaseFolder(sources: readonly string[], options: LocationOptions) {
  const { root } = options;
  const recorded = options.recorded === undefined ? [] : [resolve(root, options.recorded)];
  // The user may have moved the folder, or deleted the lock.
  const top = findCommonDirectory([...sources, `${root}/file`]);
  const candidates = [...new Set([...recorded, ...sources.flatMap((source) => listPlaces(source, top))])];
  const found = candidates.filter(hasManifests);
  const path = found[0] ?? recorded[0] ?? `${chooseHome(sources, options)}/releases`;
  const folder = new ReleaseFolder(path, chooseExtension(sources));
  const outdated = candidates.filter((place) => listFiles(place).some(hasManifests));
  const describe = (paths: readonly string[]): string => paths.map((each) => relative(root, each)).join(', ');
  const findings = folder.faults.map((fault) =>
    createFinding(
      'release-edited',
      fault,
      'Restore the file from git. `npx decoraft release` does so for a missing one.',
    ),
  );
  if (found.length > 1) {
    const message = `an application has one folder of releases, but this one has ${describe(found)}`;
    findings.push(createFinding('release-conflict', message, `Move all their files to ${describe([path])}.`));
  }
  if (outdated.length > 0) {
    const message = `the releases of single classes in ${describe(outdated)} need an older version of Decoraft`;
    const remedy =
      `Save the data with \`decoraft dump\` of that version. Then delete ${describe(outdated)} and decoraft.lock.json, ` +
      'remove the migrations from the classes, run `npx decoraft release`, and import the dump into a new cluster.';
    findings.push(createFinding('release-outdated', message, remedy));
  }
  return { folder, findings };
}

function createFinding(code: Finding['code'], message: string, remedy: string): Finding {
  return { code, position: undefined, subject: '', message, remedy };
}

const hasManifests = (directory: string): boolean => listFiles(directory).some(parseReleasePath);

function listPlaces(path: string, top: string): readonly string[] {
  const parent = dirname(path);
  return path === top || path === parent ? [] : [resolve(parent, 'releases'), ...listPlaces(parent, top)];
}

/** Prefers `src/`, but never a directory above all compiled files: that would move the output of the compiler. */
function chooseHome(sources: readonly string[], { root, tsconfig }: LocationOptions): string {
  const isInSrc = (path: string): boolean => path.startsWith(`${root}/src/`);
  const common = findCommonDirectory(sources);
  if (!isInSrc(common) || tsconfig === undefined) return common;
  return findCommonDirectory([...sources, ...listCompiledFiles(tsconfig).filter(isInSrc)]);
}

function findCommonDirectory(files: readonly string[]): string {
  const containsAll = (directory: string): boolean => files.every((file) => file.startsWith(`${directory}/`));
  let common = dirname(files[0]!);
  while (!containsAll(common) && common !== dirname(common)) common = dirname(common);
  return common;
}

/** Every machine imports these files. An ES module can import CommonJS, but not always the reverse. */
function chooseExtension(sources: readonly string[]): string {
  const extensions = new Set(sources.map(getExtension));
  return ['.cts', '.ts', '.mts'].find((extension) => extensions.has(extension))!;
}
