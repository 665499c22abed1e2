import type { Principal } from '../../../base/index.js';
import type { Call, SessionId } from '../../../protocol/index.js';
import type { BoundOperation } from '../../replica/calls/operation.js';
import type { CommandPosition } from '../../replica/calls/running-command.js';
import { combineObservers } from '../../replica/calls/transaction.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { OpenTables } from '../../replica/tables.js';
import { encodeMachineState } from '../../state/machine-state.js';
import { UndoLog } from '../../state/undo-log.js';
import type { KeyedCommands } from '../keys/keyed-commands.js';
import { GrowthObserver } from './growth.js';

/** Ends a trial run, so that it is rolled back. */
const TRIAL_ENDED = new Error('the trial run has ended');

/** Added to the arguments of a command whose growth is not measured. */
const UNMEASURED_BYTES = 256;

export interface Growth {
  readonly reason: string;
  /** An estimate. */
  readonly bytes: number;
}

/**
 * Finds out whether a valid command would add data now. Changes nothing, and reports nothing to listeners.
 *
 * @returns `undefined` if the command adds no data.
 */
export function findGrowth(
  replica: ReplicaCore & { readonly keys: KeyedCommands },
  call: Call,
  session: SessionId,
  principal: Principal | undefined,
): Growth | undefined {
  const { commands, dispatcher, keys } = replica;
  // A repeated command must receive its first outcome. The keys themselves have their own limit.
  if (keys.hasKnownKey(call, principal)) return undefined;
  const command = keys.unwrap(call);
  const bound = dispatcher.resolve('cmd', command);
  const trial = [replica, bound, command.args, commands.peekPosition(session, principal)] as const;
  const addsData = tryOut(...trial) ?? tryOnCopy(...trial);
  const bytes = typeof addsData === 'number' ? addsData : UNMEASURED_BYTES + command.args.length;
  if (addsData === undefined)
    return { reason: `${bound.where} may add data (its class can list its commandsThatAddData)`, bytes };
  return addsData ? { reason: `${bound.where} adds data`, bytes } : undefined;
}

/**
 * Returns the added bytes if it has measured them, and `undefined` if the undo log cannot record the command. A
 * command that throws adds nothing.
 */
function tryOut(
  core: ReplicaCore,
  bound: BoundOperation,
  args: Uint8Array,
  position: CommandPosition,
): boolean | number | undefined {
  const { instances, own } = bound;
  let { machine } = bound;
  let log: UndoLog | undefined;
  let addsData: boolean | number | undefined;
  try {
    const key = instances.keys && bound.read(args)[0];
    const isNew = instances.keys?.exists(key) === false;
    // After `exists`, which throws: a command for a moved key must reach the log, whose reply names the child.
    addsData = machine.addsData.get(own.name);
    if (addsData !== undefined || !machine.isTransactional) return isNew || addsData;
    machine = instances.read(key);
    if (instances.keys && position.principal)
      core.features.guard?.checkCommand(machine, bound.name, position.principal);
    const views = core.views.prepareChange(machine.id);
    const growth = new GrowthObserver(machine.instance);
    const trial = (log = new UndoLog(machine, views ? combineObservers(growth, views) : growth));
    const tables = core.features.tables.open(machine);
    trial.run(() => {
      const { isDestroyed } = core.commands.attempt(bound, args, {
        machine,
        timers: machine.timers,
        tables,
        position,
      });
      addsData =
        !isDestroyed &&
        (isNew ||
          Math.max(0, growth.countBytes(trial, machine.timers.requestedArguments) + countRowGrowth(tables)));
      throw TRIAL_ENDED;
    });
  } catch {
    machine.timers.discard();
  }
  return log?.isAborted ? undefined : (addsData ?? false);
}

/** Like {@link tryOut}, without an undo log. Returns `undefined` for a single machine, which may be too large. */
function tryOnCopy(...[core, bound, args, position]: Parameters<typeof tryOut>): boolean | undefined {
  const { keys } = bound.instances;
  if (!keys) return undefined;
  try {
    const key = bound.read(args)[0] as string;
    const machine = keys.copy(key);
    const { timers } = machine;
    const tables = core.features.tables.open(machine);
    const beforeBytes = keys.exists(key) ? encodeMachineState(machine).length : 0;
    if (core.commands.attempt(bound, args, { machine, timers, tables, position }).isDestroyed) return false;
    const kept = [encodeMachineState(machine), ...timers.requestedArguments];
    return kept.reduce((sum, { length }) => sum + length, countRowGrowth(tables)) > beforeBytes;
  } catch {
    return false;
  }
}

const countRowGrowth = (tables: OpenTables | undefined): number =>
  tables ? tables.bytes - tables.reopen().bytes : 0;
