import { type Cluster, DecoraftError, onAbort } from 'decoraft/client';
import {
  callInSession,
  checkPositive,
  MAX_TIMER_MS,
  refuseActAs,
  sleep,
  type Pin,
} from '../support/calls.js';
import type { Data } from '../support/data.js';
import { addSignal } from '../support/lazy-signal.js';
import { isRetryableOrUnknown } from '../support/waiting.js';
import { runJob } from '../support/worker.js';
import { ResultStoreClient } from './generated/result-store.client.js';
import type { ClaimResponse, StorePolicy } from './result-store.machine.js';

export interface StoreOptions {
  /** Maximum number of keys; by default 100,000 in a `Cache`, and 1,000,000 in `IdempotencyKeys`. */
  readonly maxEntries?: number;
  /** Maximum size of keys and values, counting 3 bytes per character; 256 MiB by default. */
  readonly maxBytes?: number;
  /**
   * Milliseconds after which another process takes over from a dead one; 30,000 by default. Extended three
   * times within that period while the work runs.
   */
  readonly leaseMs?: number;
}

/** The right to compute the value of a key. */
export interface Flight {
  /** Fencing token, greater than all earlier ones of this machine. */
  readonly token: number;
  /** Above 1 if an earlier attempt was interrupted. Its effects may have taken place. */
  readonly attempt: number;
  /** Aborts when this process learns that its result will not be stored, or after `timeoutMs`. */
  readonly signal: AbortSignal;
}

/** A token is only valid for the user and the cluster of `pin`. */
export type Claim = Omit<Flight, 'signal'> & { readonly pin: Pin };

const MAX_POLL_MS = 500;

/** Claims keys of a `ResultStore`, and holds the claims while their values are computed. */
export class SingleFlight {
  readonly cluster: Cluster;
  readonly store: ResultStoreClient;
  readonly policy: StorePolicy;
  readonly leaseMs: number;

  constructor(
    cluster: Cluster,
    machine: string,
    options: StoreOptions & Pick<StorePolicy, 'mayEvict' | 'ttlMs'>,
  ) {
    const { leaseMs = 30_000, maxBytes = 2 ** 28, maxEntries = 100_000, mayEvict, ttlMs } = options;
    refuseActAs(machine, options);
    checkPositive({ maxBytes, maxEntries, ttlMs });
    checkPositive({ leaseMs }, MAX_TIMER_MS);
    this.cluster = cluster;
    this.store = new ResultStoreClient(cluster, machine);
    this.policy = { maxBytes, maxEntries, mayEvict, ttlMs };
    this.leaseMs = leaseMs;
  }

  call<Result>(command: (store: ResultStoreClient) => Promise<Result>, pin?: Pin): Promise<Result> {
    return callInSession(this.cluster, () => command(this.store), pin);
  }

  /** Polls for up to `waitMs` while another caller holds the claim. */
  async claim(
    key: string,
    fingerprint: string,
    waitMs: number,
    pin: Pin = this.cluster.pin(),
  ): Promise<ClaimResponse & Pick<Claim, 'pin'>> {
    const endMs = performance.now() + waitMs;
    for (let pollMs = 10; ; pollMs = Math.min(2 * pollMs, MAX_POLL_MS)) {
      const response = await this.call(
        (store) => store.claim(key, fingerprint, this.leaseMs, this.policy),
        pin,
      );
      const leftMs = endMs - performance.now();
      if (response.kind !== 'pending' || leftMs <= 0) return { ...response, pin };
      await sleep(Math.min(pollMs, leftMs));
    }
  }

  /**
   * Extends the claim while `work` runs, and abandons it if `work` throws. After `timeoutMs`, rejects with
   * `DeadlineExceeded` and stops extending. The next claim then counts as a further attempt.
   */
  async hold<Value>(
    key: string,
    claim: Claim,
    work: (flight: Flight) => Value | Promise<Value>,
    timeoutMs: number,
  ): Promise<Value> {
    const { attempt, pin, token } = claim;
    const lost = new AbortController();
    const removeListener = onAbort(pin.signal, () => lost.abort(pin.signal.reason));
    const extend = async (): Promise<void> => {
      const extended = this.#callForClaim(
        (store) => store.extend(key, token, this.leaseMs, this.policy),
        pin,
      );
      if (await extended.catch(() => this.cluster.status !== 'closed')) return;
      clearInterval(timer);
      lost.abort(new DecoraftError('Cancelled', `the claim of key ${key} has ended`));
    };
    const timer = setInterval(() => void extend(), this.leaseMs / 3);
    try {
      return await runJob(() => work(addSignal({ attempt, token }, lost)), lost, { timeoutMs });
    } catch (thrown) {
      const hasTimedOut = lost.signal.aborted && thrown === lost.signal.reason;
      if (!hasTimedOut) await this.abandon(key, claim);
      throw thrown;
    } finally {
      removeListener();
      clearInterval(timer);
    }
  }

  /** Never throws: the lease ends the claim otherwise. */
  abandon(key: string, { pin, token }: Claim): Promise<void> {
    return this.#callForClaim((store) => store.abandon(key, token), pin).catch(() => undefined);
  }

  /**
   * Stores the value, with retries for the length of a lease. @returns Whether the claim was still the latest
   * one.
   */
  async complete(
    key: string,
    { pin, token }: Claim,
    value: unknown,
    ttlMs = this.policy.ttlMs,
  ): Promise<boolean> {
    const endMs = performance.now() + this.leaseMs;
    for (;;) {
      try {
        return await this.#callForClaim(
          (store) => store.complete(key, token, value as Data, { ...this.policy, ttlMs }),
          pin,
        );
      } catch (thrown) {
        if (!isRetryableOrUnknown(thrown) || performance.now() > endMs) throw thrown;
        await sleep(MAX_POLL_MS);
      }
    }
  }

  /** A claim has a token of its own, and other callers wait for it. So the loss of a lock must not stop this call. */
  #callForClaim<Result>(command: (store: ResultStoreClient) => Promise<Result>, pin: Pin): Promise<Result> {
    return this.call((store) => this.cluster.bypassFences(() => command(store)), pin);
  }
}
