/**
 * Serves live queries from this node's replica, without the log. A command only marks queries as outdated.
 * They run again when their client can take another item, so a slow client skips values and causes no
 * backlog.
 */
import { createRefusal, DecoraftError, NO_BYTES, onAbort, type Timer } from '../../base/index.js';
import {
  decodeLiveOpening,
  decodeQuery,
  decodeWatchRequest,
  encodeLiveOpening,
  encodeLiveUpdates,
  encodeResponse,
  getWeight,
  GROUP_METHOD,
  MAX_LIVE_ARGUMENT_BYTES,
  NOT_LOGGED,
  type Outcome,
  type WatchRequest,
} from '../../protocol/index.js';
import type { CallContext, Method } from '../../rpc/index.js';
import { measureWhenReady } from '../common/access.js';
import type { Duty } from '../duties/duty.js';
import { getStartedNode, type GroupHost } from '../node/group-host.js';
import type { RaftNode } from '../node/raft-node.js';
import type { AdmissionControllers } from './admission-controller.js';
import { type Budget, LiveStream, MAX_LIVE_QUERIES } from './live-stream.js';
import type { QueryService } from './query-service.js';
import type { ViewerBalance } from './viewer-balance.js';

/** How often permissions, the clock and the node's contact with a leader are checked. */
const CHECK_MS = 1_000;

/** Serves the RPC methods `live`, which opens a stream, and `watch`, which adds and removes its queries. */
export class LiveQueryService implements Duty {
  readonly methods: readonly Method[];
  readonly #host: GroupHost;
  readonly #queries: QueryService;
  readonly #balance: ViewerBalance;
  readonly #streams = new Map<number, LiveStream>();
  readonly #budget: Budget;
  /**
   * The last stream ID. Starts at random, because a relayed connection may carry streams of several nodes. If
   * two of these streams had the same ID, one would receive the queries of the other.
   */
  #lastStream: number;
  #mayBeCutOff = false;
  /** Runs only while there are streams. */
  #timer: Timer | undefined;

  constructor(
    host: GroupHost,
    queries: QueryService,
    { reads }: AdmissionControllers,
    balance: ViewerBalance,
  ) {
    this.#host = host;
    this.#lastStream = Math.floor(host.ports.random() * 2 ** 52);
    this.#queries = queries;
    this.#balance = balance;
    this.#budget = { weight: 0, waiting: new Set() };
    this.methods = [
      { kind: 'stream', name: GROUP_METHOD.live, handle: (_, call) => this.#open(call) },
      {
        kind: 'unary',
        name: GROUP_METHOD.watch,
        handle: (payload, call) =>
          reads.run({ call, payload, count: 1 }, () => this.#watch(decodeWatchRequest(payload), call)),
      },
    ];
  }

  maintain(node: RaftNode): void {
    const mayBeCutOff = this.#queries.mayBeCutOff(node);
    // End the streams only once per loss of the leader, so that clients can return if no node is better.
    const hasLostLeader = mayBeCutOff && !this.#mayBeCutOff;
    this.#mayBeCutOff = mayBeCutOff;
    if (this.#streams.size > 0 && (hasLostLeader || node.health.isLagging || node.verification.hasDiverged))
      this.#endAll(
        createRefusal('Behind', `node ${node.id} may lack the latest entries; retry on another node`),
      );
  }

  removed(): void {
    this.#endAll(createRefusal('Unavailable', 'this node is stopping; retry on another node'));
  }

  /** Ends all streams. Their clients continue on another node. */
  #endAll(error: DecoraftError): void {
    for (const id of this.#streams.keys()) this.#end(id, error);
  }

  /** Avoids a generator, which would keep a copy of each stream's last result in memory until the next one. */
  #open(call: CallContext): AsyncIterable<Uint8Array> {
    this.#queries.assertCurrent(getStartedNode(this.#host));
    const id = ++this.#lastStream;
    const stream = new LiveStream(this.#host, call, this.#budget);
    this.#streams.set(id, stream);
    this.#scheduleCheck();
    const end = (): void => this.#end(id, createEndedError());
    const removeListener = onAbort(call.signal, end);
    const { spreadMs } = this.#balance;
    const removeViewer = this.#balance.add((error) => this.#end(id, error));
    let isOpening = true;
    const iterator: AsyncIterator<Uint8Array> = {
      async next() {
        const value = isOpening ? encodeLiveOpening({ id, spreadMs }) : stream.nextItem();
        isOpening = false;
        return { done: false, value: await value };
      },
      async return() {
        removeViewer();
        removeListener();
        end();
        return { done: true, value: undefined };
      },
    };
    return { [Symbol.asyncIterator]: () => iterator };
  }

  #end(id: number, error: DecoraftError): void {
    this.#streams.get(id)?.end(error);
    this.#streams.delete(id);
    if (this.#streams.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async #watch({ added, query, removed, stream: id }: WatchRequest, call: CallContext): Promise<Uint8Array> {
    const stream = this.#streams.get(decodeLiveOpening(id).id);
    if (stream?.context.connection.id !== call.connection.id) throw createEndedError();
    for (const each of removed) stream.remove(each);
    if (added.length === 0) return NO_BYTES;
    const request = decodeQuery(query);
    const { calls } = request;
    if (calls.length !== added.length || calls.some(({ args }) => args.length > 2 * MAX_LIVE_ARGUMENT_BYTES))
      throw new DecoraftError('InvalidArgument', 'a live query has no ID, or its arguments are too large');
    const node = getStartedNode(this.#host);
    await this.#queries.waitUntilFresh(node, request, call);
    const weight = calls.reduce((sum, { args }) => sum + getWeight(args.length), this.#budget.weight);
    if (weight > MAX_LIVE_QUERIES) {
      const message = `this node has reached its limit of ${MAX_LIVE_QUERIES} live queries; stop some, or add nodes`;
      throw createRefusal('Overloaded', message);
    }
    return measureWhenReady(call, () => {
      for (const [at, each] of calls.entries()) {
        const refusal = stream.add(added[at]!, each);
        if (refusal) return encodeRefusals(node, added.slice(at), refusal);
      }
      return NO_BYTES;
    });
  }

  #scheduleCheck(): void {
    this.#timer ??= this.#host.ports.clock.after(CHECK_MS, () => {
      this.#timer = undefined;
      try {
        this.#queries.assertCurrent(getStartedNode(this.#host));
      } catch (thrown) {
        return this.#endAll(DecoraftError.from(thrown));
      }
      getStartedNode(this.#host).replica.live.tick();
      for (const stream of this.#streams.values()) stream.check();
      this.#scheduleCheck();
    });
  }
}

function encodeRefusals({ cluster }: RaftNode, ids: readonly number[], outcome: Outcome): Uint8Array {
  const replies = [{ index: NOT_LOGGED, term: 0, outcome }];
  const response = encodeResponse({ cluster, leaderAddress: undefined, replies }, 'query', Infinity);
  return encodeLiveUpdates(ids.map((id) => ({ id, response, isDelta: false })));
}

function createEndedError(): DecoraftError {
  return createRefusal('Unavailable', 'the stream of live queries has ended; open another one');
}
