/**
 * Serves live queries from this node's replica, without the log. A command only marks queries as outdated.
 * They run again when their client can take another item, so a slow client skips values and causes no
 * backlog.
 */
import {
  ByteReader,
  ByteWriter,
  type CheckAccess,
  createRefusal,
  DecoraftError,
  NO_BYTES,
  onAbort,
  type Timer,
} from '../../base/index.js';
import {
  type Call,
  countOutcomeBytes,
  decodeQuery,
  decodeWatchRequest,
  encodeLiveUpdates,
  encodeResponse,
  getWeight,
  GROUP_METHOD,
  type LiveUpdate,
  MAX_LIVE_ARGUMENT_BYTES,
  NOT_LOGGED,
  type Outcome,
  type WatchRequest,
} from '../../protocol/index.js';
import {
  type Account,
  type CallContext,
  decodeValue,
  encodeValue,
  getMaxWaitMs,
  type Method,
} from '../../rpc/index.js';
import { areEqualOutcomes, toErrorOutcome, type WatchedResult } from '../../state-machine/index.js';
import { createAccessCheck, createNewCallCheck, measure, measureWhenReady } from '../common/access.js';
import type { Duty } from '../duties/duty.js';
import { getStartedNode, type GroupHost } from '../node/group-host.js';
import type { RaftNode } from '../node/raft-node.js';
import type { AdmissionControllers } from './admission-controller.js';
import { createDelta } from './delta-writer.js';
import { maskOutcome } from './masked-replies.js';
import type { QueryService } from './query-service.js';

/** The most live queries of one group on one node. Large arguments count as several queries. */
const MAX_LIVE_QUERIES = 100_000;
/** The memory of one entry in the index of reads. */
const READ_BYTES = 256;
/** How often permissions and the node's contact with a leader are checked. */
const CHECK_MS = 1_000;
/** After this size, a stream lets the others run. */
const ITEM_BYTES = 32_768;
/** While other queries are outdated, one in this many runs is that of a postponed query. */
const RUNS_PER_POSTPONED = 8;
/** Upper bound of the bytes that an item adds to one response. */
const UPDATE_HEAD_BYTES = 17;
const CODEC = { encode: encodeValue, decode: decodeValue };

/** A smaller value is sent whole. */
const MIN_DELTA_BYTES = 1_024;
/** Upper bound of the bytes that a response adds to its value. A larger value is replaced by an error. */
const RESPONSE_HEAD_BYTES = 2_048;

/** By old and new value. Clients of the same query share both. */
const deltas = new WeakMap<Uint8Array, WeakMap<Uint8Array, Uint8Array>>();

/** Returns the change from the value that a client has, if that is much shorter than the new value. */
function findDelta(sent: Outcome | undefined, outcome: Outcome, maxBytes: number): Outcome | undefined {
  if (sent?.kind !== 'value' || outcome.kind !== 'value') return undefined;
  const old = sent.value;
  const { value } = outcome;
  if (value.length < MIN_DELTA_BYTES || Math.max(old.length, value.length) > maxBytes - RESPONSE_HEAD_BYTES)
    return undefined;
  const byValue = deltas.get(old) ?? new WeakMap<Uint8Array, Uint8Array>();
  const delta = byValue.get(value) ?? createDelta(old, value);
  deltas.set(old, byValue.set(value, delta));
  return delta.length < value.length / 2 ? { kind: 'value', value: delta } : undefined;
}

interface LiveQuery {
  readonly id: number;
  readonly call: Call;
  readonly onChange: () => void;
  /** In monotonic time. */
  readonly addedMs: number;
  /** `undefined` before the first run, while the call is refused, and for a built-in machine. */
  result?: WatchedResult | undefined;
  /** The permission that the last run needed. */
  permission?: Parameters<CheckAccess>;
  sent?: Outcome;
  /** The memory of the last result, as counted for the user. */
  keptBytes: number;
}

/** Shared by all streams of a group. */
interface Budget {
  /** The total weight of all queries. */
  weight: number;
}

/** The live queries of one client. */
class LiveStream {
  readonly context: CallContext;
  readonly #host: GroupHost;
  readonly #budget: Budget;
  readonly #account: Account | undefined;
  readonly #queries = new Map<number, LiveQuery>();
  /** The longest outdated query first. */
  readonly #outdated = new Set<LiveQuery>();
  /**
   * New queries that have waited too long for their first run. A live query is not refused for that, but others pass
   * it: in a strict order, a lasting overload would bring each value just when its user stops waiting.
   */
  readonly #postponed = new Set<LiveQuery>();
  #runCount = 0;
  /** The queries whose permission is due for a check. */
  readonly #unchecked = new Set<LiveQuery>();
  #wake: (() => void) | undefined;
  #error: DecoraftError | undefined;

