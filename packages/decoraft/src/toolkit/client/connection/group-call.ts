import {
  amendError,
  createRefusal,
  DecoraftError,
  type ErrorCode,
  getDetail,
  getErrorMessageWithoutCode,
  hasCode,
  isOutOfService,
  NEXT_STEP,
  type Resolvers,
  withTimeout,
  prependFrames,
} from '../../base/index.js';
import {
  type ArgumentsEncoder,
  type BatchResponse,
  type Call,
  type Contract,
  decodeResponse,
  machineId,
  MAX_BATCH_ARGUMENT_BYTES,
  MAX_BATCH_CALLS,
  type OperationId,
  type Outcome,
  type Reply,
  isEntityMissing,
} from '../../protocol/index.js';
import { decodeValue } from '../../rpc/index.js';
import { CallArguments, explainContractMismatch, type KnownContracts } from './contracts.js';
import type { LastSeenIndex } from './last-seen-index.js';
import type { NodeRouter, Route } from './nodes.js';
import { type CallOptions, DEFAULT_TIMEOUT_MS } from './options.js';
import {
  ATTEMPT_TIMEOUT_MS,
  getRequestOptions,
  isOverloaded,
  isTransient,
  type RetryAttempt,
  type RetryPorts,
} from './retry.js';

/** A call of a machine's operation, as made by generated clients. */
export interface MachineCall {
  /** The registered name of the machine. */
  readonly machine: string;
  /** The operation's stable ID. `name` is for messages only. */
  readonly operation: number;
  readonly name: string;
  readonly args: readonly unknown[];
  /** The key of the entity that is called. It selects the group after a split, and keeps calls in order. */
  readonly key?: string | undefined;
  /** The machine to which `key` belongs, if that is not `machine`, as in the calls of operators. */
  readonly keyMachine?: string | undefined;
  /** Whether the query is an index over entities, which all parts of a split group serve together. */
  readonly isIndex?: boolean | undefined;
  /** The contract that the caller was generated from. */
  readonly contract?: Contract | undefined;
  /** The generated encoder of the arguments; without one they are sent as MessagePack. */
  readonly encode?: ArgumentsEncoder | undefined;
}

/** Shared by the commands, queries and events of one cluster connection. */
export interface GroupCallContext {
  readonly nodes: NodeRouter;
  /** The ID of the group's RPC service. */
  readonly service: number;
  readonly ports: RetryPorts;
  readonly seen: LastSeenIndex;
  readonly contracts: KnownContracts;
  /** The user that `actAs` names, for `addUser`. Every request must name it. */
  readonly user?: string | undefined;
  /** Aborts at a reset. No request may follow, because the channels then belong to another user or cluster. */
  readonly ended: AbortSignal;
  /** Resets the connection if all connected nodes belong to another cluster than before. Never rejects. */
  readonly verifyCluster: () => Promise<void>;
  /** Resets the connection. Absent for the child of a split group, which has a cluster ID of its own. */
  readonly onNewCluster?: ((cluster: number) => void) | undefined;
}

/** The part of a call that selects its group after a split. */
export type CallTarget = Pick<MachineCall, 'key' | 'keyMachine' | 'machine'>;

/** Finds the counterpart of an executor in another part of a split group. */
export interface KeyRouter<Part> {
  /** Returns the executor of the group that holds the call's key, according to the routes known so far. */
  find(call: CallTarget): Part;
  /**
   * Records the child that a `Moved` error names.
   *
   * @returns The call to repeat there, with its key; `undefined` for any other error.
   */
  follow(thrown: unknown, call: MachineCall): MachineCall | undefined;
}

/** @throws DecoraftError `InvalidArgument` */
export function checkMachineName(name: unknown): void {
  if (typeof name === 'string' && name !== '') return;
  const message = `the name of a machine must be a non-empty string, got ${name === '' ? "''" : typeof name}`;
  throw new DecoraftError('InvalidArgument', `${message}; pass its key in the option machines of the nodes`);
}

export function createCallArguments({ contracts }: GroupCallContext, call: MachineCall): CallArguments {
  const { args, contract, encode, machine: target } = call;
  checkMachineName(target);
  return new CallArguments({ target, contract, encode, args }).sendTo(contracts);
}

/**
 * Returns a route for requests that only the leader can serve. Every fourth attempt goes to any node, which
 * forwards the request: the leader may be unreachable from this client.
 *
 * @param failures How often the route to the leader has failed before.
 */
export async function routeToLeader(
  nodes: NodeRouter,
  failures: number,
  signal?: AbortSignal,
): Promise<Route> {
  if (failures % 4 === 3) return nodes.toAny(signal);
  return nodes.toLeader(signal);
}

/** Waits for a route only until the call's deadline: a backoff or a connection attempt may take longer. */
export async function awaitRoute(
  { nodes, ports }: GroupCallContext,
  { deadlineMs }: RetryAttempt,
  routing: Promise<Route>,
): Promise<Route> {
  if (deadlineMs === undefined) return routing;
  return withTimeout(ports.clock, deadlineMs - ports.clock.monotonicMs(), routing, () => {
    const message = `still connecting: ${nodes.describe()}`;
    return createRefusal('Unavailable', message);
  });
}

