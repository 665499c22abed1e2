/**
 * The live queries of one client. Only the runs that a user causes count towards its quota of work: the first
 * run of a query, and the retries of a refused query. Runs after a change only wait in the scheduler.
 */
import {
  areEqualBytes,
  type CheckAccess,
  DecoraftError,
  getDetail,
  getErrorMessageWithoutCode,
} from '../../base/index.js';
import {
  type Call,
  countOutcomeBytes,
  encodeLiveUpdates,
  encodeResponse,
  getWeight,
  type LiveUpdate,
  type Outcome,
} from '../../protocol/index.js';
import { type Account, type CallContext, decodeValue, encodeValue, getMaxWaitMs } from '../../rpc/index.js';
import { areEqualOutcomes, toErrorOutcome, type Replica } from '../../state-machine/index.js';
import { createAccessCheck, createNewCallCheck, measure } from '../common/access.js';
import { getStartedNode, type GroupHost } from '../node/group-host.js';
import type { RaftNode } from '../node/raft-node.js';
import { createDelta } from './delta-writer.js';
import { KeptResult } from './kept-result.js';
import { maskBug, maskOutcome } from './masked-replies.js';
import { RefusedResults } from './refused-results.js';

/** The most live queries of one group on one node. Large arguments count as several queries. */
export const MAX_LIVE_QUERIES = 100_000;
/** The size at which a stream sends its updates as one item, and lets other streams run. */
const ITEM_BYTES = 32_768;
/** While other queries are outdated, one in this many runs goes to a query in `LiveStream.#postponed`. */
const RUNS_PER_POSTPONED = 8;
/** Upper bound of the bytes that a stream item adds to each response in it. */
const UPDATE_HEAD_BYTES = 17;
/** Copies the bytes: a query keeps its error, and a small encoded value would keep a shared buffer alive. */
const CODEC = { encode: (value: unknown) => encodeValue(value).slice(), decode: decodeValue };

/** An estimate of the memory of a query, without its arguments and its result. */
const QUERY_BYTES = 512;

/** A smaller value is sent whole, not as a delta. */
const MIN_DELTA_BYTES = 1_024;
/** Upper bound of the bytes that a response adds to its value. A value that does not fit becomes an error. */
const RESPONSE_HEAD_BYTES = 2_048;

/** Cached deltas, by old and new value. Clients of the same query share these arrays, and so the delta. */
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

/**
 * Returns the error for a query that exceeds its user's quota. The code is not `Overloaded`, because the
 * client would then wait and retry, although only the user can make room.
 */
function toQuotaOutcome(thrown: unknown): Outcome {
  const data = { quota: getDetail(thrown, 'quota') };
  return toErrorOutcome(
    CODEC,
    new DecoraftError('ResourceExhausted', getErrorMessageWithoutCode(thrown), { data }),
  );
}

const areEqualCalls = (one: Call, other: Call): boolean =>
  one.machine === other.machine && one.operation === other.operation && areEqualBytes(one.args, other.args);

interface LiveQuery {
  readonly id: number;
  readonly call: Call;
  readonly onChange: () => void;
  /** In monotonic time. */
  readonly addedMs: number;
  /**
   * Whether the replica reports changes through `onChange`. False before the first run, while the call is
   * refused, and for a built-in machine.
   */
  isWatched: boolean;
  /** Whether its last result also serves the other viewers of the call. */
  isShared: boolean;
  /** The last run's access check. Set if `authorize` exists, whose decision may change without a command. */
  permission?: Parameters<CheckAccess>;
  sent?: Outcome;
  /** The memory of the last result, as counted for the user's quota. */
  keptBytes: number;
  result?: KeptResult | undefined;
}

/** Shared by all streams of a group. */
export interface Budget {
  /** The total weight of all queries. */
  weight: number;
  /** The streams that have outdated queries and can send an item, the longest waiting first. */
  readonly waiting: Set<LiveStream>;
}

export class LiveStream {
  readonly context: CallContext;
  readonly #host: GroupHost;
  readonly #replica: Replica;
  /** The key under which the scheduler queues this stream's work: the user's ID, or else the connection's. */
  readonly #source: string | number;
  readonly #budget: Budget;
  readonly #account: Account | undefined;
  readonly #refused: RefusedResults | undefined;
  readonly #queries = new Map<number, LiveQuery>();
  /** The longest outdated query first. */
  readonly #outdated = new Set<LiveQuery>();
  /**
   * New queries that have waited too long for their first run. They are not refused, but other queries run
   * first. In strict order, a lasting overload would deliver each value just as its user stops waiting.
   */
  readonly #postponed = new Set<LiveQuery>();
  #runCount = 0;
  /** The call that this stream has just run, if other streams can reuse its result. */
  #sharedCall: Call | undefined;
  /** The queries whose permission is due for a check. */
  readonly #unchecked = new Set<LiveQuery>();
  /** Set while the client can take another item. */
  #nextItem: PromiseWithResolvers<Uint8Array> | undefined;
  #isTurnPlanned = false;
  #error: DecoraftError | undefined;

