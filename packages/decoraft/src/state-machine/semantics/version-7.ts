/**
 * The semantics of 1.0.0-rc.3. This version is still open: until that release, new rules go here, and its
 * recording is made again.
 */
import { VERSION_6 } from './version-6.js';

export const VERSION_7: typeof VERSION_6 = {
  ...VERSION_6,
  version: 7,
  ownSnapshots: { maxTestedBytes: 16_384, isCorrectable: true },
  commands: { ...VERSION_6.commands, hasDigests: true },
  workflows: { ...VERSION_6.workflows, refusesLostSteps: true },
};
