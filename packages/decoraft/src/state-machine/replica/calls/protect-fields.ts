/**
 * Restores the fields of a machine after a command has thrown: with the undo log, or else with a checkpoint
 * from just before that command.
 *
 * Replicas may choose differently, because derived fields differ. So both methods give the same state, and
 * in a machine with such fields, only the checkpoint refuses values.
 */
import { rethrowFault, withoutLimits } from '../../../base/index.js';
import type { Digest } from '../../state/digest.js';
import { createRefusal } from '../../state/intake.js';
import {
  adoptState,
  encodeMachineState,
  rebuildDerived,
  resetMachineState,
} from '../../state/machine-state.js';
import { type AccessObserver, Checkpoint } from '../../state/object-graph.js';
import { UndoLog } from '../../state/undo-log.js';
import { digestFields, digestSample } from '../../state/value-digest.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { CopyOnWrite } from '../execution/machine-views.js';
import type { CommandMeter } from '../registry/seams.js';
import type { RunningCommand } from '../execution/running-command.js';
import type { WriteSet } from '../execution/live-queries.js';
import { restartIfInterrupted } from '../../state/interruptions.js';

/** The parts of a node that follow the changes of a command. */
export interface ChangeObservers {
  /** Set if the machine has live queries. */
  readonly writes?: WriteSet | undefined;
  /** Set while a snapshot reads the machine. */
  readonly views?: CopyOnWrite | undefined;
  /** Set if a user pays for the fields. It may refuse the command. */
  readonly meter?: CommandMeter | undefined;
  /** Receives the stored values of a command that succeeds. */
  readonly digest?: Digest | undefined;
}

/**
 * Runs a command. If it throws or stores a value that is not data, this throws, and the fields are as before.
 *
 * @param method The name of the command.
 * @param attempt Runs the method. Called again if the undo log cannot record it.
 */
export function protectFields(
  machine: RegisteredMachine,
  method: string,
  attempt: () => RunningCommand,
  { digest, meter, views, writes }: ChangeObservers,
): void {
  const local = writes && views ? combineObservers(writes, views) : (writes ?? views);
  const metering = meter?.observer;
  const log = new UndoLog(
    machine,
    local && metering ? combineObservers(local, metering) : (local ?? metering),
  );
  try {
    if (meter?.needsCheckpoint) log.abort();
    log.run(() => {
      const command = attempt();
      if (!log.isAborted) meter?.verify(command, log);
    });
    if (digest) digestChanges(digest, machine, log);
    return;
  } catch (thrown) {
    if (!log.isAborted) throw thrown;
    rethrowFault();
    if (log.fault !== undefined) throw createRefusal(`${machine.name}.${method}`, log.fault);
  } finally {
    if (writes) writes.isComplete = !log.isAborted || log.fault !== undefined;
  }
  restartIfInterrupted();
  views?.settle();
  meter?.beforeCheckpoint();
  runWithCheckpoint(machine, method, attempt, meter);
  if (digest) digestChanges(digest, machine, undefined);
}

/** @param log `undefined` after a run with a checkpoint. */
function digestChanges(digest: Digest, machine: RegisteredMachine, log: UndoLog | undefined): void {
  const { instance, key } = machine;
  // An entity with hooks is encoded after each command, and its store adds those bytes.
  if (instance.snapshot || (key !== undefined && instance.restored)) return;
  // The undo log cannot tell a write to a cache from a write to the state, and another replica may have no undo log.
  if (machine.derived.names.size > 0) digestSample(digest, machine);
  else if (log) log.addWritesTo(digest);
  else digestFields(digest, machine);
}

/** Runs a command again whose changes the undo log could not record. Costs two copies of the state. */
function runWithCheckpoint(
  machine: RegisteredMachine,
  method: string,
  attempt: () => RunningCommand,
  meter: CommandMeter | undefined,
): void {
  machine.onGrowth?.(Infinity);
  const checkpoint = new Checkpoint(machine.instance);
  const restoreHidden = checkpoint.hasOpaqueObjects ? saveHiddenState(machine) : undefined;
  rethrowFault();
  try {
    const command = attempt();
    meter?.verify(command);
    adoptState(machine, `${machine.name}.${method}`);
  } catch (thrown) {
    checkpoint.restore();
    try {
      if (restoreHidden) withoutLimits(restoreHidden);
    } catch {
      // The machine's hooks are broken, which snapshots report. Undo what they did to the visible fields.
      checkpoint.restore();
    }
    throw thrown;
  }
}

/**
 * Returns a function that restores what only the machine's own hooks can reach. Only that function throws.
 */
function saveHiddenState(machine: RegisteredMachine): (() => void) | undefined {
  if (machine.instance.snapshot) {
    const getState = memoizeOutcome(() => encodeMachineState(machine));
    return () => resetMachineState(machine, getState());
  }
  return () => rebuildDerived(machine);
}

/** Passes the changes of a command to several observers. */
export function combineObservers(...observers: readonly AccessObserver[]): AccessObserver {
  return {
    read() {},
    write: (target, key) => observers.forEach((observer) => observer.write(target, key)),
    replace: (removed, added) => observers.forEach((observer) => observer.replace?.(removed, added)),
    expose: (value) => observers.forEach((observer) => observer.expose(value)),
  };
}

/** Calls `run` once and returns a function that repeats its result or error. */
export function memoizeOutcome<Result>(run: () => Result): () => Result {
  try {
    const result = run();
    return () => result;
  } catch (thrown) {
    return () => {
      throw thrown;
    };
  }
}