  constructor(host: GroupHost, context: CallContext, budget: Budget) {
    this.#host = host;
    this.context = context;
    this.#budget = budget;
    this.#account = context.caller?.account;
    this.#refused = this.#account && RefusedResults.of(this.#account);
    this.#replica = getStartedNode(host).replica;
    this.#source = this.#account?.id ?? context.connection.id;
  }

  /** Returns an error if the query exceeds the user's quota or share of the node. Throws after {@link end}. */
  add(id: number, call: Call): Outcome | undefined {
    if (this.#error) throw this.#error;
    this.remove(id);
    const weight = getWeight(call.args.length);
    try {
      const shared = { limit: MAX_LIVE_QUERIES, used: this.#budget.weight };
      this.#account?.acquire('liveQueries', weight, { shared });
    } catch (thrown) {
      const { quotas } = this.#account!;
      const isOwnQuota = this.#account!.getHeld('liveQueries') + weight > quotas.subscriptions;
      // Otherwise the queries of other users have filled this node. The client waits, and tries again.
      return isOwnQuota ? toQuotaOutcome(thrown) : toErrorOutcome(CODEC, thrown);
    }
    const onChange = (): void => {
      this.#outdated.add(query);
      this.#planTurn();
    };
    // A copy, because the arguments are a view of the whole request.
    const query: LiveQuery = {
      id,
      call: { ...call, args: new Uint8Array(call.args) },
      onChange,
      addedMs: this.#host.ports.clock.monotonicMs(),
      isWatched: false,
      isShared: false,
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
    this.#replica.live.unwatch(query.onChange);
    this.#queries.delete(id);
    this.#outdated.delete(query);
    this.#postponed.delete(query);
    this.#unchecked.delete(query);
    const weight = getWeight(query.call.args.length);
    this.#budget.weight -= weight;
    this.#account?.release('liveQueries', weight);
    this.#release(query);
  }

  end(error: DecoraftError): void {
    this.#error ??= error;
    this.#budget.waiting.delete(this);
    for (const id of this.#queries.keys()) this.remove(id);
    this.#nextItem?.reject(this.#error);
    this.#nextItem = undefined;
  }

  /** Reruns unwatched queries, and checks the permissions of the others: `authorize` may depend on anything. */
  check(): void {
    const isChecking = this.#unchecked.size > 0;
    for (const query of this.#queries.values()) {
      if (!query.isWatched) query.onChange();
      else if (query.permission && !isChecking) this.#unchecked.add(query);
    }
    if (!isChecking) this.#checkPermissionsLater();
  }

  #checkPermissionsLater(): void {
    if (this.#unchecked.size === 0) return;
    this.#host.ports.scheduler.enqueue('permissions', this.#source, () => {
      this.#checkPermissions();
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
  nextItem(): Promise<Uint8Array> {
    if (this.#error) return Promise.reject(this.#error);
    this.#nextItem = Promise.withResolvers();
    this.#planTurn();
    return this.#nextItem.promise;
  }

  readonly #planTurn = (): void => {
    if (!this.#nextItem || this.#outdated.size + this.#postponed.size === 0) return;
    this.#budget.waiting.add(this);
    if (this.#isTurnPlanned) return;
    this.#isTurnPlanned = true;
    this.#host.ports.scheduler.enqueue('live queries', this.#source, this.#takeTurn);
  };

  readonly #takeTurn = (): void => {
    this.#isTurnPlanned = false;
    if (!this.#nextItem) return;
    try {
      const node = getStartedNode(this.#host);
      node.verification.assertUsable();
      const ready = node.snapshots.whenRestored() ?? this.#whenPaid();
      if (ready) return void ready.then(this.#planTurn, this.#fail);
      const { clock, scheduler } = this.#host.ports;
      const startMs = clock.monotonicMs();
      this.#serve(node, this.#listDue());
      if (this.#sharedCall && !scheduler.hasTime)
        this.#serveOthers(node, this.#sharedCall, clock.monotonicMs() - startMs);
    } catch (thrown) {
      this.#fail(thrown);
    }
  };

  #serve(node: RaftNode, queries: Iterable<LiveQuery>): void {
    this.#budget.waiting.delete(this);
    this.#sharedCall = undefined;
    const updates = this.#runOutdated(node, queries);
    if (updates.length === 0) return this.#planTurn();
    const item = encodeLiveUpdates(updates);
    if (this.#account?.isVisitor) this.#account.spendBytes(item.length);
    this.#nextItem!.resolve(item);
    this.#nextItem = undefined;
  }

  /**
   * Called when a shared query has used up the scheduler's time slice. Sends its result to the other streams
   * that wait for it, for at most `durationMs`, the time of that run. Otherwise the next command could
   * outdate the result before they are scheduled, and each stream would need a run of its own.
   */
  #serveOthers(node: RaftNode, call: Call, durationMs: number): void {
    const { clock } = this.#host.ports;
    const endMs = clock.monotonicMs() + durationMs;
    for (const stream of this.#budget.waiting) {
      if (clock.monotonicMs() >= endMs) return;
      const query = [...stream.#outdated].find((each) => each.isShared && areEqualCalls(each.call, call));
      if (query) stream.#serve(node, [query]);
    }
  }

  readonly #fail = (thrown: unknown): void => this.end(DecoraftError.from(thrown));

  /** Returns `undefined` unless the next query has to wait for the user's quota of work. */
  #whenPaid(): Promise<void> | undefined {
    const [next] = this.#outdated;
    return next?.isWatched ? undefined : this.#account?.whenReady();
  }

  #runOutdated(node: RaftNode, queries: Iterable<LiveQuery>): readonly LiveUpdate[] {
    const { cluster, replica, state } = node;
    const { scheduler } = this.#host.ports;
    const maxBytes = this.context.connection.maxResultBytes - UPDATE_HEAD_BYTES;
    const updates: LiveUpdate[] = [];
    let bytes = 0;
    for (const query of queries) {
      const result = query.isWatched ? this.#run(query) : measure(this.context, () => this.#run(query));
      const outcome = maskOutcome(this.context, maskBug(node, this.context, result));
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
      this.#sharedCall = query.isShared ? query.call : undefined;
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

  #run(query: LiveQuery): Outcome {
    try {
      if (!query.isWatched) this.#refused?.assertFits(query.call, this.#host.ports.clock.monotonicMs());
    } catch (thrown) {
      return toQuotaOutcome(thrown);
    }
    const { isShared, outcome, trackingBytes } = this.#replica.watch(
      query.call,
      query.onChange,
      this.#createCheck(query),
    );
    query.isWatched = trackingBytes !== undefined;
    query.isShared = isShared === true;
    return this.#keep(query, outcome, trackingBytes) ?? outcome;
  }

  #createCheck(query: LiveQuery): CheckAccess | undefined {
    const { caller } = this.context;
    if (!caller) return undefined;
    const create = query.isWatched ? createAccessCheck : createNewCallCheck;
    const checkAccess = create(this.context, this.#host.group)!;
    const check = (...permission: Parameters<CheckAccess>) => {
      if (caller.hasAuthorize) query.permission = permission;
      return checkAccess(...permission);
    };
    check.principal = caller.principal;
    return check;
  }

  /** Charges a result's memory to the user. If it does not fit, returns an error; {@link check} then retries. */
  #keep(query: LiveQuery, outcome: Outcome, trackingBytes = 0): Outcome | undefined {
    const account = this.#account;
    if (!account) return undefined;
    this.#release(query);
    const bytes = countOutcomeBytes(outcome) + trackingBytes;
    const value = outcome.kind === 'value' ? outcome.value : outcome.data;
    try {
      account.acquire('keptBytes', bytes);
      query.keptBytes = bytes;
      const ownBytes = QUERY_BYTES + query.call.args.length + bytes - value.length;
      query.result = new KeptResult(account.holder, value, ownBytes);
      return undefined;
    } catch (thrown) {
      this.#release(query);
      this.#replica.live.unwatch(query.onChange);
      query.isWatched = false;
      query.isShared = false;
      // Charge the refused result as work. Otherwise its retries could take all the time of a node.
      account.spendBytes(bytes);
      this.#refused!.add(query.call, bytes, this.#host.ports.clock.monotonicMs());
      return toQuotaOutcome(thrown);
    }
  }

  #release(query: LiveQuery): void {
    this.#account?.release('keptBytes', query.keptBytes);
    query.keptBytes = 0;
    query.result?.release();
    query.result = undefined;
  }
}
