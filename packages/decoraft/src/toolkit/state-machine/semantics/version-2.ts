/** The second version of the semantics. Logs depend on each value here, so never change one: see `versions.ts`. */
import { VERSION_1 } from './version-1.js';

export const VERSION_2: typeof VERSION_1 = {
  ...VERSION_1,
  version: 2,
  founding: { offsetsIndexes: true },
  imports: { takesWholes: true },
};
