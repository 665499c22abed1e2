/** Runs after each installation of Decoraft, in a user's project and in this repository. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

const ENGINE = '@harperfast/rocksdb-js';
const PACKAGE = join(import.meta.dirname, '..');

refuseSeparateParts();
installEngineBinary();

/** A part from its own tarball would hide this package's, and run against internals of another version. */
function refuseSeparateParts() {
  for (const name of Object.keys(readManifest(PACKAGE).dependencies)) {
    const folder = join(PACKAGE, '..', name);
    if (!name.startsWith('@decoraft/') || !existsSync(folder)) continue;
    const { dependencies, version } = readManifest(folder);
    if (dependencies?.decoraft === undefined) continue;
    fail(
      `${folder} is a separate package of version ${version}, but decoraft contains it. Remove all @decoraft/… ` +
        'from your package.json, and install again: see "A project with vendor/" in CHANGELOG.md',
    );
  }
}

/** RocksDB works on Node.js 20, but declares 22.18. So npm skips its binary there, as an optional dependency. */
function installEngineBinary() {
  const main = createRequire(import.meta.url).resolve(ENGINE);
  // The engine finds a package below its own `dist/`, and `npm prune` does not look there.
  const folder = dirname(main);
  const binary = `${ENGINE}-${getPlatform()}`;
  const version = readManifest(dirname(folder)).optionalDependencies[binary];
  // On a platform without a binary, all but entities and tables still work.
  if (version === undefined || canResolve(binary, main)) return;
  const flags = '--prefix . --no-global --no-save --no-audit --ignore-scripts --prefer-offline';
  const command = `npm install ${flags} ${binary}@${version}`;
  const { status } = spawnSync(command, { cwd: folder, shell: true, stdio: 'inherit' });
  if (status !== 0) fail(`\`${command}\` failed in ${folder}; fix the error above, and install again`);
}

function canResolve(name, importer) {
  try {
    return Boolean(createRequire(importer).resolve(name));
  } catch {
    return false;
  }
}

function getPlatform() {
  const { arch, platform, report } = process;
  if (platform !== 'linux') return `${platform}-${arch}`;
  return `linux-${arch}-${report.getReport().header.glibcVersionRuntime ? 'glibc' : 'musl'}`;
}

function readManifest(folder) {
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
}

function fail(message) {
  console.error(`decoraft: ${message}`);
  process.exit(1);
}
