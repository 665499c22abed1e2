/** The third version of the semantics. Logs depend on each value here, so never change one: see `versions.ts`. */
import { VERSION_2 } from './version-2.js';

export const VERSION_3: typeof VERSION_2 = {
  ...VERSION_2,
  version: 3,
  sessions: { ...VERSION_2.sessions, mayBeBrief: true },
};
