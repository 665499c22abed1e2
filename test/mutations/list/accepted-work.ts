import type { Mutation } from '../mutation.js';

const SOURCES = 'packages/decoraft/src';
const MACHINE = `${SOURCES}/state-machine`;

/** Work that was accepted, and is lost where two features meet. The swarm has found each kind in the product. */
export const ACCEPTED_WORK: readonly Mutation[] = [
  {
    name: 'a transient condition fails a message or timer for good',
    focus: 'busy',
    file: `${MACHINE}/replica/calls/run-command.ts`,
    find: "if (isTransient) return { kind: 'transient', error };",
    replace: "if (isTransient) return { kind: 'failed', error, thrown };",
  },
  {
    name: 'a message whose receiver throws is dropped',
    focus: 'letters',
    file: `${MACHINE}/replica/messages/messages.ts`,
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
    find: 'adoptState(machine, machine.name);',
    replace: '',
  },
  {
    name: 'a full node refuses a split',
    focus: 'full',
    file: `${SOURCES}/placement/placement-table.machine.ts`,
    find: "static override readonly commandsThatAddData = ['create'];",
    replace: '',
  },
  {
    name: 'a full node does not measure again after a failed snapshot',
    test: 'test/space/full.test.ts',
    title: 'although its next snapshot fails',
    file: `${SOURCES}/host/snapshots/snapshots.ts`,
    find: 'this.#backoff.mayMeasure',
    replace: '!this.#backoff.isActive',
  },
  {
    name: 'a part of main fails without ending its node',
    test: 'test/split/failed-part.test.ts',
    file: `${SOURCES}/server/placement/declarations.ts`,
    find: ', onFatal: this.#failMain',
    replace: '',
  },
  {
    name: 'a restore keeps a message whose sender has not sent it',
    focus: 'restores',
    file: `${SOURCES}/replay/cut.ts`,
    find: 'received > lastNumber || ',
    replace: '',
  },
  {
    name: 'a restore loses a message that only its sender has confirmed',
    focus: 'restores',
    file: `${SOURCES}/replay/cut.ts`,
    find: ' || confirmed > (opposite?.received ?? 0)',
    replace: '',
  },
];
