import type { ClassDefinition } from '../state-machine/index.js';

export const isProduction = (): boolean => process.env['NODE_ENV'] === 'production';

/** Whether a node refuses the unreleased code of a class. */
export function requiresRelease({ isBuiltIn, isReleased = false, sources }: ClassDefinition): boolean {
  // A class without sources has a table that was written by hand, as the system machines do.
  if (!isProduction() || isBuiltIn || !sources) return false;
  // Decoraft's tests and benchmarks need the speed of production for machines that change with each commit.
  return isReleased || process.env['DECORAFT_TEST_UNRELEASED'] !== 'true';
}
