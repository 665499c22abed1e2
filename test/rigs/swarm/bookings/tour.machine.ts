import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';
import { causeBug } from '../../../support/bug.js';
import { PAUSE_MS, Venue } from './booking.machine.js';
import type { Cashier } from './cashier.service.js';

export const DEPOSIT = 5;
export const RETENTION_MS = 60_000;
const RETRIES = { timeoutMs: 1_000, backoffMs: 50, maxBackoffMs: 500 };

export interface Itinerary {
  readonly venues: string[];
  readonly seat: number;
  readonly card: string;
  /** How long the run waits for `confirm`. */
  readonly timeoutMs: number;
  /** Happens after the charges. `overrun` exceeds the limit of steps, and `runaway` also catches that error. */
  readonly twist: 'none' | 'bug' | 'overrun' | 'runaway';
}

/** A child of a tour: holds one seat, and pays for it. */
export class Leg extends Workflow {
  static override readonly retentionMs = RETENTION_MS;

  @workflow *run(tour: string, key: string, seat: number, card: string): Steps<number> {
    const venue = this.asSystem.call(Venue, 'tour-venues', key);
    const till = this.service<Cashier>('till', RETRIES);
    const price = yield* venue.reserve(tour, seat).withUndo(() => venue.release(tour, seat));
    yield* till.charge(tour, price, card).withUndo(() => till.charge(tour, -price, card));
    yield* this.sleep(PAUSE_MS);
    return price;
  }
}

/** Buys a seat in all venues or in none, and relies on undos for that. Returns the amount paid. */
export class Tour extends Workflow {
  static override readonly access = 'everybody';
  static override readonly roles = ['*'];
  static override readonly retentionMs = RETENTION_MS;

  /** @param laps How often the run continues as new before it buys. */
  @workflow *run(itinerary: Itinerary, laps: number): Steps<number> {
    const { card, seat, timeoutMs, twist, venues } = itinerary;
    if (laps > 0) {
      yield* this.asSystem.call(Venue, 'tour-venues', 'lobby').record(this.key, `lap ${laps}`);
      return yield* this.continueAsNew(itinerary, laps - 1);
    }
    const leg = this.asSystem.child(Leg, 'legs');
    const legs = venues.map((key) =>
      leg.run(this.key, key, seat, card).withUndo((price) => this.giveBack(key, price, itinerary)),
    );
    const prices = yield* this.all(legs, { limit: 2 });
    const first = yield* this.race({
      confirmed: this.receive(this.confirm),
      late: this.sleep(timeoutMs),
      never: this.holdDeposit(card),
    });
    if (first.name === 'late') throw Object.assign(new Error('no confirmation'), { code: 'late' });
    if (twist === 'bug') this.printTickets();
    else if (twist !== 'none') yield* this.spin(twist);
    yield* this.all(venues.map((key) => this.asSystem.call(Venue, 'tour-venues', key).sell(this.key, seat)));
    return prices.reduce((total, price) => total + price);
  }

  @signal confirm(): void {}

  private printTickets(): void {
    causeBug();
  }

  /** Always loses its race, so the deposit is always refunded. */
  private *holdDeposit(card: string): Steps<void> {
    yield* this.service<Cashier>('till', RETRIES)
      .charge(this.key, DEPOSIT, card)
      .withUndo(() => this.refund(DEPOSIT, card));
    yield* this.sleep(Infinity);
  }

  private *giveBack(key: string, price: number, { card, seat }: Itinerary): Steps<void> {
    yield* this.refund(price, card);
    yield* this.asSystem.call(Venue, 'tour-venues', key).release(this.key, seat);
  }

  /** The sleep lets a cancellation or an abort arrive in the middle of an undo. */
  private *refund(amount: number, card: string): Steps<void> {
    yield* this.sleep(PAUSE_MS);
    yield* this.service<Cashier>('till', RETRIES).charge(this.key, -amount, card);
  }

  private *spin(twist: 'overrun' | 'runaway'): Steps<void> {
    for (;;) {
      try {
        yield* this.sleep(0);
      } catch (error) {
        if (twist === 'overrun') throw error;
      }
    }
  }
}
