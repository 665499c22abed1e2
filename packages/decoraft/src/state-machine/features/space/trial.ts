/**
 * # Space
 *
 * When a node is nearly out of disk space or memory, the leader refuses commands that add data. It must still accept
 * all other commands, or the application could never delete anything to recover. This file finds out which sort a
 * command is, before the command enters the log. It is only used while space is short, by
 * `host/services/command-checks.ts`.
 *
 * {@link findGrowth} uses the first of these approaches that gives a result:
 *
 * 1. The class declares whether the command adds data, with `commandsThatAddData`.
 * 2. A trial: the command runs on the real state under an undo log, and is rolled back. `growth.ts` measures what the
 *    command has added. Read that file second.
 * 3. If the undo log cannot record the command, the command runs on a copy of its entity, and the encoded sizes before
 *    and after are compared. A single machine is never copied, because it may be as large as the whole state.
 *
 * If none applies, the command counts as one that adds data. The result only decides whether the leader accepts a
 * command, so it may be an estimate, and replicas need not agree on it.
 */
import { hasCode, type Principal, unreachable } from '../../../base/index.js';
import type { Call, SessionId } from '../../../protocol/index.js';
import { type BoundOperation, describeCommand } from '../../replica/calls/operation.js';
import type { CommandPosition } from '../../replica/calls/running-command.js';
import { combineObservers } from '../../replica/calls/transaction.js';
import type { RunnableVersion } from '../../replica/machines/machine-versions.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { OpenTables } from '../../replica/tables/open-tables.js';
import { encodeMachineState } from '../../state/machine-state.js';
import { UndoLog } from '../../state/undo-log.js';
import type { KeyedCommands } from '../keys/keyed-commands.js';
import { GrowthObserver } from './growth.js';
import { restartIfInterrupted } from '../../state/interruptions.js';

/** Thrown after the command of a trial has returned, because an undo log only rolls back a function that throws. */
const TRIAL_ENDED = new Error('the trial run has ended');

/** Describes a command that adds data, or may add data. */
export interface Growth {
  /** Names the command, for the error that refuses it. */
  readonly reason: string;
}

/** The result of one approach to finding out whether a command adds data. */
type Finding =
  | { readonly kind: 'adds-nothing' }
  | { readonly kind: 'adds-data' }
  /** The approach does not work for this command. */
  | { readonly kind: 'unknown' };

const ADDS_NOTHING: Finding = { kind: 'adds-nothing' };
const ADDS_DATA: Finding = { kind: 'adds-data' };
const UNKNOWN: Finding = { kind: 'unknown' };

/** A command that is examined, with the position that it would have as the next entry. */
interface Candidate {
  readonly core: ReplicaCore;
  readonly bound: BoundOperation;
  readonly args: Uint8Array;
  readonly position: CommandPosition;
}

