/**
 * Runs after each installation of Decoraft. RocksDB works on Node.js 20, but declares 22.18, so npm skips its
 * binary there as an optional dependency. This script then installs the binary for this computer.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

const ENGINE = '@harperfast/rocksdb-js';

const main = createRequire(import.meta.url).resolve(ENGINE);
// The engine finds a package below its own `dist/`, and `npm prune` does not look there.
const folder = dirname(main);
const { optionalDependencies: versions } = JSON.parse(readFileSync(join(folder, '../package.json'), 'utf8'));
const binary = `${ENGINE}-${getPlatform()}`;

// On a platform without a binary, all but entities and tables still work.
if (binary in versions && !isInstalled()) {
  const wanted = `${binary}@${versions[binary]}`;
  const flags = '--prefix . --no-global --no-save --no-audit --ignore-scripts --prefer-offline';
  const { status } = spawnSync(`npm install ${flags} ${wanted}`, {
    cwd: folder,
    shell: true,
    stdio: 'inherit',
  });
  if (status !== 0) {
    console.error(
      `decoraft: npm could not install ${wanted} in ${folder}; fix the error above, and install again`,
    );
    process.exitCode = 1;
  }
}

function isInstalled() {
  try {
    return Boolean(createRequire(main).resolve(binary));
  } catch {
    return false;
  }
}

function getPlatform() {
  const { arch, platform, report } = process;
  if (platform !== 'linux') return `${platform}-${arch}`;
  return `linux-${arch}-${report.getReport().header.glibcVersionRuntime ? 'glibc' : 'musl'}`;
}
