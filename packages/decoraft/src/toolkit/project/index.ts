/**
 * # The project around a node
 *
 * In development, a node runs next to its sources and to the files of the generator. A deployed build has
 * neither.
 *
 * - `bundles.ts` selects the release or draft that runs in place of a class.
 * - `sources.ts` refuses a class that was edited after the generator has computed its fingerprint.
 * - `compiled.ts` does the same for the output of `tsc`, by the builds that have run before.
 * - `production.ts` decides which classes must be released.
 * - `drafts.ts` loads code that was never released.
 * - `source-maps.ts` leads stacks and debuggers from a bundle to its sources.
 */
export { type CurrentDrafts, localProject, selectDrafts, testProject } from './bundles.js';
export { checkCompiledCode } from './compiled.js';
export { assertNotReplaying, programReceiver } from './intercept.js';
export { isProduction, requiresRelease } from './production.js';
