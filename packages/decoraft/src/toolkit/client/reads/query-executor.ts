import {
  afterEventLoopTurn,
  DecoraftError,
  getErrorMessageWithoutCode,
  hasCode,
  isOutOfService,
  NO_BYTES,
  type Resolvers,
  Semaphore,
  sleep,
} from '../../base/index.js';
import {
  type BatchResponse,
  CONSISTENCIES,
  createNotReadyError,
  encodeQuery,
  GROUP_METHOD,
  isNotReady,
  isConsistency,
  isEntityMissing,
  MAX_BATCH_CALLS,
  type Reply,
} from '../../protocol/index.js';
import { methodId } from '../../rpc/index.js';
import type { CallOrder } from '../connection/call-order.js';
import type { CallArguments } from '../connection/contracts.js';
import {
  addOperationNames,
  awaitRoute,
  callGroup,
  createCallArguments,
  createNotHostedError,
  deliverReply,
  describeCause,
  describeTimeLimit,
  encodeCall,
  fitsBatch,
  getReplyError,
  type GroupCallContext,
  isServiceMissing,
  leaveNode,
  type MachineCall,
  type KeyRouter,
} from '../connection/group-call.js';
import type { Route } from '../connection/nodes.js';
import { type CallOptions, isSameMetadata } from '../connection/options.js';
import {
  getRequestOptions,
  isOverloaded,
  type RetryAttempt,
  retryCall,
  type RetryOutcome,
} from '../connection/retry.js';

const QUERY = methodId(GROUP_METHOD.query);
const NOTHING_SEEN = { cluster: 0, index: 0 };
/** The most retries in flight of requests that an overloaded node has refused. */
const MAX_REPEATS = 16;

interface PendingQuery {
  readonly call: MachineCall;
  readonly args: CallArguments;
  readonly resolvers: Resolvers;
  /** Set if the last node was not ready for this query, or its build cannot run it. */
  refusal: DecoraftError | undefined;
}

/** Queries of one event loop turn with equal options. They share their requests, retries and deadline. */
interface QueryBatch {
  readonly options: CallOptions;
  /** The queries without a result. */
  queries: PendingQuery[];
  /** Size of their arguments. */
  bytes: number;
  /** The most queries in one request; lowered if a node is overloaded. */
  maxCalls: number;
  /** The number of attempts that an overloaded node has refused. */
  overloadCount: number;
  /** The latest of those refusals. */
  overload?: DecoraftError;
}

/** Runs queries on machines and status requests to nodes. Neither is logged, so retries are safe. */
export class QueryExecutor {
  readonly #caller: GroupCallContext;
  readonly #router: KeyRouter<QueryExecutor>;
  readonly #order: CallOrder;
  /** The batches of this event loop turn. Only the last batch takes more queries. */
  readonly #batches: QueryBatch[] = [];
  readonly #repeats = new Semaphore(MAX_REPEATS);

  constructor(caller: GroupCallContext, router: KeyRouter<QueryExecutor>, order: CallOrder) {
    this.#caller = caller;
    this.#router = router;
    this.#order = order;
  }

