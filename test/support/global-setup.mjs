/** Runs once before all test files. */
import { compileTests } from '../../scripts/compile-tests.mjs';

/** One test file waits only for its own folders, also after a change of the generator. `npm test` compiles all. */
export const setup = ({ vitest }) =>
  compileTests({ neededBy: vitest.state.getPaths(), keepsOlderReleases: true });
