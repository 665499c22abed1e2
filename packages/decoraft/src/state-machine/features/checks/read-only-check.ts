import { areEqualBytes, DecoraftError, rethrowFault, withoutLimits } from '../../../base/index.js';
import type { Operation } from '../../../protocol/index.js';
import { isEvent } from '../../api/event.js';
import { memoizeOutcome } from '../../replica/calls/protect-fields.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import type { QueryVerifier } from '../../replica/registry/seams.js';
import { isState, resetMachineState } from '../../state/machine-state.js';
import { encodeForComparison, StateComparisonSampler } from './comparison-sampler.js';

/**
 * Detects queries that change their machine, and undoes the change. JavaScript cannot freeze a Map or
 * unfreeze an object, so the state is compared before and after:
 *
 * - For every query, each field: whether it exists, what it refers to, and its number of elements.
 * - For the queries that {@link StateComparisonSampler} selects, the whole encoded state.
 *
 * Not detected: changes deep in a state of more than a
 * megabyte or in a machine that streams its state, and changes that the query reverts itself.
 */
export class ReadOnlyQueryVerifier implements QueryVerifier {
  readonly #states = new StateComparisonSampler();

  run<Result>(machine: RegisteredMachine, operation: Pick<Operation, 'name'>, query: () => Result): Result {
    const fields = getFields(machine);
    const state = this.#states.maybeEncode(machine, operation.name);
    const outcome = memoizeOutcome(query);
    const changed =
      findChangedField(fields, getFields(machine)) ??
      (state && !areEqualBytes(state, encodeForComparison(machine)) && '');
    rethrowFault();
    if (changed === undefined || changed === false) return outcome();
    throw createQueryError(
      machine,
      operation,
      changed,
      withoutLimits(() => undo(machine, fields, state)),
    );
  }
}

/** The parts of a field that can be compared without visiting its contents. */
interface FieldSummary {
  readonly value: unknown;
  readonly size: number;
}

type Fields = ReadonlyMap<string, FieldSummary>;

function getFields(machine: RegisteredMachine): Fields {
  const { instance } = machine;
  const fields = new Map<string, FieldSummary>();
  for (const [name, value] of Object.entries(instance)) {
    if (isState(machine, name) && !isEvent(value)) fields.set(name, { value, size: countElements(value) });
  }
  return fields;
}

function countElements(value: unknown): number {
  // After `record['__proto__'] = map`, a record is an instance of Map whose `size` throws.
  if (value instanceof Map || value instanceof Set)
    return Object.hasOwn(Object.getPrototypeOf(value), 'constructor') ? value.size : 0;
  return Array.isArray(value) ? value.length : 0;
}

function findChangedField(before: Fields, after: Fields): string | undefined {
  for (const [name, { size, value }] of before) {
    const now = after.get(name);
    if (!now || !Object.is(now.value, value) || now.size !== size) return name;
  }
  for (const name of after.keys()) if (!before.has(name)) return name;
  return undefined;
}

/**
 * Undoes a change: restores the whole state if it was encoded, otherwise only the references in the fields.
 * Returns whether the change is undone completely.
 */
function undo(machine: RegisteredMachine, before: Fields, state: Uint8Array | undefined): boolean {
  const target = machine.instance as unknown as Record<string, unknown>;
  if (state) {
    resetMachineState(machine, state);
    return true;
  }
  for (const name of getFields(machine).keys()) if (!before.has(name)) delete target[name];
  for (const [name, { value }] of before) target[name] = value;
  return [...before].every(([, { size, value }]) => countElements(value) === size);
}

function createQueryError(
  { name }: RegisteredMachine,
  operation: Pick<Operation, 'name'>,
  field: string,
  isUndone: boolean,
): DecoraftError {
  const what = field === '' ? 'the state' : `the field ${field}`;
  const consequence = isUndone
    ? 'the change was undone'
    : 'this replica now differs from the others: fix the query and restart the node';
  const message = `${name}.${operation.name} is a query but changed ${what}; make it a @cmd or change a copy. ${consequence}`;
  return new DecoraftError('CommandRejected', message, {
    data: { machine: name, query: operation.name, field },
  });
}
