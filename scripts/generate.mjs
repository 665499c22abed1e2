/**
 * Runs `decoraft generate` with the given flags for the whole repository. Each package of machines has a lock
 * and releases of its own. The classes of tests, benchmarks and examples are locked in `test/decoraft.lock.json`.
 */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';

const root = new URL('..', import.meta.url);
const cli = fileURLToPath(new URL('packages/cli/dist/main.js', root));
/** Two builds of an application with real releases. */
const LEDGER = 'state-machine/upgrades/rolling-upgrade';
const sourcesByDirectory = {
  'packages/decoraft': ['src'],
  'packages/collections': ['src'],
  'packages/better-auth': ['src'],
  test: [
    '.',
    `!${LEDGER}`,
    '../bench/application',
    '../bench/online',
    '../bench/rpc',
    '../bench/state',
    '../examples/!(shop)/src',
  ],
  [`test/${LEDGER}/v1`]: ['.'],
  [`test/${LEDGER}/v2`]: ['.'],
  // A separate project, because its dev server writes a lock there.
  'examples/shop': ['src'],
};

for (const [directory, sources] of Object.entries(sourcesByDirectory)) {
  const globs = sources.map((source) => `${source}/**/*.{machine,service}.ts`);
  // Tests subclass their fixtures, spy on them, and must run in a fresh clone, which has no drafts.
  const flags = directory === 'test' ? ['--fixtures'] : [];
  const args = [cli, 'generate', ...flags, ...globs, ...process.argv.slice(2)];
  const { status } = spawnSync(process.execPath, args, { cwd: new URL(directory, root), stdio: 'inherit' });
  if (status !== 0) process.exitCode = status ?? 1;
}