/**
 * Finds out whether a valid command would add data if it ran now. Changes nothing, and reports nothing to listeners.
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
  // A command with a known idempotency key does not run again, and its caller must receive the stored outcome. A new
  // key does not count as growth either, because the stored keys have a limit of their own.
  if (keys.hasKnownKey(call, principal)) return undefined;
  const command = keys.unwrap(call);
  const bound = dispatcher.resolve('cmd', command);
  const position = commands.peekPosition(session, principal);
  const finding = examine({ core: replica, bound, args: command.args, position });
  switch (finding.kind) {
    case 'adds-nothing':
      return undefined;
    case 'adds-data':
      return { reason: `${bound.where} adds data` };
    case 'unknown':
      return {
        reason: `${bound.where} may add data (its class can list its commandsThatAddData)`,
      };
    default:
      return unreachable(finding);
  }
}

function examine(candidate: Candidate): Finding {
  const { args, bound, core, position } = candidate;
  const call = {
    ...describeCommand(bound, undefined, args, position),
    method: `the trial of ${bound.where}`,
  };
  try {
    return core.calls.runLocal(call, () => {
      const finding = examineInPlace(candidate);
      return finding.kind === 'unknown' ? tryOnCopy(candidate) : finding;
    });
  } catch (thrown) {
    if (hasCode(thrown, 'ResourceExhausted')) return UNKNOWN;
    // A command that throws adds nothing. It may enter the log, so that its caller receives the real error.
    return ADDS_NOTHING;
  }
}

/** Uses the declaration of the class, or else a trial with an undo log. Throws if the command could not even begin. */
function examineInPlace(candidate: Candidate): Finding {
  const { args, bound, core, position } = candidate;
  const { instances } = bound;
  const key = instances.keys ? bound.read(args)[0] : undefined;
  // `exists` throws for a key that a split has moved. It must be called before the declaration is used: such a command
  // must enter the log even if it adds data, because its reply tells the client the new group of the key.
  const createsEntity = instances.keys?.exists(key) === false;
  const isDeclaredToAdd = bound.machine.addsData.get(bound.own.name);
  if (isDeclaredToAdd !== undefined) return isDeclaredToAdd || createsEntity ? ADDS_DATA : ADDS_NOTHING;
  if (!bound.machine.isTransactional) return createsEntity ? ADDS_DATA : UNKNOWN;
  const machine = instances.read(key);
  // A trial must not run a command that the access rule refuses: its result could tell the caller about the entity.
  if (instances.keys && position.principal)
    core.features.guard?.checkCommand(machine, bound.name, position.principal);
  return tryWithUndoLog(candidate, machine, createsEntity);
}

/** Runs the command on the real state, measures its growth, and rolls it back. */
function tryWithUndoLog(candidate: Candidate, machine: RunnableVersion, createsEntity: boolean): Finding {
  const { args, bound, core, position } = candidate;
  const { timers } = machine;
  const growth = new GrowthObserver(machine.instance);
  // A snapshot that is being written may still read this state, so it must observe the writes of a trial too.
  const views = core.views.prepareChange(machine.id);
  const log = new UndoLog(machine, views ? combineObservers(growth, views) : growth);
  const tables = core.tables.open(machine);
  const measure = (): Finding => {
    const { isDestroyed } = core.commands.attempt(bound, args, { machine, timers, tables, position });
    if (isDestroyed) return ADDS_NOTHING;
    if (createsEntity) return ADDS_DATA;
    const bytes = growth.countBytes(log, timers.requestedArguments) + countRowGrowth(tables);
    return bytes > 0 ? ADDS_DATA : ADDS_NOTHING;
  };
  // If the command throws, the finding keeps this value.
  let finding = ADDS_NOTHING;
  try {
    log.run(() => {
      finding = measure();
      throw TRIAL_ENDED;
    });
  } catch {
    // The undo log has restored the fields. It does not cover the timers and messages that the command has requested.
    timers.discard();
  }
  return log.isAborted ? UNKNOWN : finding;
}

/** Runs the command on a copy of its entity, and compares the encoded sizes. Throws what the command throws. */
function tryOnCopy({ args, bound, core, position }: Candidate): Finding {
  const { keys } = bound.instances;
  if (!keys) return UNKNOWN;
  restartIfInterrupted();
  const key = String(bound.read(args)[0]);
  const machine = keys.copy(key);
  const { timers } = machine;
  const tables = core.tables.open(machine);
  const bytesBefore = keys.exists(key) ? encodeMachineState(machine).length : 0;
  const { isDestroyed } = core.commands.attempt(bound, args, { machine, timers, tables, position });
  if (isDestroyed) return ADDS_NOTHING;
  const timerBytes = timers.requestedArguments.reduce((sum, { length }) => sum + length, 0);
  const bytesAfter = encodeMachineState(machine).length + timerBytes + countRowGrowth(tables);
  return bytesAfter > bytesBefore ? ADDS_DATA : ADDS_NOTHING;
}

/** Returns the bytes that the command has added to the rows of tables. Negative if it has removed more. */
function countRowGrowth(tables: OpenTables | undefined): number {
  if (!tables) return 0;
  const unchanged = tables.reopen();
  return tables.bytes - unchanged.bytes;
}
