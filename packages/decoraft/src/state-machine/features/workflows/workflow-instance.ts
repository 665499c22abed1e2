/**
 * Creates the object on which the `@workflow` method runs. That object is not the entity of the run, for two reasons.
 * It has the class of the release that the run began with, while the entity has the current class. And it has no
 * access to the running command, so the workflow cannot cause an effect that each replay would repeat.
 */
import { ANONYMOUS, assertInvariant, copyPrincipal, DecoraftError, keyToBytes } from '../../../base/index.js';
import { type CommandContext, setKey, setRunning, type StateMachine } from '../../api/machine.js';
import { createRandom } from '../../replica/calls/random.js';
import type { RunningCommand } from '../../replica/calls/running-command.js';
import { type Journal, RUN_PART } from './journal.js';
import type { Steps } from './steps.js';

/** The members of `Workflow` that a replay uses. Importing that class here would create a cycle. */
type WorkflowInstance = StateMachine & { run(...args: readonly unknown[]): Steps<unknown> };

/**
 * Returns a new instance for one replay. Its `this.context` has the same values in every replay.
 *
 * @param getTimeMs Returns the current value of `this.context.time`.
 * @throws DecoraftError `SchemaMismatch` if this build lacks the code of the run.
 */
export function createWorkflowInstance(
  command: RunningCommand,
  journal: Journal,
  getTimeMs: () => number,
): WorkflowInstance {
  const { id, key } = command.run.machine;
  assertInvariant(key !== undefined, 'a run is an entity');
  const PinnedClass = command.group.pins.load(id, RUN_PART, journal) as new () => WorkflowInstance;
  const instance = new PinnedClass();
  const principal = copyPrincipal(journal.principal ?? ANONYMOUS);
  const { random, randomUUID } = createRandom(keyToBytes(journal.seed), 0, 0);
  setKey(instance, key);
  // The getter `Workflow.startedBy` reads the journal, which this instance does not have.
  Object.defineProperty(instance, 'startedBy', { value: journal.principal?.id });
  setRunning(instance, {
    get context(): CommandContext {
      // The position in the log differs from replay to replay, so the workflow only sees zeros.
      const time = getTimeMs();
      return { index: 0, ordinal: 0, term: 0, time, session: undefined, principal, random, randomUUID };
    },
    timers: { schedule: refuseEffect, cancel: refuseEffect },
    destroy: refuseEffect,
  });
  return instance;
}

function refuseEffect(): never {
  throw new DecoraftError(
    'InvalidArgument',
    'a workflow only acts through steps; use yield* with this.call(…) or this.sleep(…)',
  );
}
