/**
 * # The project around a node
 *
 * In development, a node runs next to its sources and to the files of the generator. A deployed build has
 * neither.
 *
 * - `sources.ts` refuses a class that was edited after the generator has computed its fingerprint.
 * - `compiled.ts` does the same for the output of `tsc`, by the builds that have run before.
 * - `production.ts` decides which classes run only from their releases.
 * - `drafts.ts` loads code that was never released, so that an edit in development keeps the data.
 */
import type { Project } from '../state-machine/index.js';
import { findDraft } from './drafts.js';
import { requiresRelease } from './production.js';
import { assertGenerated } from './sources.js';

export { checkCompiledCode } from './compiled.js';

export const localProject: Project = { assertGenerated, findDraft, requiresRelease };
