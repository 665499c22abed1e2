/** Runs once before all test files. */
import { compileTests } from '../../scripts/compile-tests.mjs';
import { run } from '../../scripts/workspace.mjs';

export async function setup({ vitest }) {
  // Tests run the built files. `scripts/run.mjs` has just built them, and a build would undo a mutation.
  if (!process.env.DECORAFT_TEST_KEEP_BUILD) run(['npm', 'run', '--silent', 'build']);
  // One test file waits only for its own folders, also after a change of the generator. `npm test` compiles all.
  await compileTests({ neededBy: vitest.state.getPaths(), keepsOlderReleases: true });
}
