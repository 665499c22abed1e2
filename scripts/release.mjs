/**
 * `npm run release -- VERSION`: sets the version, builds, tests, commits and tags. Publishes only with
 * `--publish-to`. The same command resumes a release that was interrupted.
 */
import { Command, InvalidArgumentError } from 'commander';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import semver from 'semver';
import { attempt, editJson, pack, PACKAGES, read, readJson, ROOT, run } from './workspace.mjs';

const CHANGELOG = join(ROOT, 'CHANGELOG.md');
/** Patterns for git: the only files that a release edits. */
const EDITED = ['*/package.json', 'package-lock.json', 'CHANGELOG.md'];

const program = new Command('npm run release --')
  .description('Sets the version of all packages, builds, tests, commits, and adds the tag vVERSION.')
  .argument('<version>', 'Such as 1.2.0, or 1.2.0-rc.1, which is published as `next`.', parseVersion)
  .option('--publish-to <registry>', 'Also publish, to this URL. There is no default.', parseRegistry)
  .option('--skip-tests', 'Do not run `npm run test:all`, because this commit has already passed it.')
  .showHelpAfterError()
  .parse();

try {
  release(program.processedArgs[0], program.opts());
} catch (error) {
  console.error(`release: ${error.message}`);
  process.exitCode = 1;
}

function release(version, { publishTo: registry, skipTests }) {
  const tag = `v${version}`;
  checkTreeIsClean();
  const isTagged = checkTag(tag);
  checkVersion(version, isTagged);
  if (registry && isNpmjs(registry)) checkProvenance(tag, isTagged);
  restoreAfter(() => {
    if (!isTagged) setVersion(version);
    // The compiler keeps the output of deleted sources, which would be published.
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
  if (registry) publish(version, registry);
  else
    console.log(`Tagged ${tag}. Nothing was published: see "Releases" in CONTRIBUTING.md for the next step.`);
}

function parseVersion(text) {
  if (semver.valid(text) === text) return text;
  throw new InvalidArgumentError('It must be a version such as 1.2.0 or 1.2.0-rc.1.');
}

function parseRegistry(text) {
  if (/^https?:\/\//.test(text) && URL.canParse(text)) return new URL(text).href;
  throw new InvalidArgumentError('It must be a URL such as http://localhost:4873.');
}

function isNpmjs(registry) {
  return /(?:^|\.)(?:npmjs\.(?:org|com)|yarnpkg\.com)\.?$/.test(new URL(registry).hostname);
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
  const current = readJson(join(ROOT, PACKAGES.decoraft, 'package.json')).version;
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

/** Provenance states that a workflow built the packages from the commit for which it was started. */
function checkProvenance(tag, isTagged) {
  const { GITHUB_ACTIONS, GITHUB_REF } = process.env;
  if (GITHUB_ACTIONS === 'true' && GITHUB_REF === `refs/tags/${tag}` && isTagged) return;
  throw new Error(
    `packages on npmjs need provenance; release without --publish-to, push ${tag}, and run the workflow ` +
      '"Release" for that tag',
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
      for (const name of Object.keys(section)) if (name in PACKAGES) section[name] = version;
  };
  // npm would also rewrite unrelated entries of the lock file, depending on its version and configuration.
  editJson(join(ROOT, 'package-lock.json'), ({ packages }) => {
    for (const [folder, locked] of Object.entries(packages)) {
      if (folder === '' || folder.includes('node_modules/')) continue;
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

function publish(version, registry) {
  // A registry for the scope in an .npmrc would win over `--registry`.
  const target = [`--registry=${registry}`, `--@decoraft:registry=${registry}`];
  const provenance = `--provenance=${isNpmjs(registry)}`;
  const distTag = semver.prerelease(version) ? 'next' : 'latest';
  const scratch = mkdtempSync(join(tmpdir(), 'decoraft-release-'));
  try {
    const missing = packForRegistry(scratch).filter((tarball) => !isPublished(tarball, version, target));
    for (const { name, path } of missing) {
      read(['npm', 'publish', path, ...target, provenance, '--access=public', `--tag=${distTag}`]);
      console.log(`published ${name}@${version}`);
    }
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
  const how = isNpmjs(registry) ? 'with provenance' : 'without provenance, which only npmjs records';
  console.log(`${version} is on ${registry}, ${how}.`);
}

/** Packs all packages with the fields that only a release has. */
function packForRegistry(folder) {
  const url = findRepositoryUrl();
  return restoreAfter(() => {
    for (const directory of Object.values(PACKAGES)) {
      editJson(join(ROOT, directory, 'package.json'), (manifest) => {
        if (url) manifest.repository = { type: 'git', url, directory };
        // Allows the launcher to download the CLI, and `decoraft init` to suggest `npm install`.
        manifest.isReleased = true;
      });
    }
    return pack(Object.keys(PACKAGES), folder);
  });
}

/** Returns the workflow's repository, which provenance requires. A git remote could be a private path. */
function findRepositoryUrl() {
  const { GITHUB_REPOSITORY, GITHUB_SERVER_URL } = process.env;
  return GITHUB_REPOSITORY && GITHUB_SERVER_URL && `git+${GITHUB_SERVER_URL}/${GITHUB_REPOSITORY}.git`;
}

/** Returns whether the registry has this tarball. Throws if it has other contents under the same version. */
function isPublished({ integrity, name }, version, target) {
  const id = `${name}@${version}`;
  const query = ['npm', 'view', id, 'dist.integrity', '--json', '--prefer-online', ...target];
  const { status, stderr, stdout } = attempt(query);
  if (status === 0 ? stdout.trim() === '' : stdout.includes('"E404"')) return false;
  if (status !== 0) throw new Error(`cannot look up ${id}; nothing was published\n${stderr}`.trim());
  if (!stdout.includes(integrity))
    throw new Error(
      `the registry has other contents as ${id}; nothing was published; release a higher version`,
    );
  console.log(`${id} is already published`);
  return true;
}
