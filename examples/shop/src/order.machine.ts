import { cmd, index, type IndexEntry, StateMachine } from 'decoraft';

export type OrderStatus = 'pending' | 'paid' | 'declined';

export interface OrderDetails {
  readonly buyer: string;
  readonly show: string;
  readonly seats: readonly string[];
  readonly cents: number;
  readonly timeMs: number;
  status: OrderStatus;
}

/** The lasting record of a checkout. Users reach it only through its indexes. */
export class Order extends StateMachine {
  static readonly entities = 'orders';

  private details: OrderDetails | undefined = undefined;

  @index({ access: 'owner' })
  byBuyer(): IndexEntry<[string, number], OrderDetails> | undefined {
    return this.details && { key: [this.details.buyer, this.details.timeMs], value: this.details };
  }

  @index({ access: 'everybody', roles: ['staff'] })
  byStatus(): IndexEntry<[OrderStatus, number], OrderDetails> | undefined {
    return this.details && { key: [this.details.status, this.details.timeMs], value: this.details };
  }

  @cmd({ internal: true, creates: true }) open(show: string, seats: string[], cents: number): void {
    const { principal, time } = this.context;
    this.details = { buyer: principal.id, show, seats, cents, timeMs: time, status: 'pending' };
  }

  @cmd({ internal: true }) mark(status: OrderStatus): void {
    this.details!.status = status;
  }
}
