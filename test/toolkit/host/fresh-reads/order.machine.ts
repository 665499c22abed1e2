import { cmd, index, type IndexEntry, qry, StateMachine } from 'decoraft';
import { type Steps, Workflow, workflow } from 'decoraft/workflows';
import type { Desk } from './desk.service.js';

export class Order extends StateMachine {
  private total = 0;

  @index({ countPrefix: 1 }) byKey(): IndexEntry<[string], number> {
    return { key: [this.key], value: this.total };
  }

  @cmd save(total: number): void {
    this.total = total;
  }

  @qry read(): number {
    return this.total;
  }
}

/** A single machine. */
export class Till extends StateMachine {
  private totals = new Map<string, number>();

  @cmd save(key: string, total: number): void {
    this.totals.set(key, total);
  }

  @cmd forward(key: string, total: number): void {
    this.send(Order, 'orders', key).save(total);
  }

  @qry read(key: string): number {
    return this.totals.get(key) ?? 0;
  }
}

/** Saves the total unless it is 0, and then reads the order. */
export class Checkout extends Workflow {
  @workflow *run(key: string, total: number, readsBy: 'nothing' | 'query' | 'service'): Steps<number> {
    if (total > 0) yield* this.asSystem.call(Order, 'orders', key).save(total);
    if (readsBy === 'query') return yield* this.asSystem.query(Order, 'orders', key).read();
    return readsBy === 'service' ? yield* this.service<Desk>('desk').read(key) : 0;
  }
}
