/** Runs once before all test files. */
import { compileTests } from '../../scripts/compile-tests.mjs';

/** After a change of the generator, one test file must not wait for all folders. `npm test` compiles them again. */
export const setup = () => compileTests({ keepsOlderReleases: true });
