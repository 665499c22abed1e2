/** Selects the code that runs for a class. `NODE_ENV` can make a node refuse that code, but never selects other code. */
import { DecoraftError } from '../base/index.js';
import { DRAFTS_DIRECTORY } from '../protocol/index.js';
import {
  type BundledClass,
  type ClassDefinition,
  getDefinition,
  listGeneratedClasses,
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

/** The ID of the current code of the application, by each ID that it has had since the program started. */
export type CurrentDrafts = Readonly<Record<string, string>>;

let currentIds = new WeakMap<ClassDefinition, string>();

/** Selects other drafts for the classes that this process has loaded. Returns a function that undoes it. */
export function selectDrafts(drafts: CurrentDrafts): () => void {
  const before = currentIds;
  currentIds = new WeakMap();
  for (const definition of listGeneratedClasses()) {
    const id = drafts[definition.table.code?.id ?? ''];
    if (id !== undefined) currentIds.set(definition, id);
  }
  return () => void (currentIds = before);
}

function loadBundle(definition: ClassDefinition): BundledClass | undefined {
  const { isBuiltIn, isReleased, place, releases, sources, table } = definition;
  const id = currentIds.get(definition) ?? table.code?.id;
  // The sources of a selected draft are newer than the class that the program has loaded.
  if (!currentIds.has(definition)) assertGenerated(definition);
  // A class without sources has a table that was written by hand, or is a bundled class already.
  if (isBuiltIn || !sources || !place || id === undefined) return undefined;
  setLocalSources(localSources);
  const isOwn = id === table.code?.id;
  const bundled = isReleased && isOwn ? releases!.at(-1)!.load() : findDraft(definition, id);
  if (!bundled)
    throw new DecoraftError(
      'SchemaMismatch',
      `${table.machine} has unreleased code, but its draft ${DRAFTS_DIRECTORY}/${id}.txt is missing, as in ` +
        'a fresh clone; run `npx decoraft generate`, or `npx decoraft release` for a build that leaves the project',
    );
  if (isOwn && getDefinition(bundled).place?.classId !== place.classId)
    throw new DecoraftError(
      'SchemaMismatch',
      `the generated files of ${table.machine} do not belong to those of its application, as after a merge; ` +
        `run \`npx decoraft ${isReleased ? 'release' : 'generate'}\``,
    );
  return bundled;
}

function createUnreleasedError({ releases, table }: ClassDefinition): DecoraftError {
  const problem = releases
    ? 'or another machine of its application has changed since the last release'
    : 'has no release';
  return new DecoraftError(
    'SchemaMismatch',
    `${table.machine} ${problem}, but with NODE_ENV=production a node runs only released code; ` +
      'run `npx decoraft release`, commit its files, and build again',
  );
}
