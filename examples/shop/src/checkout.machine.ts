import type { Secret } from 'decoraft';
import { type Steps, Workflow, workflow } from 'decoraft/workflows';
import { Order } from './order.machine.js';
import type { Payments } from './payments.service.js';
import { Show } from './show.machine.js';

export class Checkout extends Workflow {
  static readonly entities = 'checkouts';
  static override readonly access = Workflow.starterOnly;

  @workflow *run(showId: string, seats: string[], card: Secret): Steps<string> {
    if (!/^\w{1,64}$/.test(card.reveal())) throw new Error('This card is invalid.');
    const orderId = this.context.randomUUID();
    const show = this.call(Show, showId);
    // Orders are closed to users. This key is safe, because the buyer cannot choose it.
    const order = this.asSystem.call(Order, orderId);
    const payments = this.service<Payments>('payments');
    const cents = yield* show.lock(seats).withUndo(() => show.unlock(seats));
    yield* order.open(showId, seats, cents).withUndo(() => order.mark('declined'));
    yield* payments.charge(orderId, cents, card).withUndo(() => payments.refund(orderId));
    yield* order.mark('paid');
    yield* show.sell(seats);
    return orderId;
  }
}
