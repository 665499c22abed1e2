import { cmd, derived, index, qry, StateMachine } from 'decoraft';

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
  @derived protected total = 0;

  override restored(): void {
    for (const { cents } of this.items.values()) this.total += cents;
    if (this.total < 0) throw new Error('the total is negative');
  }

  @cmd add(name: string, cents: number): void {
    this.items.set(name, { cents });
    this.total += cents;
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
