import {
  type Clock,
  createRefusal,
  type DecoraftError,
  FairLimiter,
  type FairLimiterLimits,
  type LimiterClientId,
  WaitQueue,
  type WaitQueueEntry,
} from '../../base/index.js';
import { type CallContext, withoutReserve } from '../../rpc/index.js';
import type { HostSettings } from '../common/settings.js';

/** Length of a measuring period. Throughput is measured over the current and the previous one. */
const PERIOD_MS = 500;
/** Minimum retry hint, because a retry has a cost too. */
const MIN_RETRY_AFTER_MS = 10;
/** Maximum retry hint: an estimate further ahead would be meaningless. */
const MAX_RETRY_AFTER_MS = 1_000;

/** Number and total size of requests. */
export interface QueueLoad {
  readonly count: number;
  readonly bytes: number;
}

interface Period {
  readonly sinceMs: number;
  count: number;
  bytes: number;
}

/** Only the configured limits apply while the oldest pending request is younger than this. */
const MAX_UNLIMITED_WAIT_MS = 250;
/** After that, admit only as much as completes within this time: longer waits cause timeouts and retries. */
const TARGET_WAIT_MS = 1_000;
/** Always admitted, however low the recent throughput. */
const MIN_ADMITTED_LOAD: QueueLoad = { count: 64, bytes: 1024 * 1024 };

interface AdmissionControllerOptions {
  /** Name of the requests for error messages, e.g. `proposals`. */
  readonly name: string;
  readonly limits: FairLimiterLimits;
  readonly clock: Clock;
}

type Result = Uint8Array | Promise<Uint8Array>;

interface AdmissionRequest {
  readonly payload: Uint8Array;
  /** Number of commands or queries in the request; 1 by default. */
  readonly count?: number;
  /** Identifies the client: a user by its account, any other by its connection. */
  readonly call: Pick<CallContext, 'connection'> & Partial<Pick<CallContext, 'caller'>>;
  /** Whether another server forwards the request of one of its clients. */
  readonly isForwarded?: boolean;
}

interface AdmittedRequest {
  readonly client: LimiterClientId;
  readonly count: number;
  readonly bytes: number;
  readonly sinceMs: number;
}

/**
 * Admits requests within the limits and rejects all others immediately, with a hint when to retry. Also
 * rejects requests that would wait too long: their callers would time out and retry, doubling the load
 * (bufferbloat; compare CoDel). A request counts until it completes, even if its caller has gone.
 */
class AdmissionController {
  readonly #name: string;
  readonly #clock: Clock;
  readonly #limits: FairLimiterLimits;
  readonly #limiter: FairLimiter;
  readonly #throughput = new ThroughputEstimator();
  readonly #pending = new WaitQueue<AdmittedRequest>();

  constructor({ clock, limits, name }: AdmissionControllerOptions) {
    this.#name = name;
    this.#clock = clock;
    this.#limits = limits;
    this.#limiter = new FairLimiter(limits);
  }

  /** Runs `work`, or synchronously throws `Overloaded` with `retryAfterMs` if the request is not admitted. */
  run(request: AdmissionRequest, work: () => Result): Result {
    const client = request.call.caller?.account?.id ?? request.call.connection.id;
    const { length: bytes } = request.payload;
    const { count = 1 } = request;
    const nowMs = this.#clock.monotonicMs();
    this.#admit(client, request, nowMs);
    const admitted = this.#pending.add({ client, count, bytes, sinceMs: nowMs });
    try {
      const result = work();
      // Keep only the size of the payload, not the payload itself.
      if (result instanceof Promise) this.#releaseAfter(result, admitted);
      else this.#complete(admitted, nowMs);
      return result;
    } catch (thrown) {
      this.#release(admitted);
      throw thrown;
    }
  }

  /** Does not chain `work`, so that the reply leaves without further microtasks. */
  #releaseAfter(work: Promise<Uint8Array>, admitted: WaitQueueEntry<AdmittedRequest>): void {
    work.then(
      () => this.#complete(admitted, this.#clock.monotonicMs()),
      () => this.#release(admitted),
    );
  }

  #complete(admitted: WaitQueueEntry<AdmittedRequest>, nowMs: number): void {
    this.#throughput.completed(admitted.item.bytes, nowMs, admitted.item.count);
    this.#release(admitted);
  }

  /** The start of the oldest pending request, and the number of all pending ones. */
  get oldest(): { readonly sinceMs: number; readonly count: number } | undefined {
    const { first } = this.#pending;
    return first && { sinceMs: first.sinceMs, count: this.#limiter.count };
  }

  #release(admitted: WaitQueueEntry<AdmittedRequest>): void {
    this.#pending.remove(admitted);
    this.#limiter.release(admitted.item.client, admitted.item.bytes, admitted.item.count);
  }

  #admit(
    client: LimiterClientId,
    { call, count = 1, isForwarded = false, payload }: AdmissionRequest,
    nowMs: number,
  ): void {
    if (this.#limiter.count === 0) this.#throughput.begin(nowMs);
    const lowered = this.#getCurrentLimit(nowMs);
    // A burst that was admitted before the limit fell can keep the load above it. So the lowered limit does
    // not apply to a client that stays within its fair share.
    const isLight = lowered && this.#limiter.isWithinShare(client, { count, bytes: payload.length }, lowered);
    const current = isLight ? undefined : lowered;
    const options = call.caller?.account
      ? { count, atMost: this.#getLimitOfUsers(current) }
      : { count, isForwarder: isForwarded, atMost: current };
    if (!this.#limiter.tryAcquire(client, payload.length, options)) throw this.#createOverloadedError(nowMs);
  }

  #getLimitOfUsers(current: QueueLoad | undefined): QueueLoad {
    const { maxBytes, maxCount } = this.#limits;
    return {
      count: withoutReserve(Math.min(maxCount, current?.count ?? Infinity)),
      bytes: withoutReserve(Math.min(maxBytes, current?.bytes ?? Infinity)),
    };
  }

  /** The load admitted while requests are queueing; `undefined` while they are not. */
  #getCurrentLimit(nowMs: number): QueueLoad | undefined {
    const { first } = this.#pending;
    if (!first || nowMs - first.sinceMs < MAX_UNLIMITED_WAIT_MS) return undefined;
    const { bytes, count } = this.#throughput.estimateCompletions(TARGET_WAIT_MS, nowMs);
    return {
      count: Math.max(MIN_ADMITTED_LOAD.count, count),
      bytes: Math.max(MIN_ADMITTED_LOAD.bytes, bytes),
    };
  }

  #createOverloadedError(nowMs: number): DecoraftError {
    const { bytes, count } = this.#limiter;
    const retryAfterMs = this.#throughput.retryAfterMs(this.#limiter, nowMs);
    const message = `${count} ${this.#name} of ${bytes} bytes are pending on this node; retry in ${retryAfterMs} ms`;
    return createRefusal('Overloaded', message, { retryAfterMs });
  }
}

