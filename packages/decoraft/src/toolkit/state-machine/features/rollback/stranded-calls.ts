/** Finds the waiting timers and messages whose command or arguments the release after a rollback does not accept. */
import {
  type Call,
  getContractHash,
  type MachineDefinition,
  type MachineId,
  type StrandedCalls,
} from '../../../protocol/index.js';
import { decodeCall } from '../../machines/decode-call.js';
import { type ActivatedOperations, toActivatedOperations } from '../../machines/machine-versions.js';
import { getKind } from '../../messages/message.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { Timer } from '../../timers/timers.js';

interface EntityTimers {
  scanTimers(): Iterable<readonly (Timer & { readonly key: string })[]>;
}

type SearchedReplica = ReplicaCore & {
  readonly entities: { readonly stores: ReadonlyMap<MachineId, EntityTimers> };
};

interface WaitingCall extends Call, Pick<StrandedCalls, 'dueMs' | 'kind'> {
  readonly key?: string | undefined;
}

/** Whether a switch to this release needs a search. Most releases only change the bodies of commands. */
export function mayStrandCalls(replica: ReplicaCore, definition: MachineDefinition): boolean {
  return findChangedCommands(replica, toActivatedOperations(definition)).size > 0;
}

/**
 * Yields each stranded call, and `undefined` after any other small piece of work. So the caller can pause or end the
 * search at any time. Changes nothing, and runs no code of the user.
 */
export function* searchStrandedCalls(
  replica: SearchedReplica,
  targets: readonly MachineDefinition[],
): Generator<StrandedCalls | undefined, void> {
  for (const target of targets.map(toActivatedOperations)) {
    const changed = findChangedCommands(replica, target);
    for (const call of scanWaitingCalls(replica, target.activated.machine)) {
      const command = call && changed.get(call.operation);
      if (!call || command === undefined || accepts(replica, target, call)) {
        yield undefined;
        continue;
      }
      const { dueMs, key, kind } = call;
      const { application, name: machine } = target;
      yield { application, machine, command, kind, count: 1, dueMs, keys: key === undefined ? [] : [key] };
    }
  }
}

/** Returns the names of the active commands that `target` lacks or declares with other types, by their IDs. */
function findChangedCommands(
  { machines }: ReplicaCore,
  target: ActivatedOperations,
): ReadonlyMap<number, string> {
  const changed = new Map<number, string>();
  const active = machines.activations.of(target.activated.machine);
  if (!active) return changed;
  for (const [id, operation] of active.operations) {
    const earlier = target.operations.get(id);
    const isSame =
      earlier && getContractHash(earlier, target.types) === getContractHash(operation, active.types);
    if (operation.kind === 'cmd' && !isSame) changed.set(id, operation.name);
  }
  return changed;
}

function* scanWaitingCalls(
  { entities, messages, timers }: SearchedReplica,
  machine: MachineId,
): Generator<WaitingCall | undefined, void> {
  const { mailboxes } = messages.state;
  for (const { letters } of mailboxes.listAll()) {
    for (const { message } of letters.toArray()) {
      const kind = message.reply ? 'step' : getKind(message);
      yield message.machine === machine ? { ...message, kind, dueMs: message.timeMs } : undefined;
    }
  }
  const ofSingleMachine = timers.all().find((each) => each.machine === machine)?.waiting ?? [];
  for (const ofInstance of entities.stores.get(machine)?.scanTimers() ?? [ofSingleMachine]) {
    for (const timer of ofInstance) yield { ...timer, kind: 'timer' };
    yield undefined;
  }
}

function accepts({ codec }: ReplicaCore, target: ActivatedOperations, call: Call): boolean {
  // This check spares the cost of an error in the common case.
  if (!target.operations.has(call.operation)) return false;
  try {
    decodeCall('cmd', target, call, { codec, ignoresContract: true });
    return true;
  } catch {
    return false;
  }
}
