import { createRefusal, type DecoraftError } from '../../base/index.js';
import type { RequestId, SessionId } from '../../protocol/index.js';

/**
 * Keeps the leader from logging commands of a session out of order. The replicas execute a session's commands
 * in sequence and reject any other, so logging one early would waste an entry on every server. This happens
 * mostly after some commands of a session were refused for overload. Only an optimisation: the replicas
 * enforce the order.
 */
export class SessionSequencer {
  /** Last appended but not yet applied sequence number by session. */
  readonly #appended = new Map<SessionId, number>();

  /** Must be called after a change of leadership: appended entries may have been lost. */
  forgetAll(): void {
    this.#appended.clear();
  }

  /** Returns the last sequence number of a session that has been appended or cancelled. */
  getLast({ acknowledged, session }: RequestId, lastApplied: number): number {
    return Math.max(lastApplied, acknowledged, this.#appended.get(session) ?? 0);
  }

  /**
   * Appends a batch if the command before it has been appended.
   *
   * @param lastApplied Last applied sequence number of the session.
   * @param append Appends the batch; resolves when it has been applied.
   * @param count Number of commands in the batch.
   * @throws DecoraftError `Unavailable` with `data.appended` false if an earlier command is missing.
   */
  take<Result>(
    origin: RequestId,
    lastApplied: number,
    append: () => Promise<Result>,
    count = 1,
  ): Promise<Result> {
    const { sequence, session } = origin;
    const last = this.getLast(origin, lastApplied);
    if (sequence > last + 1) {
      throw createOutOfOrderError(`command ${sequence} of session ${session} arrived before ${last + 1}`);
    }
    const appending = append();
    const end = sequence + count - 1;
    if (end > last) this.#appended.set(session, end);
    appending.then(
      // From now on, the replica has the number.
      () => this.#appended.get(session) === end && this.#appended.delete(session),
      () => (this.#appended.get(session) ?? 0) >= sequence && this.#appended.set(session, sequence - 1),
    );
    return appending;
  }
}

export function createOutOfOrderError(reason: string): DecoraftError {
  return createRefusal('Unavailable', `${reason}; retry in order`, { outOfOrder: true });
}
