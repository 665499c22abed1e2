import type { BoundOperation } from '../../replica/calls/operation.js';
import type { CommandPosition } from '../../replica/calls/running-command.js';
import { combineObservers } from '../../replica/calls/transaction.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import { UndoLog } from '../../state/undo-log.js';
import { GrowthObserver } from './growth.js';

/** Ends a trial run, so that it is rolled back. */
const TRIAL_ENDED = new Error('the trial run has ended');

/** Returns `undefined` if the undo log cannot record the command. A command that throws adds nothing. */
export function tryOut(
  { commands, machines }: ReplicaCore,
  bound: BoundOperation,
  args: Uint8Array,
  position: CommandPosition,
): boolean | undefined {
  const { instances, own } = bound;
  let { machine } = bound;
  let log: UndoLog | undefined;
  let addsData: boolean | undefined;
  try {
    const key = instances.keys && bound.read(args)[0];
    const isNew = instances.keys?.exists(key) === false;
    // After `load`: a command for a moved entity must reach the log, whose reply names the child.
    addsData = machine.addsData.get(own.name);
    if (addsData !== undefined || !machine.isTransactional || machine.hasPrivateFields)
      return isNew || addsData;
    machine = instances.read(key, machine);
    const { views } = machines.prepareChange(machine);
    const growth = new GrowthObserver(machine.instance);
    const trial = (log = new UndoLog(machine.instance, views ? combineObservers(growth, views) : growth));
    trial.run(() => {
      const { isDestroyed } = commands.attempt(
        bound,
        args,
        { machine, timers: machine.timers, position },
        trial,
      );
      addsData = !isDestroyed && (isNew || growth.hasGrown(trial, machine.timers.requestedArguments));
      throw TRIAL_ENDED;
    });
  } catch {
    machine.timers.discard();
  }
  return log?.isAborted ? undefined : addsData === true;
}
