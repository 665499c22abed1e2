import { isRejected, type Steps, Workflow, workflow } from 'decoraft';
import { Order } from './order.machine.js';
import type { Payments } from './payments.service.js';
import { Show } from './show.machine.js';

export class Checkout extends Workflow {
  static override readonly access = Workflow.starterOnly;

  @workflow *run(showId: string, seats: string[], card: string): Steps<string> {
    const orderId = this.context.randomUUID();
    const show = this.call(Show, 'shows', showId);
    const order = this.call(Order, 'orders', orderId);
    const cents = yield* show.lock(seats);
    yield* order.open(showId, seats, cents);
    try {
      yield* this.service<Payments>('payments').charge(orderId, cents, card);
    } catch (error) {
      // After any other error, the card may have been charged.
      if (isRejected(error, 'declined')) yield* this.all([show.unlock(seats), order.mark('declined')]);
      throw error;
    }
    yield* this.all([show.sell(seats), order.mark('paid')]);
    return orderId;
  }
}
