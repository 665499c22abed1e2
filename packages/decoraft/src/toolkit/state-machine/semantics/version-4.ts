/** The fourth version of the semantics. Logs depend on each value here, so never change one: see `versions.ts`. */
import { VERSION_3 } from './version-3.js';

export const VERSION_4: typeof VERSION_3 = {
  ...VERSION_3,
  version: 4,
  events: { ...VERSION_3.events, areWalked: true },
  sessions: { ...VERSION_3.sessions, offsetsIds: true, minOffsetStep: 1e9 },
  workflows: { ...VERSION_3.workflows, resumesAfterLateOutcome: true },
};
