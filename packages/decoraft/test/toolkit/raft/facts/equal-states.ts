import { formatConfiguration } from '../support/configuration-text.js';
import type { MachineState } from '../support/machine.js';
import { type Fact, assertFact } from './fact.js';

/**
 * State machines with the same applied index are equal, whether they applied entries or restored a snapshot.
 */
export function equalStates(): Fact {
  const known = new Map<number, MachineState>();
  return {
    stepped: ({ id, machine }) => {
      const { state } = machine;
      const before = known.get(state.index) ?? state;
      assertFact(isSame(before, state), `the state machine of ${id} at ${state.index} equals all others`);
      known.set(state.index, before);
    },
  };
}

function isSame(left: MachineState, right: MachineState): boolean {
  return (
    left === right ||
    (left.term === right.term &&
      left.hash === right.hash &&
      formatConfiguration(left.configuration) === formatConfiguration(right.configuration))
  );
}
