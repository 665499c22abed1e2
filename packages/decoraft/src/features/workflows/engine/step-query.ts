/** Runs the `@qry` method of a query step. Only a leader does that, outside of the log. */
import {
  DecoraftError,
  getDetail,
  getErrorMessageWithoutCode,
  hasCode,
  type Principal,
} from '../../../toolkit/base/index.js';
import { isIndex, LIST_KEYS, machineId, operationId } from '../../../toolkit/protocol/index.js';
import type { BoundOperation } from '../../../toolkit/state-machine/instances/operation.js';
import {
  AccessUndeclared,
  isDeliberate,
  wrapsBug,
} from '../../../toolkit/state-machine/supervision/replies.js';
import { CallFailed } from '../../../toolkit/state-machine/supervision/user-calls.js';
import type { ReplicaCore } from '../../../toolkit/state-machine/replica/replica-core.js';
import { findBug } from '../../../toolkit/state-machine/fields/bugs.js';
import { encodeErrorReply, HopelessStep } from './hopeless-step.js';
import type { ServiceCall } from './journal.js';
import type { StepReply } from './step-replies.js';

export interface StepQuery extends NonNullable<ServiceCall['query']> {
  /** The encoded list of arguments, without the key. */
  readonly args: Uint8Array;
  /** The starter of the run. `undefined` without authentication. */
  readonly principal: Principal | undefined;
}

/** See `Workflows.query`. */
export function runStepQuery(core: ReplicaCore, query: StepQuery): StepReply {
  const { codec, queries } = core;
  const { args, key } = query;
  const bound = findQuery(core, query);
  const allArgs = key === undefined ? args : codec.encode([key, ...(codec.decode(args) as unknown[])]);
  try {
    return { kind: 'value', data: queries.runDelegated(bound, allArgs, query) };
  } catch (thrown) {
    const error = DecoraftError.from(thrown);
    // The method may have called a machine that is not deployed yet.
    if (hasCode(error.cause, 'Unavailable')) throw error;
    if (!isDeliberate(error) || wrapsBug(error)) throw toHopelessStep(error) ?? error;
    return encodeErrorReply(error, 'refused', (value) => codec.encode(value));
  }
}

function findQuery({ dispatcher, machines }: ReplicaCore, query: StepQuery): BoundOperation {
  const { args, firstName, key, machine: name } = query;
  const call = machines.translate({ machine: machineId(name), operation: operationId(firstName), args });
  const machine = machines.find(call.machine);
  if (!machine || machines.isRemoved(call.machine) || name.startsWith('decoraft.'))
    throw new HopelessStep('refused', `this group has no machine ${name}; correct the name, or register it`);
  const operation = machine.active.operations.get(call.operation);
  if (!operation && machine.newest.operations.has(call.operation))
    throw new DecoraftError('Unavailable', `the release of ${name} with ${firstName} is not active yet`);
  if (operation?.kind !== 'qry' || isIndex(operation) || operation.id === LIST_KEYS.id)
    throw new HopelessStep('refused', `machine ${name} has no @qry ${firstName}`);
  const bound = dispatcher.resolve('qry', call);
  if (bound.instances.keys && key === undefined)
    throw new HopelessStep('refused', `${name} has entities; pass a key`);
  if (!bound.instances.keys && key !== undefined)
    throw new HopelessStep('refused', `${name} is a single machine; omit the key`);
  return bound;
}

/** Returns `undefined` if another attempt may succeed. */
function toHopelessStep(error: DecoraftError): HopelessStep | undefined {
  const bug = findBug(error);
  if (bug) return new HopelessStep('refused', `the query has thrown a ${bug.constructor.name}`, error);
  if (hasCode(error, 'InvalidArgument'))
    return new HopelessStep('refused', 'an argument or the result is not data of the declared type', error);
  // A query that ends its process cannot report its fault. An attempt after the refusal would end it again.
  const hasFault = error instanceof CallFailed || getDetail(error, 'hasEndedProcess') === true;
  if (error instanceof AccessUndeclared || hasFault)
    return new HopelessStep('refused', getErrorMessageWithoutCode(error));
  return undefined;
}