  constructor(host: GroupHost, context: CallContext, budget: Budget) {
    this.#host = host;
    this.context = context;
    this.#budget = budget;
    this.#account = context.caller?.account;
  }

  /** Returns the error for a query above the user's quota. Throws if the stream has ended. */
  add(id: number, call: Call): Outcome | undefined {
    if (this.#error) throw this.#error;
    this.remove(id);
    const weight = getWeight(call.args.length);
    try {
      const shared = { limit: MAX_LIVE_QUERIES, used: this.#budget.weight };
      this.#account?.acquire('liveQueries', weight, { shared });
    } catch (thrown) {
      return toErrorOutcome(CODEC, thrown);
    }
    const onChange = (): void => {
      this.#outdated.add(query);
      this.#wake?.();
      this.#wake = undefined;
    };
    // A copy, because the arguments are a view of the whole request.
    const query: LiveQuery = {
      id,
      call: { ...call, args: new Uint8Array(call.args) },
      onChange,
      addedMs: this.#host.ports.clock.monotonicMs(),
      keptBytes: 0,
    };
    this.#queries.set(id, query);
    this.#budget.weight += weight;
    onChange();
    return undefined;
  }

  remove(id: number): void {
    const query = this.#queries.get(id);
    if (!query) return;
    query.result?.unwatch(query.onChange);
    this.#queries.delete(id);
    this.#outdated.delete(query);
    this.#postponed.delete(query);
    this.#unchecked.delete(query);
    const weight = getWeight(query.call.args.length);
    this.#budget.weight -= weight;
    this.#account?.release('liveQueries', weight);
    this.#account?.release('keptBytes', query.keptBytes);
  }

  end(error: DecoraftError): void {
    this.#error ??= error;
    for (const id of this.#queries.keys()) this.remove(id);
    this.#wake?.();
  }

  /**
   * Repeats calls that are not watched, and finds calls that are no longer permitted: `authorize` may depend
   * on anything.
   */
  check(): void {
    const isChecking = this.#unchecked.size > 0;
    for (const query of this.#queries.values()) {
      if (!query.result) query.onChange();
      else if (query.permission && !isChecking) this.#unchecked.add(query);
    }
    if (!isChecking) this.#checkPermissionsLater();
  }

  #checkPermissionsLater(): void {
    if (this.#unchecked.size === 0) return;
    this.#host.ports.scheduler.enqueue('permissions', this.context.connection, () => {
      measure(this.context, () => this.#checkPermissions());
      this.#checkPermissionsLater();
    });
  }

  #checkPermissions(): void {
    const checkAccess = createAccessCheck(this.context, this.#host.group);
    for (const query of this.#unchecked) {
      this.#unchecked.delete(query);
      try {
        checkAccess?.(...query.permission!);
      } catch {
        query.onChange();
      }
      if (!this.#host.ports.scheduler.hasTime) return;
    }
  }

  /** Waits for changed results. Rejects with the error passed to {@link end}. */
  async nextItem(): Promise<Uint8Array> {
    for (;;) {
      if (this.#outdated.size + this.#postponed.size === 0 && !this.#error)
        await new Promise<void>((resolve) => (this.#wake = resolve));
      const { scheduler } = this.#host.ports;
      const source = this.#account?.id ?? this.context.connection.id;
      const updates = await scheduler.runLater<readonly LiveUpdate[] | void>('live queries', source, () => {
        if (this.#error) throw this.#error;
        const node = getStartedNode(this.#host);
        node.verification.assertUsable();
        const ready = node.snapshots.whenRestored() ?? this.#account?.whenReady();
        return ready ?? measure(this.context, () => this.#runOutdated(node));
      });
      if (updates?.length) return encodeLiveUpdates(updates);
    }
  }

  #runOutdated(node: RaftNode): readonly LiveUpdate[] {
    const { cluster, replica, state } = node;
    const { scheduler } = this.#host.ports;
    const maxBytes = this.context.connection.maxResultBytes - UPDATE_HEAD_BYTES;
    const updates: LiveUpdate[] = [];
    let bytes = 0;
    for (const query of this.#listDue()) {
      const outcome = maskOutcome(this.context, this.#run(node, query));
      if (!query.sent || !areEqualOutcomes(query.sent, outcome)) {
        const delta = findDelta(query.sent, outcome, maxBytes);
        const replies = [{ index: replica.visibleIndex, term: state.term, outcome: delta ?? outcome }];
        const response = encodeResponse({ cluster, leaderAddress: undefined, replies }, 'query', maxBytes);
        bytes += UPDATE_HEAD_BYTES + response.length;
        if (updates.length > 0 && bytes > Math.min(ITEM_BYTES, maxBytes)) break;
        updates.push({ id: query.id, response, isDelta: delta !== undefined });
      }
      query.sent = outcome;
      this.#outdated.delete(query);
      this.#postponed.delete(query);
      this.#runCount += 1;
      if (!scheduler.hasTime) break;
    }
    return updates;
  }

  /** Yields the outdated and the postponed queries in the order in which they should run. */
  *#listDue(): Generator<LiveQuery> {
    const { clock } = this.#host.ports;
    for (const query of this.#outdated) {
      if (!query.sent && clock.monotonicMs() - query.addedMs > getMaxWaitMs()) {
        this.#outdated.delete(query);
        this.#postponed.add(query);
        continue;
      }
      const [oldest] = this.#runCount % RUNS_PER_POSTPONED === 0 ? this.#postponed : [];
      if (oldest) yield oldest;
      yield query;
    }
    yield* this.#postponed;
  }

  #run({ replica }: RaftNode, query: LiveQuery): Outcome {
    const checkAccess = (query.result ? createAccessCheck : createNewCallCheck)(
      this.context,
      this.#host.group,
    );
    const check: CheckAccess | undefined =
      checkAccess && ((...permission) => checkAccess(...(query.permission = permission)));
    const watched = replica.watch(
      query.call,
      query.onChange,
      check && Object.assign(check, { principal: this.context.caller?.principal }),
    );
    if (query.result !== watched) query.result?.unwatch(query.onChange);
    query.result = 'unwatch' in watched ? watched : undefined;
    return this.#account ? this.#keep(query, watched.outcome, this.#account) : watched.outcome;
  }

  /**
   * Counts the memory of a result. Above the quota, returns an error instead, and {@link check} repeats the
   * query.
   */
  #keep(query: LiveQuery, outcome: Outcome, account: Account): Outcome {
    const bytes = countOutcomeBytes(outcome) + (query.result?.readCount ?? 0) * READ_BYTES;
    account.release('keptBytes', query.keptBytes);
    query.keptBytes = 0;
    try {
      account.acquire('keptBytes', bytes);
      query.keptBytes = bytes;
      return outcome;
    } catch (thrown) {
      query.result?.unwatch(query.onChange);
      query.result = undefined;
      return toErrorOutcome(CODEC, thrown);
    }
  }
}

/** The methods `live` and `watch` of a group. */
export class LiveQueryService implements Duty {
  readonly methods: readonly Method[];
  readonly #host: GroupHost;
  readonly #queries: QueryService;
  readonly #streams = new Map<number, LiveStream>();
  readonly #budget: Budget;
  #lastStream = 0;
  #mayBeCutOff = false;
  /** Runs only while there are streams. */
  #timer: Timer | undefined;

  constructor(host: GroupHost, queries: QueryService, { reads }: AdmissionControllers) {
    this.#host = host;
    this.#queries = queries;
    this.#budget = { weight: 0 };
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
    // Only once for each loss of the leader: the clients may return if they find no better node.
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

  async *#open(call: CallContext): AsyncGenerator<Uint8Array> {
    this.#queries.assertCurrent(getStartedNode(this.#host));
    const id = ++this.#lastStream;
    const stream = new LiveStream(this.#host, call, this.#budget);
    this.#streams.set(id, stream);
    this.#scheduleCheck();
    const end = (): void => this.#end(id, createEndedError());
    const removeListener = onAbort(call.signal, end);
    try {
      yield new ByteWriter().u53(id).finish();
      for (;;) yield await stream.nextItem();
    } finally {
      removeListener();
      end();
    }
  }

  #end(id: number, error: DecoraftError): void {
    this.#streams.get(id)?.end(error);
    this.#streams.delete(id);
    if (this.#streams.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async #watch({ added, query, removed, stream: id }: WatchRequest, call: CallContext): Promise<Uint8Array> {
    const stream = this.#streams.get(new ByteReader(id).u53());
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
      for (const stream of this.#streams.values()) measure(stream.context, () => stream.check());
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
