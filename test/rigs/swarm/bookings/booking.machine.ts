import { cmd, qry, StateMachine } from 'decoraft';
import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';
import type { Cashier } from './cashier.service.js';

export const PRICE = 40;
export const PAUSE_MS = 100;
const RETRIES = { timeoutMs: 1_000, backoffMs: 50, maxBackoffMs: 500 };

export interface VenueState {
  readonly seats: Map<number, { booking: string; isSold: boolean }>;
  /** The commands that have succeeded, by booking. */
  readonly steps: Map<string, string[]>;
}

export class Venue extends StateMachine {
  private readonly state: VenueState = { seats: new Map(), steps: new Map() };

  @cmd({ internal: true }) reserve(booking: string, seat: number): number {
    this.record(booking, 'reserve');
    if (this.state.seats.has(seat)) throw Object.assign(new Error(`${seat} is taken`), { code: 'taken' });
    this.state.seats.set(seat, { booking, isSold: false });
    return PRICE;
  }

  @cmd({ internal: true }) sell(booking: string, seat: number): void {
    this.record(booking, 'sell');
    this.state.seats.set(seat, { booking, isSold: true });
  }

  @cmd({ internal: true }) release(booking: string, seat: number): void {
    this.record(booking, 'release');
    if (this.state.seats.get(seat)?.booking === booking) this.state.seats.delete(seat);
  }

  @cmd({ internal: true }) record(booking: string, step: string): void {
    const { steps } = this.state;
    steps.set(booking, [...(steps.get(booking) ?? []), step]);
  }

  @qry read(): VenueState {
    return this.state;
  }
}

/** Buys a seat in all venues or in none, with every kind of step. Returns the amount paid. */
export class Booking extends Workflow {
  static override readonly access = 'everybody';
  static override readonly roles = ['*'];

  @workflow *run(venues: string[], seat: number, timeoutMs: number): Steps<number> {
    const cashier = this.service<Cashier>('cashier', RETRIES);
    let action: 'release' | 'sell' = 'release';
    try {
      const prices = yield* this.all(venues.map((venue) => this.hold(venue, seat)));
      const card = yield* this.receive(this.pay, { timeoutMs });
      const amounts = yield* this.all(prices.map((price) => cashier.charge(this.key, price, card)));
      action = 'sell';
      return amounts.reduce((total, amount) => total + amount);
    } finally {
      yield* this.all(venues.map((venue) => this.settle(venue, seat, action)));
    }
  }

  @signal({ beforeStart: true }) pay(card: string): string {
    return card;
  }

  private *hold(venue: string, seat: number): Steps<number> {
    const price = yield* this.asSystem.call(Venue, 'venues', venue).reserve(this.key, seat);
    yield* this.sleep(PAUSE_MS);
    return price;
  }

  private *settle(venue: string, seat: number, action: 'release' | 'sell'): Steps<void> {
    if (action === 'sell') yield* this.asSystem.call(Venue, 'venues', venue).sell(this.key, seat);
    else yield* this.asSystem.call(Venue, 'venues', venue).release(this.key, seat);
  }
}
