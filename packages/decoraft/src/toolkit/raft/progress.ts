import { type Index, toIndex } from './entry.js';
import { type InflightLimits, Inflights } from './inflights.js';

/**
 * How the leader sends entries to a peer:
 *
 * - `probe`: one request at a time, to find the position where the logs agree.
 * - `replicate`: requests are pipelined within a window.
 * - `snapshot`: nothing is sent until the driver reports the outcome of the snapshot transfer.
 */
export type ProgressState = 'probe' | 'replicate' | 'snapshot';

/** A leader's view of one member's log, as in etcd's tracker. Invariant: `match < next`. */
export class Progress {
  state: ProgressState = 'probe';
  /** The last index up to which the peer's log is known to match, durably. Starts at 0. */
  match: Index = toIndex(0);
  /** The index of the next entry to send. In `replicate` it runs ahead of the acknowledgements. */
  next: Index;
  /**
   * Whether the peer has responded since the last quorum check (thesis §6.2). Always true for the leader
   * itself.
   */
  recentlyActive = false;
  /** Whether to send a request even without entries, to get a response. */
  probeIsDue = false;
  /** The newest heartbeat round that the peer has answered. */
  readSequence = 0;
  readonly inflights: Inflights;
  /** In `snapshot`: the index of the snapshot in transfer; otherwise 0. */
  pendingSnapshot: Index = toIndex(0);
  /**
   * Whether to send nothing until the peer responds. A heartbeat response is enough, because requests may be
   * lost (etcd
   * #13951).
   */
  #isPaused = false;
  /** The commit index of the last request. */
  #sentCommit = 0;

  constructor(next: Index, limits: InflightLimits) {
    this.next = next;
    this.inflights = new Inflights(limits);
  }

  /** Whether to send a request, given the leader's last and committed index. */
  needsAppend(lastIndex: Index, committed: Index): boolean {
    // The peer's commit index cannot exceed the entries already sent.
    const lacksCommit = committed > this.#sentCommit && this.#sentCommit < this.next - 1;
    const hasNews = this.probeIsDue || lacksCommit || (this.next <= lastIndex && this.canSendEntries);
    return hasNews && !this.isPaused;
  }

  /** Whether the follower currently receives only heartbeats. */
  get isPaused(): boolean {
    return this.#isPaused || this.state === 'snapshot';
  }

  /** If false, the window is full. An empty request may still be sent to learn what the peer received. */
  get canSendEntries(): boolean {
    return this.state === 'probe' || !this.inflights.isFull;
  }

  /** Records a request that was sent with `count` entries of `bytes` bytes, starting at `next`. */
  recordSent(count: number, bytes: number, commit: Index): void {
    this.probeIsDue = false;
    this.#sentCommit = commit;
    if (this.state === 'probe') {
      if (count > 0) this.#isPaused = true;
      return;
    }
    if (count > 0) {
      this.next = toIndex(this.next + count);
      this.inflights.add(this.next - 1, bytes);
    }
    this.#isPaused = this.inflights.isFull;
  }

  /**
   * Records that the peer's log matches up to `matched`.
   *
   * @param firstIndex The first index of the leader's log. A peer that reaches it no longer needs a snapshot,
   *   whatever the outcome of a transfer.
   * @returns Whether `match` increased.
   */
  acknowledge(matched: Index, firstIndex: Index): boolean {
    const isNews = matched > this.match;
    if (isNews) {
      this.match = matched;
      this.next = toIndex(Math.max(this.next, matched + 1));
      this.#isPaused = false;
    }
    if (this.state === 'replicate') this.inflights.freeUpTo(matched);
    else if (this.state === 'probe' && matched === this.match) this.becomeReplicate();
    else if (this.state === 'snapshot' && isNews && matched + 1 >= firstIndex) this.becomeReplicate();
    return isNews;
  }

  /**
   * Records that the peer's log does not match at `rejected`.
   *
   * @param hint The position to probe next.
   * @returns False for a delayed response, which must not trigger a new probe: if the peer lost acknowledged
   *   entries, requests and rejections would otherwise repeat at network speed.
   */
  reject(rejected: Index, hint: Index): boolean {
    if (rejected <= this.match) return false;
    if (this.state === 'replicate') {
      this.becomeProbe();
      return true;
    }
    if (this.state === 'snapshot' || this.next - 1 !== rejected) return false;
    this.#retreatTo(Math.max(Math.min(rejected, hint + 1), this.match + 1));
    this.#isPaused = false;
    this.probeIsDue = true;
    return true;
  }

  /** Allows another request, because the peer responds and earlier requests may be lost. */
  resume(): void {
    this.#isPaused = false;
  }

  /**
   * Sends a request immediately, unless a snapshot is in transfer. The response shows how far the peer's log
   * matches.
   */
  probeNow(): void {
    this.#isPaused = false;
    this.probeIsDue = true;
  }

  /** Sends nothing until the peer responds. */
  pause(): void {
    this.#isPaused = true;
  }

  /** Starts probing. Assumes that a snapshot in transfer has arrived; see `abandonSnapshot`. */
  becomeProbe(): void {
    this.#enter('probe', Math.max(this.match, this.pendingSnapshot) + 1);
  }

  becomeReplicate(): void {
    this.#enter('replicate', this.match + 1);
  }

  becomeSnapshot(at: Index): void {
    this.#enter('snapshot', at + 1);
    this.pendingSnapshot = at;
    this.#sentCommit = at;
  }

  /** Records that the snapshot in transfer did not arrive. */
  abandonSnapshot(): void {
    this.pendingSnapshot = toIndex(0);
  }

  #enter(state: ProgressState, next: number): void {
    this.state = state;
    this.#isPaused = false;
    this.probeIsDue = false;
    this.pendingSnapshot = toIndex(0);
    this.inflights.clear();
    this.#retreatTo(next);
  }

  #retreatTo(next: number): void {
    this.next = toIndex(next);
    this.#sentCommit = Math.min(this.#sentCommit, next - 1);
  }
}
