/**
 * `node scripts/compile-tests.mjs [FOLDER…]`: releases the classes of the tests, so that they run as a user's do.
 *
 * Each folder under `test/` with a `*.machine.ts` or `*.service.ts` is one application with one release. Git ignores
 * its `generated/` and `releases/`. A folder is only compiled again if its sources or the generator have changed.
 * The file `release-2.diff` adds a second release: see `later-releases.mjs`.
 * A folder with a lock is an ordinary project instead: see `generate.mjs`.
 */
import { fork } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path/posix';
import { fileURLToPath } from 'node:url';
import { globSync } from 'tinyglobby';
import { createLaterFolders } from './later-releases.mjs';
import { ROOT } from './workspace.mjs';

const SCRIPT = fileURLToPath(import.meta.url);
const BASE = ROOT.replaceAll('\\', '/');
const TSCONFIG = join(BASE, 'test/tsconfig.classes.json');
const CLASSES = '*.{machine,service}.ts';
/** Each process first reads the types of Node.js and of Decoraft, which takes as long as several folders. */
const FOLDERS_PER_PROCESS = 8;
const MAX_PROCESSES = 2;

if (process.argv[1] === SCRIPT) {
  const paths = process.argv.slice(2);
  if (process.send) await compileFolders(paths);
  else await compileTests({ within: paths.length > 0 ? paths : undefined });
}

/**
 * Compiles the folders that are out of date. Rejects if the generator refuses a class.
 *
 * @param options.within Paths from the root of the repository.
 * @param options.neededBy Absolute paths of test files. Folders that none of them uses are left out.
 * @param options.keepsOlderReleases Whether a change of the generator alone is ignored. Its earlier releases still run.
 */
export async function compileTests({ within = ['test'], neededBy, keepsOlderReleases = false } = {}) {
  const generator = hashGenerator();
  const used = neededBy && listUsedPaths(neededBy);
  const outdated = listFolders(within).filter((folder) => {
    if (used && !used.some((path) => path.startsWith(`${folder}/`))) return false;
    const stamp = readStamp(folder);
    if (stamp?.sources !== hashSources(folder)) return true;
    return !keepsOlderReleases && stamp.generator !== generator;
  });
  if (outdated.length === 0) return;
  console.log(`Compiling the classes of the tests in ${outdated.length} folders`);
  // The generator also reads nested folders, so none may vanish while another process runs it.
  for (const folder of outdated)
    for (const name of ['generated', 'releases'])
      rmSync(join(folder, name), { recursive: true, force: true });
  const count = Math.min(MAX_PROCESSES, Math.ceil(outdated.length / FOLDERS_PER_PROCESS));
  const exits = Array.from({ length: count }, (_, worker) => {
    const share = outdated.filter((_folder, at) => at % count === worker);
    return once(fork(SCRIPT, share, { execArgv: ['--min-semi-space-size=64'] }), 'exit');
  });
  const hasFailed = (await Promise.all(exits)).some(([code]) => code !== 0);
  if (hasFailed) throw new Error('the classes of the tests could not be compiled; see the problems above');
}

function listFolders(within) {
  const patterns = within.map((path) => `${path}/**/${CLASSES}`);
  const paths = globSync(patterns, {
    cwd: BASE,
    absolute: true,
    ignore: ['**/node_modules', '**/release-[0-9]'],
  });
  const folders = [...new Set(paths.map((path) => dirname(path)))];
  return folders.filter((folder) => !existsSync(join(folder, 'decoraft.lock.json'))).toSorted();
}

/** Follows each relative path in a string, because tests also start programs that they do not import. */
function listUsedPaths(files) {
  const paths = new Set(files);
  for (const path of paths) {
    const isProgram = /\.(ts|mjs)$/.test(path) && !/\/(generated|src)\//.test(path) && existsSync(path);
    if (!isProgram) continue;
    for (const [, target] of readFileSync(path, 'utf8').matchAll(/['`](\.\.?\/[\w./-]*|[\w./-]+\.m?[jt]s)/g))
      paths.add(join(target.startsWith('test/') ? BASE : dirname(path), target.replace(/\.js$/, '.ts')));
  }
  return [...paths];
}

async function compileFolders(folders) {
  const codegen = await import('@decoraft/codegen');
  const generator = hashGenerator();
  for (const folder of folders) {
    const stamp = { generator, sources: hashSources(folder) };
    if (await releaseAll(folder, codegen)) writeFileSync(getStampPath(folder), JSON.stringify(stamp));
    else process.exitCode = 1;
  }
}

/** Makes the first release of a folder, and then its later ones. Returns whether all have succeeded. */
async function releaseAll(first, codegen) {
  // A node may host the classes of several folders, so their applications need different names.
  const name = relative(BASE, first);
  const succeeds = async (build) => report(build.folder, await release({ ...build, name }, codegen));
  if (!(await succeeds({ folder: first }))) return false;
  for (const build of createLaterFolders(first, globSync(CLASSES, { cwd: first })))
    if (!(await succeeds(build))) return false;
  return true;
}

/** Prints the problems, and returns whether there are none. */
function report(folder, problems) {
  for (const { message, position, remedy, subject } of problems) {
    const place = position ? `${join(folder, position.file)}:${position.line}` : folder;
    console.error(`${place}: ${subject} ${message}\n  ${remedy}`);
  }
  return problems.length === 0;
}

/** Takes the steps of `decoraft release`, without a lock and without git. Returns the problems of the classes. */
async function release(
  { folder, name, repairsMigration = false },
  { createGenerator, freeze, writeFiles, writeRelease },
) {
  const generator = createGenerator({
    cwd: folder,
    patterns: [CLASSES],
    tsconfig: TSCONFIG,
    repairsMigration,
  });
  const generate = () => {
    const result = generator.generate();
    if (result.problems.length === 0) writeFiles(result);
    return result;
  };
  // Machines may import generated files, whose absence would change their fingerprints.
  generate();
  const { application, problems } = generate();
  if (!application || problems.length > 0) return problems;
  const code = freeze({ ...application, name });
  const { tryRelease } = await import('../packages/cli/dist/release/trial.js');
  await tryRelease(application, code);
  writeRelease(application.folder, code);
  return generate().problems;
}

/** Covers the classes and diffs of a folder, and all files that they import by relative paths. */
function hashSources(folder) {
  const paths = new Set(globSync([CLASSES, '*.diff'], { cwd: folder, absolute: true }).toSorted());
  for (const path of paths) {
    for (const [, specifier] of readFileSync(path, 'utf8').matchAll(/(?:from|import) '(\.[^']*)'/g)) {
      const imported = join(dirname(path), specifier.replace(/\.js$/, '.ts'));
      if (!imported.includes('/generated/') && existsSync(imported)) paths.add(imported);
    }
  }
  return hashFiles(paths);
}

function hashGenerator() {
  const patterns = [
    'codegen/src/**',
    'packages/decoraft/src/toolkit/protocol/**',
    'scripts/{compile-tests,later-releases}.mjs',
  ];
  return hashFiles(globSync(patterns, { cwd: BASE, absolute: true }).toSorted());
}

function hashFiles(paths) {
  const hash = createHash('sha256');
  for (const path of paths) hash.update(relative(BASE, path)).update(readFileSync(path));
  return hash.digest('hex');
}

function readStamp(folder) {
  const path = getStampPath(folder);
  const hasFiles = existsSync(path) && existsSync(join(folder, 'generated/operations.ts'));
  return hasFiles ? JSON.parse(readFileSync(path, 'utf8')) : undefined;
}

function getStampPath(folder) {
  return join(folder, 'generated/stamp.json');
}
