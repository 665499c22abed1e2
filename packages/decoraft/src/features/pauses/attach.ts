import type { Feature } from '../../toolkit/server/index.js';
import { PAUSE_SERVICE } from './client.js';
import { PauseService } from './generated/operations.js';
import { Pauses } from './pauses.js';

/** Lets an operator pause machines: see `decoraft machine pause`. */
export const pauses: Feature = {
  name: Pauses.feature,
  state: Pauses,
  services: { [PAUSE_SERVICE]: PauseService },
  attach({ replica }) {
    const state = replica.get(Pauses);
    return {
      listNotices: () =>
        state.names.map((name) => `${name} is paused; run \`decoraft machine resume ${name}\``),
      measure(out) {
        const help = 'Whether its timers, messages and runs are paused.';
        const { names, pausable } = state;
        for (const machine of pausable)
          out.with({ machine }).gauge('decoraft_machine_paused', help, names.includes(machine));
      },
    };
  },
};
