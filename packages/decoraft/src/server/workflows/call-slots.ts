/** The fraction of a service's slots that the runs of one user may take. */
const USER_SHARE = 1 / 8;

/**
 * Limits the attempts that a group has in flight for one service. Each service has its own slots, so a service that
 * hangs does not delay the calls of another.
 *
 * A call that finds no free slot is not queued here. It stays in the queue on disk, and this class only remembers that
 * there is a backlog, so that `ServiceCaller` scans that queue again.
 *
 * In all methods, `user` is `undefined` for a run whose starter has no quotas. Such runs may take all slots.
 */
export class CallSlots {
  readonly #limit: number;
  /** The number of attempts in flight for each user that has any. */
  readonly #takenByUser = new Map<string | undefined, number>();
  /** The number of attempts in flight, without those that are within {@link freeDuring}. */
  #takenCount = 0;
  /** The number of attempts that have ended since the last scan began. */
  #releasedCount = 0;
  #hasBacklog = false;

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Whether a call has found no free slot since the last scan began. */
  get hasBacklog(): boolean {
    return this.#hasBacklog;
  }

  /**
   * Whether calls are waiting, and enough slots have become free to justify a scan. A scan has to skip the calls that
   * are in flight, and those of users without a free slot. So one scan for each released slot would be too expensive.
   */
  get isScanWorthwhile(): boolean {
    return this.#hasBacklog && this.#releasedCount >= this.#takenCount / 2;
  }

  /** Forgets the backlog. The scan that follows records it again if calls still find no slot. */
  beginScan(): void {
    this.#releasedCount = 0;
    this.#hasBacklog = false;
  }

  /** Returns whether any slot is free. Records a backlog if none is. */
  checkRoom(): boolean {
    const hasRoom = this.#takenCount < this.#limit;
    if (!hasRoom) this.#hasBacklog = true;
    return hasRoom;
  }

  /** Returns whether a run of this user may take a slot. Records a backlog if it may not. */
  checkRoomFor(user: string | undefined): boolean {
    const userLimit = user === undefined ? this.#limit : this.#limit * USER_SHARE;
    if (this.#countTakenBy(user) < userLimit) return this.checkRoom();
    this.#hasBacklog = true;
    return false;
  }

  take(user: string | undefined): void {
    this.#takenCount += 1;
    this.#takenByUser.set(user, this.#countTakenBy(user) + 1);
  }

  release(user: string | undefined): void {
    this.#takenCount -= 1;
    this.#releasedCount += 1;
    const remaining = this.#countTakenBy(user) - 1;
    if (remaining > 0) this.#takenByUser.set(user, remaining);
    else this.#takenByUser.delete(user);
  }

  /**
   * Lets other users have the slot of an attempt until `delay` resolves. The attempt still counts towards the share of
   * its own user. Without this, eight users whose outcomes wait for their quotas could hold all slots.
   */
  async freeDuring(delay: Promise<void>): Promise<void> {
    this.#takenCount -= 1;
    await delay;
    this.#takenCount += 1;
  }

  #countTakenBy(user: string | undefined): number {
    return this.#takenByUser.get(user) ?? 0;
  }
}
