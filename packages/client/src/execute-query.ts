import { getErrorMessageWithoutCode } from '@decoraft/base';
import {
  CONSISTENCIES,
  type Consistency,
  DecoraftError,
  encodeQuery,
  GROUP_METHOD,
  isConsistency,
  isOutOfService,
  type Reply,
} from '@decoraft/protocol';
import { methodId } from '@decoraft/rpc';
import type { CallArguments } from './contracts.js';
import {
  addOperationNames,
  callGroup,
  createCallArguments,
  createNotHostedError,
  describeCause,
  describeTimeLimit,
  getOperationIds,
  getReplyError,
  getReplyValue,
  type GroupCallContext,
  isServiceMissing,
  leaveNode,
  type MachineCall,
} from './group-call.js';
import type { Route } from './nodes.js';
import type { CallOptions } from './options.js';
import { retry, type RetryAttempt, type RetryOutcome, withTimeLimit } from './retry.js';

const QUERY = methodId(GROUP_METHOD.query);
const NO_ARGUMENTS = new Uint8Array(0);
const NOTHING_SEEN = { cluster: 0, index: 0 };

/** Runs queries on machines and status requests to nodes. Neither is logged, so both can be retried freely. */
export class QueryExecutor {
  readonly #caller: GroupCallContext;

  constructor(caller: GroupCallContext) {
    this.#caller = caller;
  }

  async query(call: MachineCall, options: CallOptions, consistency: Consistency): Promise<unknown> {
    if (!isConsistency(consistency)) {
      const message = `consistency must be one of ${CONSISTENCIES.join(', ')}, got ${String(consistency)}`;
      throw new DecoraftError('InvalidArgument', message);
    }
    const { seen } = this.#caller;
    const observed = options.token === undefined ? NOTHING_SEEN : seen.read(options.token);
    const args = createCallArguments(this.#caller, call);
    const encode = (): Uint8Array =>
      encodeQuery({
        consistency,
        ...getOperationIds(call),
        cluster: seen.cluster || observed.cluster,
        minIndex: Math.max(seen.value, observed.index),
        args: args.bytes,
      });
    try {
      const reply = await retry(
        this.#caller.ports,
        options,
        (attempt) => this.#queryOnce(encode, args, consistency, attempt),
        (outcome) => createQueryError(`${call.machine}.${call.name}`, options, outcome),
      );
      return getReplyValue(reply);
    } catch (thrown) {
      throw addOperationNames(thrown, call);
    }
  }

  /** Sends a request without arguments to one node, or to any connected one. */
  async callNode(
    address: string | undefined,
    method: number,
    what: string,
    options: CallOptions = {},
  ): Promise<Uint8Array> {
    const { nodes, ports, service } = this.#caller;
    return retry(
      ports,
      options,
      async ({ metadata, signal, timeoutMs }) => {
        const route = await (address === undefined
          ? nodes.toAny(signal)
          : withTimeLimit(
              ports,
              { timeoutMs },
              nodes.to(address, signal),
              () => new DecoraftError('Unavailable', `cannot connect to ${address}`),
            ));
        try {
          return await route.channel.call(service, method, NO_ARGUMENTS, { timeoutMs, signal, metadata });
        } catch (thrown) {
          if (address !== undefined) throw thrown;
          if (isOutOfService(thrown)) throw leaveNode(nodes, route.address, thrown);
          throw isServiceMissing(thrown) ? createNotHostedError(nodes, route.address, thrown) : thrown;
        }
      },
      (outcome) => createQueryError(what, options, outcome),
    );
  }

  async #queryOnce(
    encode: () => Uint8Array,
    args: CallArguments,
    consistency: Consistency,
    attempt: RetryAttempt,
  ): Promise<Reply> {
    const { nodes, seen } = this.#caller;
    // After two nodes that lag behind, try the leader, which never does.
    const needsLeader = consistency === 'lease' || attempt.number >= 2;
    const route = await (needsLeader ? nodes.toLeader(attempt.signal) : nodes.toAny(attempt.signal));
    const query = async (to: Route): Promise<Reply> => {
      const reply = await callGroup(this.#caller, to, QUERY, encode(), attempt);
      const error = getReplyError(reply);
      if (args.adapt(error)) return query(to);
      seen.note(reply);
      nodes.noteLeader(reply.leaderAddress);
      if (error && needsOtherBuild(error)) throw error;
      return reply;
    };
    return nodes.tryInTurn(route, query, needsOtherBuild);
  }
}

/** Whether the node lacks the machine, the query or a parameter. Errors of the query itself are `CommandRejected`. */
function needsOtherBuild(thrown: unknown): boolean {
  return ['NotFound', 'Unimplemented', 'SchemaMismatch'].includes(DecoraftError.from(thrown).code);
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
