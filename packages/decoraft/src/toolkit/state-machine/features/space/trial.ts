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
 * 3. If the undo log cannot record the command, the command runs on a copy of its entity, and the weights before
 *    and after are compared. A single machine is never copied, because it may be as large as the whole state.
 *
 * In both trials, the entities that the command calls are weighed before and after, and rolled back too.
 *
 * If none applies, the command counts as one that adds data. The result only decides whether the leader accepts a
 * command, so it may be an estimate, and replicas need not agree on it.
 */
import { hasCode, type Principal, unreachable } from '../../../base/index.js';
import { type Call, IMPORT_MACHINE, type SessionId } from '../../../protocol/index.js';
import { type BoundOperation, describeCommand } from '../../instances/operation.js';
import type { CommandPosition } from '../../entry/position.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { KeyedCommands } from '../keys/keyed-commands.js';
import type { RegisteredMachine } from '../../machines/registration.js';
import { weighAtOnce } from './machine-meters.js';
import { GrowthObserver } from './growth.js';
import { Command, type InstanceChange } from '../../transaction/command.js';
import { type Rehearsal, rehearse } from '../../transaction/pipeline.js';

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
  if (command.machine === IMPORT_MACHINE) return { reason: 'an import adds data' };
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
    return core.calls.runLocal(call, () => tryApproaches(candidate));
  } catch (thrown) {
    if (hasCode(thrown, 'ResourceExhausted')) return UNKNOWN;
    // A command that throws adds nothing. It may enter the log, so that its caller receives the real error.
    return ADDS_NOTHING;
  }
}

/** Throws what the command throws. */
function tryApproaches({ args, bound, core, position }: Candidate): Finding {
  const { instances } = bound;
  const command = new Command(core, position).admitBound(bound, args);
  const { key } = command;
  // `exists` throws for a key that a split has moved. It must be called before the declaration is used: such a command
  // must enter the log even if it adds data, because its reply tells the client the new group of the key.
  const isMissing = instances.keys?.exists(key) === false;
  const createsEntity = isMissing && !bound.needsEntity;
  const isDeclaredToAdd = bound.machine.addsData.get(bound.own.name);
  if (isDeclaredToAdd !== undefined) return isDeclaredToAdd || createsEntity ? ADDS_DATA : ADDS_NOTHING;
  if (isMissing && bound.needsEntity) return ADDS_NOTHING;
  if (!bound.machine.isTransactional) return createsEntity ? ADDS_DATA : UNKNOWN;
  command.machine = instances.read(key);
  const growth = new GrowthObserver(command.machine.instance);
  const finding = rehearse(
    command,
    createRehearsal(core, ({ fields: { log }, timers }) =>
      createsEntity || !log ? Infinity : growth.countBytes(log, timers.requestedArguments),
    ),
    growth,
  );
  if (finding || !instances.keys || key === undefined) return finding ?? UNKNOWN;

  const copy = instances.keys.copy(key);
  const bytesBefore = createsEntity ? 0 : weighAtOnce(copy);
  const rehearsal = createRehearsal(
    core,
    (change) => weighAtOnce(copy) + countRequestedBytes(change) - bytesBefore,
  );
  const onCopy = new Command(core, position).admit(bound, key, args);
  onCopy.machine = copy;
  return rehearse(onCopy, rehearsal) ?? UNKNOWN;
}

/**
 * Adds up the growth of all instances that a command changes.
 *
 * @param measure Returns the growth of the first instance, without its tables.
 */
function createRehearsal(
  { machines }: ReplicaCore,
  measure: (command: InstanceChange) => number,
): Rehearsal<Finding> {
  /** Lacks new entities, which always count as growth. */
  const bytesBefore = new Map<RegisteredMachine, number>();
  const measureNested = (command: InstanceChange): number =>
    weighAtOnce(command.machine) +
    countRequestedBytes(command) -
    (bytesBefore.get(command.machine) ?? -Infinity);
  return {
    onJoined(entity) {
      const { id, key = '' } = entity;
      if (machines.getInstances(id).keys?.visit(key).exists) bytesBefore.set(entity, weighAtOnce(entity));
    },
    inspect({ first, instances }) {
      let addedBytes = 0;
      for (const command of instances) {
        if (command.isDestroyed) continue;
        const fieldBytes = command === first ? measure(command) : measureNested(command);
        addedBytes += fieldBytes + (command.tables?.addedBytes ?? 0);
      }
      return addedBytes > 0 ? ADDS_DATA : ADDS_NOTHING;
    },
  };
}

function countRequestedBytes({ timers }: InstanceChange): number {
  return timers.requestedArguments.reduce((sum, { length }) => sum + length, 0);
}
