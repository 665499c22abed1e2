/** The steps that edits and imports share. Both write to an instance without a command of its class. */
import { ADMIN_ROLE, type CheckAccess, DecoraftError, type Principal } from '../../../base/index.js';
import {
  type Call,
  isWorkflow,
  machineId,
  type MachineId,
  type Outcome,
  type SessionId,
} from '../../../protocol/index.js';
import { toErrorOutcome } from '../../entry/entry-result.js';
import type { CommandPosition } from '../../entry/position.js';
import { decodeCall, getOperation } from '../../machines/decode-call.js';
import type { ActivatedOperations } from '../../machines/machine-versions.js';
import type { CallTable, RegisteredMachine } from '../../machines/registration.js';
import type { ReplicaCore } from '../../replica/replica-core.js';

export const UPGRADE_UNFINISHED =
  'the cluster has not finished its upgrade of Decoraft; see `decoraft status`';

interface Operator {
  readonly session: SessionId | undefined;
  readonly principal: Principal | undefined;
}

/** @throws DecoraftError `PermissionDenied` unless the caller is an administrator. */
export function authorizeOperator(
  { codec }: ReplicaCore,
  table: CallTable,
  call: Call,
  checkAccess: CheckAccess | undefined,
): void {
  const { name: method } = getOperation('cmd', table, call);
  checkAccess?.([ADMIN_ROLE], { kind: 'cmd', target: table.name, method }, () =>
    decodeCall('cmd', table, call, { codec }),
  );
}

/** These calls are logged with names, so only the names that the group has activated may count. */
export function findActivatedId({ machines }: ReplicaCore, name: string): MachineId {
  const hash = machineId(name);
  return machines.activations.ofName(hash)?.activated.machine ?? hash;
}

/** Returns the reason why an operator cannot write the fields of a machine. */
export function findWriteObstacle({
  isTransactional,
  name,
  table,
}: Pick<RegisteredMachine, 'isTransactional' | 'name' | 'table'>): string | undefined {
  if (name.startsWith('decoraft.') || !isTransactional || isWorkflow(table))
    return 'Decoraft manages its state';
  return table.state ? undefined : 'its class stores no typed fields';
}

/** Like {@link findWriteObstacle}, but an import can also replace a collection. */
export function findImportObstacle(machine: Pick<RegisteredMachine, 'name' | 'table'>): string | undefined {
  return findWriteObstacle({ name: machine.name, table: machine.table, isTransactional: true });
}

/** @throws DecoraftError `NotFound` unless the group has activated this name. */
export function findActivated({ machines }: ReplicaCore, name: string): ActivatedOperations {
  const table = machines.activations.ofName(machineId(name));
  if (table) return table;
  const names = machines.activations.listed.map((each) => each.name).join(', ');
  throw new DecoraftError('NotFound', `the group runs no machine ${name}; it has ${names}`);
}

export interface ImportTargetMachine {
  readonly machine: RegisteredMachine;
  readonly table: ActivatedOperations;
}

/** @throws DecoraftError `InvalidArgument` if the machine takes no import; like {@link findActivated}. */
export function findImportTarget(core: ReplicaCore, name: string): ImportTargetMachine {
  const table = findActivated(core, name);
  const { active: machine } = core.machines.find(table.activated.machine)!;
  const obstacle = findImportObstacle(machine);
  const refuse = (reason: string): DecoraftError =>
    new DecoraftError('InvalidArgument', `${name} takes no import, because ${reason}`);
  if (obstacle) throw refuse(`${obstacle}; call its commands`);
  if (!machine.isTransactional && !core.semantics.imports.takesWholes) throw refuse(UPGRADE_UNFINISHED);
  return { machine, table };
}

/** Runs `write` as the next command of the entry. It returns the encoded result. */
export function runIntervention(
  { codec, commands, options }: ReplicaCore,
  call: Call,
  { principal, session }: Operator,
  write: (position: CommandPosition) => Uint8Array,
): Outcome {
  // Without a session, so that the end of the operator's session calls no `sessionEnded()` of the entity.
  const position = commands.nextPosition(undefined, principal);
  let outcome: Outcome;
  try {
    outcome = { kind: 'value', value: write(position) };
  } catch (thrown) {
    outcome = toErrorOutcome(codec, thrown);
  }
  options.onCommand?.(call, { ...position, session }, outcome);
  return outcome;
}
