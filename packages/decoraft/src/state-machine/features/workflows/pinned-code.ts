/** A run ends on the code that it began with. Releases keep that code, as they do for old entries of the log. */
import { DecoraftError } from '../../../base/index.js';
import type { MachineId } from '../../../protocol/index.js';
import type { MachineClass } from '../../replica/machines/definition.js';
import type { MachineRegistry } from '../../replica/machines/machine-registry.js';
import { describeRecovery } from '../../replica/machines/mismatches.js';
import type { Journal } from './journal.js';

type Pin = Pick<Journal, 'code' | 'release'>;

/** The part of a fingerprint that covers the `@workflow` method, with all code that it reaches. */
const PART = 'command start';

/** Names the code that the group has activated, which is the same on all replicas. */
export function pinCode(machines: MachineRegistry, machine: MachineId): Pin {
  const { fingerprint, id } = machines.activations.of(machine)!.code!;
  return { code: fingerprint[PART]!, release: id };
}

/** @throws DecoraftError `SchemaMismatch` if this build lacks the code. That stops the replica. */
export function loadCode(machines: MachineRegistry, id: MachineId, { code, release }: Pin): MachineClass {
  const machine = machines.find(id)!;
  let cause: unknown;
  try {
    const type = machine.findCode(PART, code, release);
    if (type) return type;
  } catch (thrown) {
    cause = thrown;
  }
  const problem = `the workflow ${machine.name} has runs that began with code that this build lacks`;
  const options = { cause, data: { code: release } };
  throw (machines.missingCode = new DecoraftError(
    'SchemaMismatch',
    `${problem}; ${describeRecovery(release)}`,
    options,
  ));
}
