import {
  backoff,
  DecoraftError,
  getDetail,
  getErrorMessage,
  hasCode,
  isOutOfService,
  NO_BYTES,
  onAbort,
  retry,
  sleep,
  type Timer,
  type Wait,
} from '../../base/index.js';
import {
  applyDelta,
  isNotReady,
  type Call,
  type Consistency,
  decodeLiveOpening,
  decodeLiveUpdates,
  decodeResponse,
  encodeQuery,
  encodeWatchRequest,
  getStrongerConsistency,
  GROUP_METHOD,
  type LiveUpdate,
  MAX_BATCH_CALLS,
  MAX_LIVE_ARGUMENT_BYTES,
} from '../../protocol/index.js';
import { methodId } from '../../rpc/index.js';
import type { CallArguments } from '../connection/contracts.js';
import {
  addOperationNames,
  createCallArguments,
  encodeCall,
  fitsBatch,
  getReplyValue,
  type GroupCallContext,
  isServiceMissing,
  type MachineCall,
  type KeyRouter,
} from '../connection/group-call.js';
import { isTokenRefused } from '../connection/login.js';
import type { Route } from '../connection/nodes.js';
import { addUser, type CallOptions } from '../connection/options.js';
import { ATTEMPT_TIMEOUT_MS, getRetryDelayMs, isTransient } from '../connection/retry.js';
import type { LiveSink, RunningQuery } from './live-query.js';

/** The pause before a query that has exceeded a quota is sent again. */
const REFUSED_RETRY_MS = 2_000;
/** How long a query stays `live` without a new value after its node has sent the client to another node. */
const MAX_MOVE_MS = 1_000;
const BACKOFF = { baseMs: 20, maxMs: 1_000 } as const;

/** A live query with subscribers. */
interface Watch {
  readonly store: LiveSink;
  call: MachineCall;
  /** The stream of the group that holds its entity. */
  stream: LiveStream;
  readonly consistency: Consistency;
  readonly args: CallArguments;
  /** Changes with every request, so that results of earlier requests are ignored. */
  id: number;
  /** The last value as it was encoded. The next one may be a delta to it. */
  received?: Uint8Array | undefined;
}

/** Runs all live queries of a connection over one stream, and moves them to another node when it ends. */
export class LiveStream {
  readonly #caller: GroupCallContext;
  readonly #router: KeyRouter<LiveStream>;
  readonly #sent = new Map<number, Watch>();
  readonly #unsent = new Set<Watch>();
  /** Sent queries that exceeded a quota, the oldest first. The node does not keep them. */
  readonly #refused = new Set<Watch>();
  #isRetrying = false;
  #removed: number[] = [];
  #lastId = 0;
  #isRunning = false;
  #failures = 0;
  /** A random extra wait before a broken stream is reopened: see `LiveOpening.spreadMs`. */
  #returnDelayMs = 0;
  #wake: (() => void) | undefined;

  constructor(caller: GroupCallContext, router: KeyRouter<LiveStream>) {
    this.#caller = caller;
    this.#router = router;
  }

