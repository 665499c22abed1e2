/** The semantics of 1.0.0-rc.3. Existing logs depend on each value here, so never change one: add a version. */
import { VERSION_6 } from './version-6.js';

export const VERSION_7: typeof VERSION_6 = {
  ...VERSION_6,
  version: 7,
  ownSnapshots: { maxTestedBytes: 16_384, isCorrectable: true },
  commands: { ...VERSION_6.commands, hasDigests: true, hasAttribution: true, takesImports: true },
  messages: {
    ...VERSION_6.messages,
    keepsOrder: true,
    blocking: { overdueMs: 2_000, failsMs: 30_000 },
    maxWaitingForFullLimit: 1_000,
  },
  quotas: {
    ...VERSION_6.quotas,
    stopsAt: { ...VERSION_6.quotas.stopsAt, lightMessage: 3 },
    debts: { stopsAt: { ordinary: 1, empty: 2, harmless: 2.5 }, shortStopsAtShare: 1.1, shortBytes: 256 },
  },
  splits: { ...VERSION_6.splits, reportsSweeps: true },
  edits: { ...VERSION_6.edits, allowsRows: true },
  erasures: { ...VERSION_6.erasures, deletesCausedLetters: false },
  workflows: { ...VERSION_6.workflows, refusesLostSteps: true },
};
