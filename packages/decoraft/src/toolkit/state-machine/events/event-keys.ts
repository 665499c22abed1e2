/** The key of an event names its machine, its operation and its parameters. */
import { DecoraftError } from '../../base/index.js';
import {
  canonicalKey,
  checkArguments,
  type MachineId,
  MAX_SUBSCRIPTION_ARGUMENT_BYTES,
  type OperationId,
  parseCanonicalKey,
} from '../../protocol/index.js';
import type { StateMachine } from '../api/machine.js';
import type { RegisteredMachine } from '../machines/registration.js';
import { getOriginal } from '../machines/released-instance.js';

/**
 * Returns the key of an event with its parameters.
 *
 * @throws DecoraftError `InvalidArgument` if a parameter is not data.
 */
export function subscriptionKey(
  machine: MachineId,
  operation: OperationId,
  parameters: readonly unknown[],
): string {
  return `${eventPrefix(machine, operation)}${canonicalKey(parameters)}`;
}

/** Returns the machine and the event of a {@link subscriptionKey}, or of its prefix. */
export function parseEventPrefix(key: string): {
  readonly machine: MachineId;
  readonly operation: OperationId;
} {
  const slash = key.indexOf('/');
  const machine = Number(key.slice(0, slash));
  const operation = Number(key.slice(slash + 1, key.indexOf('/', slash + 1)));
  return { machine: machine as MachineId, operation: operation as OperationId };
}

/** Returns the parameters of a {@link subscriptionKey}. */
export function parseEventParameters(key: string): readonly unknown[] {
  return parseCanonicalKey(key.slice(getEventPrefix(key).length)) as readonly unknown[];
}

/** @throws DecoraftError `InvalidArgument` if the encoded parameters of a new subscription are too large. */
export function checkSubscriptionBytes(where: string, bytes: number): void {
  if (bytes <= MAX_SUBSCRIPTION_ARGUMENT_BYTES) return;
  const message = `the parameters have ${bytes} bytes, but a subscription allows ${MAX_SUBSCRIPTION_ARGUMENT_BYTES}`;
  throw new DecoraftError('InvalidArgument', `${where}: ${message}; select by a shorter key`);
}

/** The prefix that the keys of one event share. */
export function eventPrefix(machine: MachineId, operation: OperationId): string {
  return `${machine}/${operation}/`;
}

/** Returns the event prefix of a key. */
export function getEventPrefix(key: string): string {
  return key.slice(0, key.indexOf('/', key.indexOf('/') + 1) + 1);
}

/** Selects an event within the process of a replica. */
export interface EventSelection {
  /** The registered name or the registered instance. */
  readonly machine: string | StateMachine;
  readonly event: string;
  readonly parameters: readonly unknown[];
}

/**
 * Returns the key that subscriptions to the event have.
 *
 * @throws DecoraftError `NotFound`, `Unimplemented` or `InvalidArgument`
 */
export function selectEvent(
  registered: Iterable<RegisteredMachine>,
  { event, machine, parameters }: EventSelection,
): string {
  if (typeof machine !== 'string' && (typeof machine !== 'object' || machine === null)) {
    throw new DecoraftError(
      'InvalidArgument',
      `observe: machine must be a registered machine or its name, got ${String(machine)}`,
    );
  }
  const found = [...registered].find(({ instance, name }) =>
    [name, instance, getOriginal(instance)].includes(machine),
  );
  if (!found) {
    const message = typeof machine === 'string' ? machine : `of class ${machine.constructor.name}`;
    throw new DecoraftError('NotFound', `no machine ${message} is registered on this node`);
  }
  const { id, name, operations, types } = found;
  const operation = [...operations.values()].find((one) => one.kind === 'sub' && one.name === event);
  if (!operation) throw new DecoraftError('Unimplemented', `machine ${name} has no @sub ${event}`);
  const declared = checkArguments(operation, types, parameters, `${name}.${event}`);
  return subscriptionKey(id, operation.id as OperationId, declared);
}
