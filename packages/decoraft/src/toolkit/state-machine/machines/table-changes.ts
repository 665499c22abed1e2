/** Compares the table that a group has activated with another one. */
import { DecoraftError } from '../../base/index.js';
import {
  type Call,
  type Contract,
  createCallAdapter,
  createContract,
  describeDifference,
  findArgumentDifferences,
  findResultDifferences,
  getContractHash,
  type Operation,
} from '../../protocol/index.js';
import type { ValueCodec } from '../api/machine.js';
import { decodeCall } from './decode-call.js';
import type { MachineUpgraded } from '../entry/entry-result.js';
import type { ActivatedOperations } from './machine-versions.js';
import type { CallTable } from './registration.js';

export function describeUpgrade(
  before: ActivatedOperations | undefined,
  after: ActivatedOperations,
  index: number,
): MachineUpgraded {
  return {
    kind: 'machine-agreed',
    index,
    application: after.application,
    machine: after.name,
    from: before?.activated.version,
    to: after.activated.version,
    release: after.release,
    hasNewBehaviour:
      before !== undefined && (before.behaviour !== after.behaviour || before.release > after.release),
  };
}

/** Returns the name of a call if `own` accepts it, and its client cannot adapt it to the activated table. */
export function findFirstUse(
  activated: CallTable | undefined,
  own: CallTable,
  call: Call,
  codec: ValueCodec,
): string | undefined {
  const operation = own.operations.get(call.operation);
  if (!operation || operation.internal || operation.kind === 'qry') return undefined;
  const name = `${own.name}.${operation.name}`;
  const before = activated?.operations.get(call.operation);
  if (!activated || !before || before.internal) return name;
  if (getContractHash(before, activated.types) === getContractHash(operation, own.types)) return undefined;
  try {
    const args = decodeCall(operation.kind, own, call, { codec });
    const adapt = createCallAdapter(
      { operation, types: own.types },
      { operation: before, types: activated.types },
    );
    // An adapted call of an earlier client may have fewer arguments than a generated client sends.
    const length = Math.max(args.length, operation.parameters.length);
    return adapt(Array.from({ length }, (_, at) => args[at])) ? undefined : name;
  } catch {
    return undefined;
  }
}

/**
 * Adds the contract of this build to a `SchemaMismatch` error, as `data.next`. A client needs it if its own
 * build is newer than the activated table and older than this one.
 */
export function addNextContract(thrown: unknown, own: CallTable | undefined, call: Call): unknown {
  const operation = own?.operations.get(call.operation);
  if (
    own &&
    operation &&
    thrown instanceof DecoraftError &&
    thrown.code === 'SchemaMismatch' &&
    thrown.data
  ) {
    const next = createContract(operation, own.types);
    if ((thrown.data as { readonly contract: Contract }).contract.hash !== next.hash)
      Object.assign(thrown.data, { next });
  }
  return thrown;
}

/** Returns the error that ends the subscriptions to an event of `before`; `undefined` if they fit `after`. */
export function findEventMismatch(
  event: Operation,
  before: CallTable,
  after: ActivatedOperations,
): DecoraftError | undefined {
  const operation = after.operations.get(event.id);
  let reason = 'the event no longer exists';
  if (operation?.kind === 'sub') {
    const older = { operation: event, types: before.types };
    const newer = { operation, types: after.types };
    const [difference] = [
      ...findArgumentDifferences(older, newer),
      ...findResultDifferences(newer, older, { older: 'now', newer: 'before' }),
    ];
    if (!difference) return undefined;
    reason = describeDifference(difference);
  }
  return createChangedEventError(event, after, reason);
}

/** The properties that the parameters of an event have lost. No event matches a subscription that has one of them. */
interface LostProperties {
  readonly error: DecoraftError;
  isUsedBy(parameters: readonly unknown[]): boolean;
}

/** Returns `undefined` if `after` has all properties. The event must have passed {@link findEventMismatch}. */
export function findLostProperties(
  event: Operation,
  before: CallTable,
  after: ActivatedOperations,
): LostProperties | undefined {
  const older = { operation: event, types: before.types };
  const newer = { operation: after.operations.get(event.id)!, types: after.types };
  const [difference] = findArgumentDifferences(older, newer, {
    older: 'before',
    newer: 'now',
    keepsProperties: true,
  });
  if (!difference) return undefined;
  const adapt = createCallAdapter(older, newer);
  return {
    error: createChangedEventError(event, after, describeDifference(difference)),
    isUsedBy: (parameters) => adapt(parameters) === undefined,
  };
}

function createChangedEventError(
  event: Operation,
  after: ActivatedOperations,
  reason: string,
): DecoraftError {
  const message = `${after.name}.${event.name} has changed: ${reason}`;
  return new DecoraftError('SchemaMismatch', `${message}; subscribe again with a newly generated client`);
}
