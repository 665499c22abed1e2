/**
 * Runs `decoraft generate` with the given flags for the whole repository. Each package of machines, each example
 * and each benchmark has a lock and releases of its own. For the classes of tests, see `compile-tests.mjs`.
 */
import { run } from '@decoraft/cli';
import { join } from 'node:path';
import { compileTests } from './compile-tests.mjs';
import { generateExamples } from './examples.mjs';
import { ROOT } from './workspace.mjs';

/** Two builds of an application with real releases. */
const LEDGER = 'test/toolkit/state-machine/upgrades/rolling-upgrade';
const sourcesByDirectory = {
  'packages/decoraft': ['src'],
  'packages/collections': ['src'],
  'packages/better-auth': ['src'],
  // The build compiles these processes, so their generated files must exist before it.
  'test/rigs/blackbox/processes': ['.'],
  [`${LEDGER}/v1`]: ['.'],
  [`${LEDGER}/v2`]: ['.'],
};

for (const [directory, sources] of Object.entries(sourcesByDirectory)) {
  const globs = sources.map((source) => `${source}/**/*.{machine,service}.ts`);
  // In this process, so that the compiler and the types of libraries load only once.
  const exitCode = await run(['generate', ...globs, ...process.argv.slice(2)], {
    cwd: join(ROOT, directory).replaceAll('\\', '/'),
    print: console.log,
    printError: console.error,
    untilInterrupted: () => new Promise(() => undefined),
  });
  if (exitCode !== 0) process.exitCode = exitCode;
}
await generateExamples(process.argv.slice(2));
await compileTests();
