/**
 * RocksDB runs on Node.js 20, but declares 22, so npm skips it as an optional dependency. npm reads that
 * declaration from the lock file, and keeps the entries there. Without it, each platform gets its binary.
 *
 * `node scripts/unlock-engine.mjs [DIR]` removes it, and must be repeated after `npm update`.
 */
import { existsSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { editJson, ROOT } from './workspace.mjs';

/** A workspace has its lock file at the root. */
function findLockFile(directory) {
  const path = join(directory, 'package-lock.json');
  return existsSync(path) || directory === dirname(directory) ? path : findLockFile(dirname(directory));
}

editJson(findLockFile(resolve(process.argv[2] ?? ROOT)), ({ packages = {} }) => {
  for (const [path, entry] of Object.entries(packages))
    if (/@harperfast\/rocksdb-js[^/]*$/.test(path)) delete entry.engines;
});
