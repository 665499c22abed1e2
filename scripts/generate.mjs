/**
 * Runs `decoraft generate` with the given flags for the whole repository. Each package of machines, each example
 * and each benchmark has a lock and releases of its own. The classes of tests are locked in `test/decoraft.lock.json`.
 */
import { run } from '@decoraft/cli';
import { join } from 'node:path';
import { generateExamples } from './examples.mjs';
import { ROOT } from './workspace.mjs';

/** Two builds of an application with real releases. */
const LEDGER = 'state-machine/upgrades/rolling-upgrade';
const sourcesByDirectory = {
  'packages/decoraft': ['src'],
  'packages/collections': ['src'],
  'packages/better-auth': ['src'],
  test: ['.', `!${LEDGER}`],
  [`test/${LEDGER}/v1`]: ['.'],
  [`test/${LEDGER}/v2`]: ['.'],
};

for (const [directory, sources] of Object.entries(sourcesByDirectory)) {
  const globs = sources.map((source) => `${source}/**/*.{machine,service}.ts`);
  // Tests subclass their fixtures, spy on them, and must run in a fresh clone, which has no drafts.
  const flags = directory === 'test' ? ['--fixtures'] : [];
  // In this process, so that the compiler and the types of libraries load only once.
  const exitCode = await run(['generate', ...flags, ...globs, ...process.argv.slice(2)], {
    cwd: join(ROOT, directory).replaceAll('\\', '/'),
    print: console.log,
    printError: console.error,
    untilInterrupted: () => new Promise(() => undefined),
  });
  if (exitCode !== 0) process.exitCode = exitCode;
}
await generateExamples(process.argv.slice(2));
