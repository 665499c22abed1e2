/** The part of the slots that one user may fill. */
const USER_SHARE = 1 / 8;

/** Limits the attempts in flight for one service, so that a service that hangs stops no other. */
export class CallSlots {
  readonly #limit: number;
  /** `undefined` stands for all principals without quotas. */
  readonly #byUser = new Map<string | undefined, number>();
  #count = 0;
  /** Both since the last scan of the queue. */
  #released = 0;
  #hasBacklog = false;

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Whether a call has found no room. */
  get hasBacklog(): boolean {
    return this.#hasBacklog;
  }

  /** A scan passes all calls in flight, and those of users without room. So it waits until it can begin several. */
  get needsScan(): boolean {
    return this.#hasBacklog && this.#released >= this.#count / 2;
  }

  beginScan(): void {
    this.#released = 0;
    this.#hasBacklog = false;
  }

  /** Whether there is room for a call of this user. Notes the backlog otherwise. */
  admits(user: string | undefined): boolean {
    const share = user === undefined ? 1 : USER_SHARE;
    return this.#check((this.#byUser.get(user) ?? 0) < share * this.#limit) && this.admitsAny();
  }

  admitsAny(): boolean {
    return this.#check(this.#count < this.#limit);
  }

  #check(hasRoom: boolean): boolean {
    this.#hasBacklog ||= !hasRoom;
    return hasRoom;
  }

  take(user: string | undefined): void {
    this.#count += 1;
    this.#byUser.set(user, (this.#byUser.get(user) ?? 0) + 1);
  }

  release(user: string | undefined): void {
    const own = this.#byUser.get(user)! - 1;
    this.#count -= 1;
    this.#released += 1;
    if (own > 0) this.#byUser.set(user, own);
    else this.#byUser.delete(user);
  }

  /** Counts an attempt only towards its user meanwhile. Otherwise eight users at their quotas could stop all others. */
  async pause(delay: Promise<void>): Promise<void> {
    this.#count -= 1;
    await delay;
    this.#count += 1;
  }
}
