/** Selects the code that runs for a class. `NODE_ENV` can make a node refuse that code, but never selects other code. */
import { DecoraftError } from '../base/index.js';
import { BUNDLE_PART, DRAFTS_DIRECTORY } from '../protocol/index.js';
import {
  type BundledClass,
  type ClassDefinition,
  type Project,
  setLocalSources,
} from '../state-machine/index.js';
import { findDraft } from './drafts.js';
import { requiresRelease } from './production.js';
import { localSources } from './source-maps.js';
import { assertGenerated } from './sources.js';

/** For replicas whose log ends with the test, so that no later build needs their code. */
export const testProject: Project = { loadBundle, findDraft };

/** For nodes and tools. */
export const localProject: Project = {
  loadBundle(definition) {
    if (requiresRelease(definition) && !definition.isReleased) throw createUnreleasedError(definition);
    return loadBundle(definition);
  },
  findDraft: (definition, id) => (requiresRelease(definition) ? undefined : findDraft(definition, id)),
};

function loadBundle(definition: ClassDefinition): BundledClass | undefined {
  const { isBuiltIn, isReleased, releases, sources, table } = definition;
  assertGenerated(definition);
  // A class without sources has a table that was written by hand, or is a bundled class already.
  if (isBuiltIn || !sources) return undefined;
  setLocalSources(localSources);
  if (isReleased) return releases!.at(-1)!.load();
  if (table.code?.fingerprint[BUNDLE_PART] === undefined) return undefined;
  const draft = findDraft(definition, table.code.id);
  if (draft) return draft;
  throw new DecoraftError(
    'SchemaMismatch',
    `${table.machine} has unreleased code, but its draft ${DRAFTS_DIRECTORY}/${table.code.id}.cjs is missing, as in ` +
      'a fresh clone; run `npx decoraft generate`, or `npx decoraft release` for a build that leaves the project',
  );
}

function createUnreleasedError({ releases, table }: ClassDefinition): DecoraftError {
  const problem = releases ? 'has changed since its last release' : 'has no release';
  return new DecoraftError(
    'SchemaMismatch',
    `${table.machine} ${problem}, but with NODE_ENV=production a node runs only released code; ` +
      'run `npx decoraft release`, commit its files, and build again',
  );
}
