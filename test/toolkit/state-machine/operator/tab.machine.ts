import { cmd, index, qry, StateMachine } from 'decoraft';

export interface Item {
  cents: number;
  due?: Date;
}

export type Payment = { kind: 'cash'; tip: number } | { kind: 'card'; tip: string };

export class Tab extends StateMachine {
  protected items = new Map<string, Item>();
  protected payment: Payment = { kind: 'cash', tip: 0 };
  protected extra: unknown[] = [new Date(0)];
  protected share = 0;

  protected get total(): number {
    return [...this.items.values()].reduce((sum, { cents }) => sum + cents, 0);
  }

  @cmd add(name: string, cents: number): void {
    this.items.set(name, { cents });
  }

  @cmd({ internal: true }) divide(guests: number): number {
    this.share = this.total / guests;
    return guests;
  }

  @qry({ consistency: 'linearizable' }) getTotal(): number {
    return this.total;
  }
}

export class IndexedTab extends Tab {
  @index byTotal() {
    return { key: this.total, value: this.items.size };
  }
}
