/**
 * `npm run release -- VERSION`: sets the version, builds, tests, commits, tags, and writes the tarball. The same
 * command resumes a release that was interrupted.
 */
import { Command, InvalidArgumentError } from 'commander';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import semver from 'semver';
import { attempt, editJson, pack, PACKAGES, read, readJson, ROOT, run } from './workspace.mjs';

const CHANGELOG = join(ROOT, 'CHANGELOG.md');
/** Patterns for git: the only files that a release edits. */
const EDITED = ['package.json', '*/package.json', 'package-lock.json', 'CHANGELOG.md'];

const program = new Command('npm run release --')
  .description('Sets the version, builds, tests, commits, adds the tag vVERSION, and writes the tarball.')
  .argument('<version>', 'Such as 1.2.0 or 1.2.0-rc.1.', parseVersion)
  .option('--skip-tests', 'Do not run `npm run test:all`, because this commit has already passed it.')
  .showHelpAfterError()
  .parse();

try {
  release(program.processedArgs[0], program.opts());
} catch (error) {
  console.error(`release: ${error.message}`);
  process.exitCode = 1;
}

function release(version, { skipTests }) {
  const tag = `v${version}`;
  checkTreeIsClean();
  const isTagged = checkTag(tag);
  checkVersion(version, isTagged);
  restoreAfter(() => {
    if (!isTagged) setVersion(version);
    // The compiler keeps the output of deleted sources, which would be packed.
    for (const folder of Object.values(PACKAGES))
      rmSync(join(ROOT, folder, 'dist'), { recursive: true, force: true });
    run(['npm', 'run', '--silent', 'build']);
    checkMachinesAreReleased();
    if (!skipTests) run(['npm', 'run', 'test:all']);
    if (!isTagged && listChanges() !== '')
      run(['git', 'commit', '--quiet', '--message', `Release ${version}`, '--', ...EDITED]);
    // The tests take minutes, during which files may have been edited.
    checkTreeIsClean();
  });
  if (!isTagged) run(['git', 'tag', '--annotate', '--message', `Release ${version}`, tag]);
  console.log(`Tagged ${tag}, and wrote ${pack(ROOT)}.`);
}

function parseVersion(text) {
  if (semver.valid(text) === text) return text;
  throw new InvalidArgumentError('It must be a version such as 1.2.0 or 1.2.0-rc.1.');
}

function listChanges() {
  return read(['git', 'status', '--porcelain', '--untracked-files=normal']);
}

function checkTreeIsClean() {
  const changes = listChanges();
  if (changes !== '') throw new Error(`the working tree has changes; commit or discard them:\n${changes}`);
}

/** The logs of users contain entries of our own machines, which every later version must be able to run. */
function checkMachinesAreReleased() {
  const { status, stderr } = attempt(['npm', 'run', '--silent', 'release:machines', '--', '--check']);
  if (status !== 0)
    throw new Error(
      `machines are unreleased; run \`npm run release:machines\`, and commit its files\n${stderr}`,
    );
}

/** Returns whether the tag exists. Throws if it names another commit. */
function checkTag(tag) {
  const { status, stdout } = attempt([
    'git',
    'rev-parse',
    '--verify',
    '--quiet',
    `refs/tags/${tag}^{commit}`,
  ]);
  if (status !== 0) return false;
  if (stdout.trim() === read(['git', 'rev-parse', 'HEAD'])) return true;
  throw new Error(`the tag ${tag} names another commit; check it out to resume, or choose a higher version`);
}

function checkVersion(version, isTagged) {
  const current = readJson(join(ROOT, 'package.json')).version;
  const [, heading] = /^## (.*)$/m.exec(readFileSync(CHANGELOG, 'utf8')) ?? [];
  if (version === current && heading === version) return;
  if (isTagged)
    throw new Error(
      `the commit of v${version} is not that release; delete the tag, and run this command again`,
    );
  if (!semver.gt(version, current)) throw new Error(`the version must be above ${current}, got ${version}`);
  if (heading !== 'Unreleased')
    throw new Error(
      `CHANGELOG.md starts with ${heading}; list the changes of ${version} under "## Unreleased"`,
    );
}

/** Runs `work`, and discards its uncommitted edits, so that a failed release leaves a clean tree. */
function restoreAfter(work) {
  try {
    return work();
  } finally {
    run(['git', 'checkout', '--quiet', 'HEAD', '--', ...EDITED]);
  }
}

/** Sets the version in all manifests of the workspace, the lock file and the changelog. */
function setVersion(version) {
  const setDependencies = ({ dependencies = {}, devDependencies = {} }) => {
    for (const section of [dependencies, devDependencies])
      for (const [name, wanted] of Object.entries(section))
        if (name in PACKAGES && !wanted.startsWith('file:')) section[name] = version;
  };
  // npm would also rewrite unrelated entries of the lock file, depending on its version and configuration.
  editJson(join(ROOT, 'package-lock.json'), (lock) => {
    lock.version = version;
    for (const [folder, locked] of Object.entries(lock.packages)) {
      if (folder.includes('node_modules/')) continue;
      const edit = (manifest) => {
        if (manifest.version !== undefined) manifest.version = version;
        setDependencies(manifest);
      };
      edit(locked);
      editJson(join(ROOT, folder, 'package.json'), edit);
    }
  });
  writeFileSync(CHANGELOG, readFileSync(CHANGELOG, 'utf8').replace(/^## .*$/m, `## ${version}`));
}
