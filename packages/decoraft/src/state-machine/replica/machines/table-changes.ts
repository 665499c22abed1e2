/**
 * Compares the table that a group has activated with another one. An activation ends the time in which the
 * previous build can start, so a group activates as late as it can: additions only when a call uses one.
 */
import { DecoraftError } from '../../../base/index.js';
import {
  type Call,
  type Contract,
  createCallAdapter,
  createContract,
  describeDifference,
  findArgumentDifferences,
  findChangedParts,
  findResultDifferences,
  getContractHash,
  INDEX_PART,
  isSameState,
  type Operation,
} from '../../../protocol/index.js';
import type { ValueCodec } from '../../api/machine.js';
import { decodeCall } from '../calls/decode-call.js';
import type { MachineUpgraded } from '../entry-result.js';
import type { ActivatedOperations, ActivatedVersions } from './machine-versions.js';
import type { CallTable, RegisteredMachine } from './registration.js';

export function describeUpgrade(
  before: ActivatedOperations | undefined,
  after: ActivatedOperations,
  index: number,
): MachineUpgraded {
  return {
    kind: 'machine-agreed',
    index,
    machine: after.name,
    from: before?.activated.version,
    to: after.activated.version,
    release: after.release,
    hasNewBehaviour:
      before !== undefined && (before.behaviour !== after.behaviour || before.release > after.release),
  };
}

/**
 * Whether the activation of a class can wait for a call that needs it. A new field cannot: any command may
 * write to it, and that write would be lost. Another type of result cannot either: clients must compare their
 * contracts with it. Nor can a new index, whose build begins then.
 */
export function canWaitForUse(activated: ActivatedOperations, own: RegisteredMachine): boolean {
  // A correction must end a rollback, even if it has the code that already runs.
  if (activated.rolledBackFrom) return false;
  if (activated.fields?.join() !== own.table.fields?.join()) return false;
  const added = findChangedParts(own.table.code?.fingerprint, activated.code?.fingerprint);
  if (added.some((part) => part.startsWith(INDEX_PART))) return false;
  return [...activated.operations.values()].every((before) => {
    const operation = own.operations.get(before.id);
    if (!operation || before.kind === 'qry') return true;
    const older = { operation: before, types: activated.types };
    return findResultDifferences({ operation, types: own.types }, older).length === 0;
  });
}

/**
 * Whether a build has types of fields that the group must record now. If the build has any addition, they
 * wait for its first use like everything else: only additions may store the new values.
 */
export function mustRecordTypes(
  activations: ActivatedVersions,
  build: readonly RegisteredMachine[],
): boolean {
  const isNew = ({ id, table: { state } }: RegisteredMachine): boolean => {
    const recorded = activations.of(id)?.state;
    return state !== undefined && !(recorded && isSameState(recorded, state));
  };
  return build.some(isNew) && !build.some((own) => hasAdditions(activations.of(own.id), own));
}

function hasAdditions(activated: CallTable | undefined, own: CallTable): boolean {
  if (!activated) return true;
  return [...own.operations.values()].some((operation) => {
    const before = activated.operations.get(operation.id);
    if (operation.kind === 'qry') return false;
    return !before || getContractHash(before, activated.types) !== getContractHash(operation, own.types);
  });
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
  const message = `${after.name}.${event.name} has changed: ${reason}`;
  return new DecoraftError('SchemaMismatch', `${message}; subscribe again with a newly generated client`);
}
