import type { Feature } from '../../toolkit/server/index.js';
import { PAUSE_SERVICE } from './client.js';
import { PauseService } from './generated/operations.js';
import { findWorkerRefusal, HELD_COPY, isInHeldCopy } from './held-copy.js';
import { Pauses } from './pauses.js';

/** Lets an operator pause machines: see `decoraft machine pause`. */
export const pauses: Feature = {
  name: Pauses.feature,
  state: Pauses,
  services: { [PAUSE_SERVICE]: PauseService },
  attach(group) {
    const state = group.replica.get(Pauses);
    return {
      findProblems: () =>
        isInHeldCopy(group)
          ? [{ code: 'copy-held', message: HELD_COPY }]
          : state.names.map((name) => ({
              code: 'machine-paused',
              subject: name,
              message: `${name} is paused`,
              remedy: `Run \`decoraft machine resume ${name}\`.`,
            })),
      getCallCheck: () =>
        state.pausedMachines.size > 0 || isInHeldCopy(group)
          ? (call) => findWorkerRefusal(group, call)
          : undefined,
      measure(out) {
        const help = 'Whether the timers, messages and runs of a machine are paused.';
        const { names, pausable } = state;
        for (const machine of pausable)
          out.with({ machine }).gauge('decoraft_machine_paused', help, names.includes(machine));
      },
    };
  },
};