  waits(): readonly Wait[] {
    if (!this.#isRunning || this.#failures === 0) return [];
    return [{ what: 'a node that serves live queries', details: this.#caller.nodes.describe() }];
  }

  /** Starts a query in the group that holds its entity; without a key, in this group. */
  watch(sink: LiveSink, call: MachineCall, options: CallOptions): RunningQuery {
    const watch = this.#createWatch(sink, call, options);
    this.#request(watch);
    return { stop: () => watch.stream.#remove(watch), refresh: () => this.#request(watch) };
  }

  #createWatch(
    store: LiveSink,
    call: MachineCall,
    { consistency = 'session', readToken }: CallOptions,
  ): Watch {
    const { seen } = this.#caller;
    if (readToken !== undefined) seen.observe(readToken);
    const args = createCallArguments(this.#caller, call);
    if (args.bytes.length <= MAX_LIVE_ARGUMENT_BYTES)
      return { store, call, stream: this, consistency, args, id: 0 };
    const message = `the arguments have ${args.bytes.length} bytes, but a live query allows ${MAX_LIVE_ARGUMENT_BYTES}`;
    throw new DecoraftError('InvalidArgument', `${call.machine}.${call.name}: ${message}`);
  }

  #request(watch: Watch): void {
    watch.stream.#remove(watch);
    if (watch.call.key !== undefined) watch.stream = this.#router.find(watch.call);
    const { stream } = watch;
    stream.#unsent.add(watch);
    if (stream.#isRunning) stream.#wake?.();
    else void stream.#run();
  }

  #remove(watch: Watch): void {
    // A query that has just moved here still has its ID from another stream.
    if (this.#sent.get(watch.id) === watch && this.#sent.delete(watch.id)) this.#removed.push(watch.id);
    this.#unsent.delete(watch);
    this.#refused.delete(watch);
    this.#wake?.();
  }

  /** Keeps a stream open while there are queries. Never rejects. */
  async #run(): Promise<void> {
    const { nodes, ports } = this.#caller;
    this.#isRunning = true;
    let previous: string | undefined;
    /** Set while the queries change nodes at their node's request. They stay `live` until it fires. */
    let moving: Timer | undefined;
    while (this.#unsent.size > 0) {
      const ended = new AbortController();
      let route: Route | undefined;
      let failure: unknown;
      try {
        // Every fourth attempt goes to the leader, which may be the only alternative to a failing node.
        route = await (this.#failures % 4 === 3
          ? nodes.toLeader(ports.closed)
          : nodes.toRandom(ports, previous, moving !== undefined));
        await this.#follow(route, ended.signal);
      } catch (thrown) {
        failure = thrown;
      }
      ended.abort();
      moving?.cancel();
      moving = undefined;
      previous = route?.address;
      for (const watch of this.#sent.values()) this.#request(watch);
      for (const watch of this.#unsent) watch.args.allowAdaptations();
      this.#removed = [];
      const member = getDetail(failure, 'movesFrom');
      if (route && typeof member === 'string') moving = this.#startMove(route, member);
      else if (failure) await this.#handleFailure(failure, route);
    }
    moving?.cancel();
    this.#isRunning = false;
  }

  /** Leaves the node. The returned timer marks the queries as stale that have no value from the next node. */
  #startMove(route: Route, member: string): Timer {
    const { nodes, ports } = this.#caller;
    nodes.leave(route, member);
    for (const watch of this.#unsent) watch.received = undefined;
    return ports.clock.after(MAX_MOVE_MS, () => {
      for (const { received, store } of [...this.#unsent, ...this.#sent.values()])
        if (!received) store.markStale();
    });
  }

  /** Resolves when the next attempt is due. */
  async #handleFailure(failure: unknown, route: Route | undefined): Promise<void> {
    const { nodes, ports } = this.#caller;
    // If the cluster was replaced, this check moves the queries to a new stream, so they do not fail below.
    if (hasCode(failure, 'ClusterMismatch')) await this.#caller.verifyCluster();
    if (route) nodes.noteError(route.address, getErrorMessage(failure));
    if (route && isOutOfService(failure)) nodes.noteOutOfService(route.address, DecoraftError.from(failure));
    const isTemporary =
      isTransient(failure) || isOutOfService(failure) || isServiceMissing(failure) || isTokenRefused(failure);
    for (const watch of Array.from(this.#unsent)) {
      if (isTemporary) watch.store.markStale();
      else fail(watch.store, failure);
    }
    const backoffMs = backoff(this.#failures++, BACKOFF, ports.random);
    // All clients of the node have lost their streams, so an extra wait keeps them from returning at once.
    // Adding or removing a query ends that wait.
    const changed = new AbortController();
    this.#wake = () => changed.abort();
    const removeListener = onAbort(ports.closed, this.#wake);
    await sleep(ports.clock, backoffMs, ports.closed);
    if (this.#returnDelayMs > 0 && this.#unsent.size > 0)
      await sleep(ports.clock, this.#returnDelayMs, changed.signal);
    removeListener();
    this.#returnDelayMs = 0;
  }

  /** Resolves when no query is left, and rejects when the stream or a request fails. */
  #follow(route: Route, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const read = async (): Promise<void> => {
        let sending: Promise<void> | undefined;
        const items = route.channel.stream(this.#caller.service, methodId(GROUP_METHOD.live), NO_BYTES, {
          signal,
          metadata: addUser(this.#caller.user),
          isRepeatable: true,
        });
        for await (const item of items) {
          if (sending) for (const update of decodeLiveUpdates(item)) this.#receive(update);
          else sending = this.#sendChanges(route, item, signal).then(resolve, reject);
        }
        throw new DecoraftError('Unavailable', 'the stream of live queries has ended');
      };
      read().catch(reject);
    });
  }

  /** Sends one request at a time, so that additions and removals keep their order. */
  async #sendChanges({ channel }: Route, stream: Uint8Array, signal: AbortSignal): Promise<void> {
    const { nodes, ports, seen, service } = this.#caller;
    const returnDelayMs = ports.random() * decodeLiveOpening(stream).spreadMs;
    // If the node is overloaded, repeat only this request: a new stream would run all queries again.
    const getDelayMs = (thrown: unknown, number: number): number | undefined => {
      const error = DecoraftError.from(thrown);
      const isBusy = error.code === 'Overloaded' && error.retryAfterMs !== undefined;
      return isBusy ? getRetryDelayMs(ports, error, number) : undefined;
    };
    while (!signal.aborted && this.#unsent.size + this.#sent.size > 0) {
      if (this.#unsent.size + this.#removed.length === 0) {
        this.#failures = 0;
        this.#returnDelayMs = returnDelayMs;
        nodes.returnDelayMs = returnDelayMs;
        await new Promise<void>((resolve) => (this.#wake = resolve));
        continue;
      }
      const added: number[] = [];
      const calls: Call[] = [];
      // At least `session`: with `local`, the next node could send an older value than the last node did.
      let consistency: Consistency = 'session';
      let bytes = 0;
      for (const watch of this.#unsent) {
        bytes += watch.args.bytes.length;
        if (calls.length > 0 && !fitsBatch(calls.length + 1, bytes)) break;
        this.#unsent.delete(watch);
        this.#sent.set((watch.id = ++this.#lastId), watch);
        added.push(watch.id);
        calls.push(encodeCall(watch.call, watch.args));
        consistency = getStrongerConsistency(consistency, watch.consistency);
      }
      // The stream may go to a follower, and only the leader can serve `lease` reads.
      if (consistency === 'lease') consistency = 'linearizable';
      const query =
        calls.length > 0
          ? encodeQuery({ calls, consistency, cluster: seen.cluster, minIndex: seen.value })
          : NO_BYTES;
      const request = encodeWatchRequest({
        stream,
        removed: this.#removed.splice(0, MAX_BATCH_CALLS),
        added,
        query,
      });
      const send = () =>
        channel.call(service, methodId(GROUP_METHOD.watch), request, {
          signal,
          metadata: addUser(this.#caller.user),
          timeoutMs: ATTEMPT_TIMEOUT_MS,
          maxTimeoutMs: Infinity,
        });
      const refused = await retry(send, { clock: ports.clock, signal, getDelayMs });
      if (refused.length > 0) for (const update of decodeLiveUpdates(refused)) this.#refuse(update);
      else this.#retryRefused(2 * added.length);
    }
  }

  #refuse(update: LiveUpdate): void {
    const watch = this.#sent.get(update.id);
    if (watch) this.#refused.add(watch);
    this.#receive(update);
    if (!this.#isRetrying) void this.#probeQuota();
  }

  /** Resends one refused query per interval. For each accepted query, `#sendChanges` resends two more. */
  async #probeQuota(): Promise<void> {
    const { clock, closed } = this.#caller.ports;
    this.#isRetrying = true;
    while (this.#refused.size > 0 && !closed.aborted) {
      await sleep(clock, REFUSED_RETRY_MS, closed);
      this.#retryRefused(1);
    }
    this.#isRetrying = false;
  }

  #retryRefused(count: number): void {
    let left = count;
    for (const watch of this.#refused) {
      if (left-- === 0) return;
      this.#request(watch);
    }
  }

  #receive({ id, isDelta, response }: LiveUpdate): void {
    const watch = this.#sent.get(id);
    if (!watch) return;
    const { cluster, replies } = decodeResponse(response);
    let reply = replies[0]!;
    this.#caller.seen.note({ cluster, index: reply.index });
    if (reply.outcome.kind === 'value') {
      const { value } = reply.outcome;
      // A copy, because the value is a view of the whole message.
      watch.received = isDelta ? applyDelta(watch.received ?? NO_BYTES, value) : new Uint8Array(value);
      reply = { ...reply, outcome: { kind: 'value', value: watch.received } };
    }
    try {
      watch.store.receive({ status: 'live', value: getReplyValue(reply) });
      watch.args.allowAdaptations();
    } catch (thrown) {
      const moved = this.#router.follow(thrown, watch.call);
      if (moved) watch.call = moved;
      if (moved ?? watch.args.adapt(thrown)) this.#request(watch);
      // No request is needed: the node sends the result once it is ready, and `#probeQuota` resends refusals.
      else if (isNotReady(thrown) || DecoraftError.from(thrown).nextStep === 'try later')
        watch.store.markStale();
      else fail(watch.store, addOperationNames(thrown, watch.call));
    }
  }
}

function fail(store: LiveSink, thrown: unknown): void {
  store.receive({ status: 'failed', error: DecoraftError.from(thrown) });
}
