import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { DRAFTS_DIRECTORY } from '../protocol/index.js';
import type { BundledClass, ClassDefinition } from '../state-machine/index.js';
import { findProjectFile, toPath } from './paths.js';

/** Returns a class as it was in the code with this ID, if the generator has seen that code in its project. */
export function findDraft(definition: ClassDefinition, id: string): BundledClass | undefined {
  const { place, origin } = definition;
  // The ID comes from a log or a backup, which must not choose any other file.
  if (!place || origin === undefined || !/^[\da-f]+$/.test(id)) return undefined;
  const classes = place.application.load(id, () => {
    const path = findProjectFile(definition, `${DRAFTS_DIRECTORY}/${id}.txt`);
    if (path === undefined) return undefined;
    return {
      manifest: readFileSync(path, 'utf8'),
      readPart: (hash) => readFileSync(join(dirname(path), `parts/${hash}.txt`), 'utf8'),
      require: (specifier) => createRequire(toPath(origin))(specifier) as object,
    };
  });
  return classes?.get(place.key);
}
