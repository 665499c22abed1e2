import type { ClassDefinition } from '../state-machine/index.js';

export const isProduction = (): boolean => process.env['NODE_ENV'] === 'production';

/** Whether a node refuses the unreleased code of a class. */
export function requiresRelease({ isBuiltIn, sources }: ClassDefinition): boolean {
  // A class without sources has a table that was written by hand, as the system machines do.
  return isProduction() && !isBuiltIn && sources !== undefined;
}
