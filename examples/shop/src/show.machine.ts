import { type AccessRule, cmd, qry, StateMachine, type TimerId } from 'decoraft';
import { Cart } from './cart.machine.js';
import { HOLD_MS, MAX_HOLDS, ROWS, SHOWS } from './catalog.js';

interface Hold {
  readonly buyer: string;
  readonly cents: number;
  readonly expiresMs: number;
  readonly timer: TimerId;
  /** While true, only the checkout that has locked the hold can end it. */
  isLocked: boolean;
}

/** The seats of one show. */
export class Show extends StateMachine {
  static readonly entities = 'shows';
  static override readonly access: AccessRule<Show> = (_caller, key, _show, { method }) =>
    SHOWS.has(key) && ['seats', 'hold', 'release', 'lock', 'unlock', 'sell'].includes(method);

  private readonly holds = new Map<string, Hold>();
  private readonly sold = new Set<string>();

  @qry seats(): { held: string[]; sold: string[] } {
    return { held: [...this.holds.keys()], sold: [...this.sold] };
  }

  @cmd hold(seat: string): void {
    const buyer = this.context.principal.id;
    const cents = ROWS.find(({ seats }) => seats.includes(seat))?.cents;
    if (cents === undefined) throw new Error('This seat does not exist.');
    if (this.holds.has(seat) || this.sold.has(seat)) throw new Error(`${seat} is taken.`);
    if ([...this.holds.values()].filter((hold) => hold.buyer === buyer).length >= MAX_HOLDS)
      throw new Error(`You can hold ${MAX_HOLDS} seats at a time.`);
    const expiresMs = this.context.time + HOLD_MS;
    const timer = this.schedule(HOLD_MS, 'expire', seat);
    this.holds.set(seat, { buyer, cents, expiresMs, timer, isLocked: false });
    this.send(Cart, buyer).add({ show: this.key, seat, cents, expiresMs });
  }

  @cmd release(seat: string): void {
    this.checkOwnHold(seat);
    this.endHold(seat);
  }

  @cmd({ internal: true }) expire(seat: string): void {
    const hold = this.holds.get(seat);
    if (hold && !hold.isLocked && hold.expiresMs <= this.context.time) this.endHold(seat);
  }

  /** Locks all of these holds, or none. Returns their price in cents. */
  @cmd({ internal: true }) lock(seats: string[]): number {
    if (seats.length === 0) throw new Error('Choose a seat first.');
    let cents = 0;
    for (const seat of seats) {
      const hold = this.checkOwnHold(seat);
      hold.isLocked = true;
      cents += hold.cents;
    }
    return cents;
  }

  /**
   * The holds keep their deadlines, so a declined card cannot extend them. No user may call this, but an
   * operator can free the seats of a terminated checkout.
   */
  @cmd({ roles: [] }) unlock(seats: string[]): void {
    for (const seat of seats) {
      const hold = this.holds.get(seat);
      if (hold) hold.isLocked = false;
      this.expire(seat);
    }
  }

  @cmd({ internal: true }) sell(seats: string[]): void {
    for (const seat of seats) {
      if (this.holds.get(seat)?.buyer !== this.context.principal.id)
        throw new Error(`Your hold of ${seat} has ended.`);
      this.endHold(seat);
      this.sold.add(seat);
    }
  }

  private checkOwnHold(seat: string): Hold {
    const hold = this.holds.get(seat);
    if (hold?.buyer !== this.context.principal.id) throw new Error('You do not hold this seat.');
    if (hold.isLocked) throw new Error(`A payment for ${seat} is in progress.`);
    return hold;
  }

  private endHold(seat: string): void {
    const { buyer, timer } = this.holds.get(seat)!;
    this.cancel(timer);
    this.holds.delete(seat);
    this.send(Cart, buyer).remove(this.key, seat);
  }
}