/** Measures how fast requests complete while others are pending, and derives retry hints. */
export class ThroughputEstimator {
  #previous: Period | undefined;
  #current: Period = { sinceMs: -Infinity, count: 0, bytes: 0 };

  /**
   * Must be called when a request arrives while none is pending. Restarts the measurement, because idle time
   * says nothing about the throughput.
   */
  begin(nowMs: number): void {
    if (nowMs - this.#current.sinceMs < PERIOD_MS) return;
    this.#previous = undefined;
    this.#current = { sinceMs: nowMs, count: 0, bytes: 0 };
  }

  /** Records a completed request with `count` calls. */
  completed(bytes: number, nowMs: number, count = 1): void {
    if (nowMs - this.#current.sinceMs >= PERIOD_MS) {
      this.#previous = this.#current;
      this.#current = { sinceMs: nowMs, count: 0, bytes: 0 };
    }
    this.#current.count += count;
    this.#current.bytes += bytes;
  }

  /** Estimates how much completes within `forMs` at the current throughput. */
  estimateCompletions(forMs: number, nowMs: number): QueueLoad {
    const { bytes, count, elapsedMs } = this.#recent(nowMs);
    const share = elapsedMs > 0 ? forMs / elapsedMs : 0;
    return { count: count * share, bytes: bytes * share };
  }

  /**
   * Estimates when half of the pending requests will have completed, so that a retry then finds capacity. If
   * no request has completed recently, returns the time measured so far.
   *
   * @returns Whole milliseconds, from 10 to 1,000.
   */
  retryAfterMs(waiting: QueueLoad, nowMs: number): number {
    const { bytes, count, elapsedMs } = this.#recent(nowMs);
    const share = Math.max(waiting.count / count, bytes === 0 ? 0 : waiting.bytes / bytes);
    const estimateMs = count === 0 ? elapsedMs : (elapsedMs * share) / 2;
    return Math.ceil(Math.min(MAX_RETRY_AFTER_MS, Math.max(MIN_RETRY_AFTER_MS, estimateMs)));
  }

  #recent(nowMs: number): QueueLoad & { readonly elapsedMs: number } {
    const before = this.#previous;
    return {
      elapsedMs: nowMs - (before ?? this.#current).sinceMs,
      count: this.#current.count + (before?.count ?? 0),
      bytes: this.#current.bytes + (before?.bytes ?? 0),
    };
  }
}

/** The admission controllers of one node's group service. */
export interface AdmissionControllers {
  /** Admits commands, whether this node is the leader or forwards them. */
  readonly proposals: AdmissionController;
  /** Admits reads. `oldest` ignores the reads of visitors (anonymous users). */
  readonly reads: Pick<AdmissionController, 'oldest' | 'run'>;
}

export function createAdmissionControllers(settings: HostSettings, clock: Clock): AdmissionControllers {
  const proposals: FairLimiterLimits = {
    maxCount: settings.maxPendingProposals,
    maxBytes: settings.maxPendingProposalBytes,
    maxClientCount: settings.maxClientProposals,
    maxClientBytes: settings.maxClientProposalBytes,
  };
  const { maxPendingReadBytes: maxBytes, maxPendingReads: maxCount } = settings;
  const reads: FairLimiterLimits = { maxCount, maxBytes, maxClientCount: maxCount, maxClientBytes: maxBytes };
  const ofUsers = new AdmissionController({ name: 'reads', limits: reads, clock });
  // Anonymous visitors get their own controller: their reads may wait long, which lowers its limit.
  const ofVisitors = new AdmissionController({ name: 'reads of visitors', limits: reads, clock });
  return {
    proposals: new AdmissionController({ name: 'proposals', limits: proposals, clock }),
    reads: {
      run: (request, work) =>
        (request.call.caller?.account?.isVisitor ? ofVisitors : ofUsers).run(request, work),
      get oldest() {
        return ofUsers.oldest;
      },
    },
  };
}