  /** Encodes the arguments now, and sends the query once the earlier commands to its entity have settled. */
  query(call: MachineCall, options: CallOptions, resolvers: Resolvers): void {
    const query = { call, args: createCallArguments(this.#caller, call), resolvers, refusal: undefined };
    this.#order.addQuery(call, options, resolvers, (remaining) => this.#add(query, remaining));
  }

  #add(query: PendingQuery, options: CallOptions): void {
    const { length } = query.args.bytes;
    let batch = this.#batches.at(-1);
    if (!batch) afterEventLoopTurn(() => this.#flush());
    if (
      !batch ||
      !areEqual(batch.options, options) ||
      !fitsBatch(batch.queries.length + 1, batch.bytes + length)
    ) {
      this.#batches.push(
        (batch = { options, queries: [], bytes: 0, maxCalls: MAX_BATCH_CALLS, overloadCount: 0 }),
      );
    }
    batch.queries.push(query);
    batch.bytes += length;
  }

  /** Sends a request to one node, or to any connected one. */
  async callNode(
    address: string | undefined,
    method: number,
    what: string,
    options: CallOptions = {},
    payload: Uint8Array = NO_BYTES,
  ): Promise<Uint8Array> {
    const { nodes, ports, service, user } = this.#caller;
    return retryCall(
      ports,
      options,
      async (attempt) => {
        const { signal } = attempt;
        const routing = address === undefined ? nodes.toAny(signal) : nodes.to(address, signal);
        const route = await awaitRoute(this.#caller, attempt, routing);
        try {
          return await route.channel.call(service, method, payload, getRequestOptions(ports, attempt, user));
        } catch (thrown) {
          if (address !== undefined) throw thrown;
          if (isOutOfService(thrown)) throw leaveNode(nodes, route.address, thrown);
          throw isServiceMissing(thrown) ? createNotHostedError(nodes, route.address, thrown) : thrown;
        }
      },
      (outcome) => createQueryError(what, options, outcome),
    );
  }

  #flush(): void {
    for (const batch of this.#batches.splice(0)) void this.#run(batch);
  }

  /** Retries until every query of the batch has settled. Never rejects. */
  async #run(batch: QueryBatch): Promise<void> {
    const { options } = batch;
    let failure: RetryOutcome | undefined;
    try {
      await retryCall(
        this.#caller.ports,
        options,
        (attempt) => (batch.overload ? this.#repeat(batch, attempt) : this.#attempt(batch, attempt)),
        (outcome) => createQueryError('query', options, (failure = outcome)),
      );
    } catch (thrown) {
      for (const { call, refusal, resolvers } of batch.queries) {
        const error =
          failure && (refusal ?? createQueryError(`${call.machine}.${call.name}`, options, failure));
        resolvers.reject(addOperationNames(error ?? thrown, call));
      }
    }
  }

  /** Retries after an overload. Takes a slot first, so that thousands of batches do not all retry at once. */
  async #repeat(batch: QueryBatch, attempt: RetryAttempt): Promise<void> {
    const { clock, closed } = this.#caller.ports;
    const leftMs = attempt.deadlineMs! - clock.monotonicMs();
    // Send nothing just before the deadline: the result would come too late, and only add to the load.
    const hasTime = leftMs > (batch.overload?.retryAfterMs ?? 0);
    if (!hasTime || !(await this.#repeats.take(clock, leftMs / 2, attempt.signal))) {
      batch.overloadCount += 1;
      throw batch.overload;
    }
    try {
      await this.#attempt(batch, attempt);
      this.#repeats.release();
    } catch (thrown) {
      // A refusal may be immediate, so the slot stays taken for the pause that the node has requested.
      const { retryAfterMs = 0 } = DecoraftError.from(thrown);
      void sleep(clock, retryAfterMs, closed).then(() => this.#repeats.release());
      throw thrown;
    }
  }

  async #attempt(batch: QueryBatch, attempt: RetryAttempt): Promise<void> {
    const { nodes, seen } = this.#caller;
    const { consistency = 'linearizable', readToken } = batch.options;
    if (!isConsistency(consistency)) {
      const message = `consistency must be one of ${CONSISTENCIES.join(', ')}, got ${String(consistency)}`;
      throw new DecoraftError('InvalidArgument', message);
    }
    const observed = readToken === undefined ? NOTHING_SEEN : seen.read(readToken);
    // Overloads do not count: failures send queries to the leader, and `isRetry` makes nodes run them with
    // costly protection against crashes.
    const failureCount = attempt.number - batch.overloadCount;
    const send = (route: Route, queries: readonly PendingQuery[]): Promise<BatchResponse> => {
      const payload = encodeQuery({
        calls: queries.map(({ args, call }) => encodeCall(call, args)),
        consistency,
        cluster: seen.cluster || observed.cluster,
        minIndex: Math.max(seen.value, observed.index),
        isRetry: failureCount > 0,
      });
      return callGroup(this.#caller, route, QUERY, payload, attempt);
    };
    // After two nodes that lag behind, try the leader, which never does.
    const needsLeader = consistency === 'lease' || failureCount >= 2;
    const connect = (): Promise<Route> =>
      needsLeader ? nodes.toLeader(attempt.signal) : nodes.toAny(attempt.signal);
    const connected = needsLeader ? nodes.connectedLeader : nodes.findConnected();
    let route = connected ?? (await awaitRoute(this.#caller, attempt, connect()));
    for (const refused: string[] = []; ;) {
      try {
        return await this.#queryNode(batch, route, send, attempt);
      } catch (thrown) {
        if (isOverloaded(thrown)) {
          batch.overloadCount += 1;
          batch.overload = DecoraftError.from(thrown);
          batch.maxCalls = Math.ceil(Math.min(batch.maxCalls, batch.queries.length) / 4);
        }
        refused.push(route.address);
        const other = needsOtherBuild(thrown) && (await nodes.toOther(refused));
        if (!other) throw thrown;
        route = other;
      }
    }
  }

  /**
   * Sends requests to one node until it has answered or refused every query; usually one is enough.
   *
   * @throws DecoraftError The first refusal, if there is any.
   */
  async #queryNode(
    batch: QueryBatch,
    route: Route,
    send: (route: Route, queries: readonly PendingQuery[]) => Promise<BatchResponse>,
    { deadlineMs }: RetryAttempt,
  ): Promise<void> {
    const { nodes, ports, seen } = this.#caller;
    for (const query of batch.queries) query.refusal = undefined;
    while (batch.queries.length > 0) {
      const { refusal } = batch.queries[0]!;
      if (refusal) throw refusal;
      const { cluster, leaderAddress, replies } = await send(route, batch.queries.slice(0, batch.maxCalls));
      seen.note({ cluster, index: replies[0]!.index });
      nodes.noteLeader(leaderAddress);
      let options: CallOptions | undefined;
      const follow = (query: PendingQuery, error: DecoraftError): boolean => {
        const moved = this.#router.follow(error, query.call);
        if (!moved) return false;
        options ??= { ...batch.options, timeoutMs: Math.max(1, deadlineMs! - ports.clock.monotonicMs()) };
        this.#router.find(moved).#add({ ...query, call: moved }, options);
        return true;
      };
      batch.queries = batch.queries.filter((query, at) => !settle(query, replies[at], follow));
      batch.queries.sort((left, right) => Number(!!left.refusal) - Number(!!right.refusal));
    }
  }
}

/**
 * Passes a reply to its caller. Returns false if the query must be sent again, to this node or to another.
 *
 * @param follow Returns true if it has passed the query to another group.
 */
function settle(
  query: PendingQuery,
  reply: Reply | undefined,
  follow: (query: PendingQuery, error: DecoraftError) => boolean,
): boolean {
  if (!reply) return false;
  const error = getReplyError(reply);
  if (error && follow(query, error)) return true;
  if (error && query.args.adapt(error)) return false;
  query.refusal = error && toRefusal(error);
  if (!query.refusal) deliverReply(reply, query.call, query.resolvers);
  return !query.refusal;
}

/** Returns `undefined` unless another node, or a later attempt, may have a result. */
function toRefusal(error: DecoraftError): DecoraftError | undefined {
  if (!isNotReady(error)) return needsOtherBuild(error) ? error : undefined;
  return error.code === 'Unavailable' ? error : createNotReadyError(getErrorMessageWithoutCode(error));
}

function areEqual(one: CallOptions, other: CallOptions): boolean {
  return (
    one.consistency === other.consistency &&
    one.readToken === other.readToken &&
    one.timeoutMs === other.timeoutMs &&
    one.signal === other.signal &&
    isSameMetadata(one.metadata, other.metadata)
  );
}

/** Whether the node lacks the machine, query or a parameter. A query's own errors are `CommandRejected`. */
function needsOtherBuild(thrown: unknown): boolean {
  return hasCode(thrown, 'NotFound', 'Unimplemented', 'SchemaMismatch') && !isEntityMissing(thrown);
}

function createQueryError(what: string, options: CallOptions, outcome: RetryOutcome): DecoraftError {
  if (outcome.kind === 'failed') return outcome.lastError;
  const cause = outcome.lastError;
  if (cause?.code === 'Overloaded') {
    const message = `${what}: overloaded, no response ${describeTimeLimit(options)}: ${getErrorMessageWithoutCode(cause)}`;
    return new DecoraftError('Overloaded', message, { cause, data: cause.data });
  }
  const code = cause?.code === 'DeadlineExceeded' ? 'DeadlineExceeded' : 'Unavailable';
  return new DecoraftError(
    code,
    `${what}: no response ${describeTimeLimit(options)}${describeCause(cause)}`,
    { cause },
  );
}