/** Calls the group's service on one node. Failures are recorded and influence the next route. */
export async function callGroup(
  { ended, nodes, ports, service, user, verifyCluster }: GroupCallContext,
  route: Route,
  method: number,
  payload: Uint8Array,
  attempt: RetryAttempt,
): Promise<BatchResponse> {
  ended.throwIfAborted();
  const options = getRequestOptions(ports, attempt, user);
  try {
    return decodeResponse(await route.channel.call(service, method, payload, options));
  } catch (thrown) {
    const error = DecoraftError.from(thrown);
    nodes.noteError(route.address, error.message);
    if (error.code === 'ClusterMismatch') await verifyCluster();
    if (isServiceMissing(thrown)) throw createNotHostedError(nodes, route.address, thrown);
    if (isOutOfService(thrown)) throw leaveNode(nodes, route.address, thrown);
    if (isTransient(thrown) && !isOverloaded(thrown)) nodes.doubtLeader(route.address);
    if (error.code === 'DeadlineExceeded') {
      nodes.noteSilent(route.address);
      // With `actAs`, a timeout may be due to that user's quota, so it does not show a dead connection.
      const mayBeDead = user === undefined || route.channel.isSilent;
      if (mayBeDead && options.timeoutMs >= ATTEMPT_TIMEOUT_MS) nodes.doubtConnection(route);
    }
    if (getDetail(thrown, 'isCutOff') === true) nodes.noteSilent(route.address);
    nodes.noteLeader(error.leaderAddress);
    throw thrown;
  }
}

/** Whether the node does not host the group: not every node hosts every group. */
export function isServiceMissing(thrown: unknown): boolean {
  return hasCode(thrown, 'Unimplemented') && getDetail(thrown, 'isAbsent') === true;
}

/** Creates the error for {@link isServiceMissing}. Retries avoid this node for a while. */
export function createNotHostedError(nodes: NodeRouter, address: string, cause: unknown): DecoraftError {
  nodes.doubtLeader(address);
  nodes.noteSilent(address);
  const data = { appended: false };
  return new DecoraftError('Unavailable', `${address} does not host the group, or is a plain server`, {
    cause,
    data,
  });
}

/**
 * Creates the error to throw if `isOutOfService` is true. If another node is known, the error is transient
 * and the retry goes there. Otherwise it is the node's own error, because no retry can succeed.
 */
export function leaveNode(nodes: NodeRouter, address: string, cause: unknown): DecoraftError {
  const error = DecoraftError.from(cause);
  if (!nodes.noteOutOfService(address, error)) return error;
  return new DecoraftError('Unavailable', getErrorMessageWithoutCode(error), {
    cause: error,
    data: { appended: false },
  });
}

export function encodeCall(call: MachineCall, { bytes }: CallArguments): Call {
  return { machine: machineId(call.machine), operation: call.operation as OperationId, args: bytes };
}

export function fitsBatch(count: number, bytes: number): boolean {
  return count <= MAX_BATCH_CALLS && bytes <= MAX_BATCH_ARGUMENT_BYTES;
}

export function deliverReply(reply: Reply, call: MachineCall, resolvers: Resolvers): void {
  try {
    resolvers.resolve(getReplyValue(reply));
  } catch (thrown) {
    resolvers.reject(addOperationNames(thrown, call));
  }
}

/** Returns the value of a reply, or throws its error. */
export function getReplyValue({ index, outcome, term }: Reply): unknown {
  if (outcome.kind === 'value') return outcome.value.length === 0 ? undefined : decodeValue(outcome.value);
  throw toError(outcome, index, term);
}

export function getReplyError({ index, outcome, term }: Reply): DecoraftError | undefined {
  return outcome.kind === 'error' ? toError(outcome, index, term) : undefined;
}

function toError(outcome: Outcome & { readonly kind: 'error' }, index: number, term: number): DecoraftError {
  const details = outcome.data.length === 0 ? undefined : decodeValue(outcome.data);
  const data =
    typeof details === 'object' && details !== null ? { ...details, index, term } : { index, term };
  const { code, message } = outcome;
  return prependFrames(
    new DecoraftError(code, message, { data, mayHaveHappened: !isRejection(code) }),
    outcome.stack,
  );
}

/** Whether a command that has failed permanently with this code has had no effect. */
export function isRejection(code: ErrorCode): boolean {
  return code !== 'ResultTooLarge' && NEXT_STEP[code] !== 'call an operator';
}

/**
 * Names the call in an error that has only IDs, because the replica lacks the machine or operation. For
 * contract mismatches, explains the differences.
 */
export function addOperationNames(thrown: unknown, { contract, machine, name }: MachineCall): unknown {
  if (!(thrown instanceof DecoraftError)) return thrown;
  if (thrown.code === 'SchemaMismatch') return explainContractMismatch(thrown, { contract, target: machine });
  if (!hasCode(thrown, 'NotFound', 'Unimplemented') || isEntityMissing(thrown)) return thrown;
  return amendError(thrown, { prefix: `${machine}.${name}: ` });
}

/** For messages: `within 500 ms`. */
export function describeTimeLimit({ timeoutMs = DEFAULT_TIMEOUT_MS }: CallOptions): string {
  return `within ${Math.round(timeoutMs)} ms`;
}

/** For messages: the error of the last attempt in parentheses, or nothing. */
export function describeCause(cause: DecoraftError | undefined): string {
  return cause ? ` (${getErrorMessageWithoutCode(cause)})` : '';
}
