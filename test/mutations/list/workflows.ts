import type { Mutation } from '../mutation.js';

const SOURCES = 'packages/decoraft/src';
const RUNS = `${SOURCES}/state-machine/features/workflows`;

/** A run never ends, or a step has its effect twice or not at all. */
export const WORKFLOWS: readonly Mutation[] = [
  {
    name: 'workflows: a new leader does not repeat the pending service calls',
    focus: 'bookings',
    file: `${SOURCES}/server/workflows/service-caller.ts`,
    find: 'if (this.#needsScan) this.#scan();',
    replace: '',
  },
  {
    name: 'workflows: each attempt of a service step has a new idempotency key',
    focus: 'bookings',
    file: `${RUNS}/run.ts`,
    find: 'step.lastFailure = reason;',
    replace: "step.call.idempotencyKey += '+';",
  },
  {
    name: 'workflows: the branches of all share their idempotency keys',
    focus: 'bookings',
    file: `${RUNS}/replay.ts`,
    find: '.${at}.',
    replace: '.',
  },
  {
    name: 'workflows: a run continues on the newest release',
    focus: 'pins',
    file: `${SOURCES}/state-machine/replica/machines/pinned-code.ts`,
    find: 'machine.findCode(part, code, releaseId)',
    replace: 'machine.active.instance.constructor',
  },
  {
    name: 'workflows: a message loses its reply on the way to another group',
    focus: 'replies',
    file: `${SOURCES}/state-machine/replica/messages/message.ts`,
    find: '? readCall(reader) :',
    replace: '? void readCall(reader) :',
  },
  {
    name: 'workflows: a step that is due earlier does not move the timer',
    focus: 'bookings',
    file: `${RUNS}/run-timer.ts`,
    find: ' || dueMs < timer.dueMs',
    replace: '',
  },
  {
    name: 'workflows: a start drops the early signals',
    focus: 'bookings',
    file: `${RUNS}/run.ts`,
    find: 'this.#advanceOnBehalfOf(undefined, journal);',
    replace: 'this.#record.signals = []; this.#advanceOnBehalfOf(undefined, journal);',
  },
  {
    name: 'workflows: a cancellation interrupts a call',
    focus: 'bookings',
    file: `${RUNS}/execution.ts`,
    find: 'branch.hasPendingCancellation && isCancellable(request)',
    replace: 'branch.hasPendingCancellation',
  },
];
