/**
 * Runs `decoraft generate` with the given flags for the whole repository. Published classes are locked in
 * `decoraft.lock.json`; those of tests, benchmarks and examples in `test/decoraft.lock.json`.
 */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';

const root = new URL('..', import.meta.url);
const cli = fileURLToPath(new URL('packages/cli/dist/main.js', root));
const sourcesByDirectory = {
  // Not the root: the generator would delete codegen's expected files, whose sources it cannot find.
  packages: ['*/src'],
  test: ['.', '../bench/application', '../bench/rpc', '../bench/state', '../examples/!(shop)/src'],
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
