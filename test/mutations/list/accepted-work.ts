import type { Mutation } from '../mutation.js';

const SOURCES = 'packages/decoraft/src';
const MACHINE = `${SOURCES}/state-machine`;

/** Work that was accepted, and is lost where two features meet. The swarm has found each kind in the product. */
export const ACCEPTED_WORK: readonly Mutation[] = [
  {
    name: 'a transient condition fails a message or timer for good',
    focus: 'busy',
    file: `${MACHINE}/replica/calls/run-command.ts`,
    find: "return { kind: 'no-room', error, shortage: reason.shortage };",
    replace: "return { kind: 'failed', error, thrown };",
  },
  {
    name: 'room: work that can never fit waits',
    test: 'test/messages/room.test.ts',
    file: `${MACHINE}/replica/messages/messages.ts`,
    find: 'shortage && !shortage.isTooLarge',
    replace: 'shortage',
  },
  {
    name: 'room: a waiting letter runs before it fits',
    test: 'test/messages/room.test.ts',
    file: `${MACHINE}/replica/messages/messages.ts`,
    find: 'return isMet(this.#core, need, message);',
    replace: 'return true;',
  },
  {
    name: 'room: free room wakes no letter',
    focus: 'crowded',
    test: 'test/messages/room.test.ts',
    file: `${MACHINE}/replica/messages/needs.ts`,
    find: 'return core.quotas.hasRoom(need, message);',
    replace: 'return false;',
  },
  {
    name: 'room: a need only covers the first request that does not fit',
    test: 'test/messages/room.test.ts',
    file: `${MACHINE}/replica/calls/transient-errors.ts`,
    find: 'if (!position.shortage?.isTooLarge)',
    replace: 'if (!position.shortage)',
  },
  {
    name: 'room: a letter waits for itself',
    test: 'test/messages/room.test.ts',
    file: `${MACHINE}/replica/quotas/user-quotas.ts`,
    find: 'used - weighCall(letter)',
    replace: 'used',
  },
  {
    name: 'room: a full quota stops the messages of other users',
    test: 'test/messages/room.test.ts',
    file: `${MACHINE}/replica/messages/messages.ts`,
    find: "need.kind === 'quota' && hasOtherUsers",
    replace: 'false',
  },
  {
    name: 'room: an upgrade wakes no letter',
    test: 'test/messages/messages.test.ts',
    file: `${MACHINE}/replica/replica-core.ts`,
    find: 'this.messages.wakeAll();',
    replace: '',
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
