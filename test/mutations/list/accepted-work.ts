import type { Mutation } from '../mutation.js';

const MACHINE = 'packages/decoraft/src/state-machine';

/** Work that was accepted, and is lost where two features meet. The swarm has found each kind in the product. */
export const ACCEPTED_WORK: readonly Mutation[] = [
  {
    name: 'a passing condition fails a message or timer for good',
    focus: 'busy',
    file: `${MACHINE}/replica/calls/run-command.ts`,
    find: 'return { error, isPassing };',
    replace: 'return { error, isPassing: false };',
  },
  {
    name: 'a message whose receiver throws is dropped',
    focus: 'letters',
    file: `${MACHINE}/features/messages/messages.ts`,
    find: 'state.addDeadLetter(dead);',
    replace: '',
  },
  {
    name: 'the state takes a value that no later stage can encode',
    focus: 'values',
    file: `${MACHINE}/state/undo-log.ts`,
    find: 'if (this.#intake.fault !== undefined) this.abort();',
    replace: '',
  },
  {
    name: 'new entities share their initial values',
    focus: 'values',
    file: `${MACHINE}/features/entities/entity.ts`,
    find: 'for (const version of chain) adoptState(version, version.name);',
    replace: '',
  },
];
