import { type Clock, createDeferred, DecoraftError, type Deferred } from '../../base/index.js';
import type { Raft } from '../../raft/index.js';
import { nodeId, type NodeId } from '../../raft/index.js';

/** Transfers leadership and tracks the callers waiting for it (thesis §3.10). */
export class LeadershipTransfer {
  readonly #raft: Raft;
  readonly #clock: Clock;
  readonly #limitMs: number;
  readonly #waiting = new Set<Deferred<void>>();

  /** @param limitMs Timeout; the core has cancelled a transfer that takes longer. */
  constructor(raft: Raft, clock: Clock, limitMs: number) {
    this.#raft = raft;
    this.#clock = clock;
    this.#limitMs = limitMs;
  }

  /**
   * Transfers leadership to `to`, by default to the most up-to-date voter. Resolves when this node no longer
   * leads.
   *
   * Rejects with `InvalidArgument` if the node cannot lead, and with `Unavailable` if it does not take over
   * in time.
   */
  async begin(to: string | undefined): Promise<void> {
    const { id, role } = this.#raft.status();
    const transferee = to === undefined ? this.#findMostUpToDate(id) : nodeId(to);
    if (transferee === undefined) {
      throw new DecoraftError('InvalidArgument', 'cannot transfer leadership: there is no other voter');
    }
    const result = this.#raft.transferLeadership(transferee);
    if (!result.ok) {
      throw new DecoraftError('InvalidArgument', `${transferee} cannot be made leader: ${result.reason}`);
    }
    if (role === 'leader' && transferee !== id) await this.#untilResigned();
  }

  /** Must be called when this node has lost leadership. */
  resigned(): void {
    for (const { resolve } of this.#waiting) resolve();
  }

  async #untilResigned(): Promise<void> {
    const ended = createDeferred<void>();
    this.#waiting.add(ended);
    const timer = this.#clock.after(this.#limitMs, () =>
      ended.reject(
        new DecoraftError('Unavailable', `leadership transfer timed out after ${this.#limitMs} ms; retry`),
      ),
    );
    try {
      await ended.promise;
    } finally {
      timer.cancel();
      this.#waiting.delete(ended);
    }
  }

  /** Returns the most up-to-date other voter, preferring recently active ones. */
  #findMostUpToDate(self: NodeId): NodeId | undefined {
    const { configuration, progress } = this.#raft.status();
    const others = progress.filter(({ id }) => id !== self && configuration.voters.includes(id));
    const active = others.filter(({ recentlyActive }) => recentlyActive);
    const [mostUpToDate] = (active.length > 0 ? active : others).toSorted(
      (left, right) => right.match - left.match,
    );
    return mostUpToDate?.id;
  }
}
