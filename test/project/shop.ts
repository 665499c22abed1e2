/** The sources that `edits.ts` changes. `buy('ada', 2)` charges 2 × 10 + 1 + 2 + 3 + 4 = 30. */
export const CHARGE = 30;

export const SHOP = {
  'shop.machine.ts': `import { cmd, event, field, qry, sub } from 'decoraft';
import { shipping } from 'shipping';
import { Till } from './till.js';
import { getPrice } from './prices.js';
import settings from './settings.json' with { type: 'json' };
import { Audit } from '../audit.machine.js';

const FEE = 1;

interface Order { buyer: string; note?: string }

export class Shop extends Till {
  static override readonly access = 'everybody';
  private total = 0;
  private orders: Order[] = [];
  private motto = 'cheap';
  private isHeld = false;
  @sub onSold = event<() => { amount: number }>();

  @cmd buy(buyer: string, count: number): number {
    const amount = getPrice(count) + FEE + this.getTax() + shipping() + settings.tip;
    this.total += amount;
    this.orders.push({ buyer });
    this.onSold().notify({ amount });
    this.send(Audit, 'audit').record(amount);
    return amount;
  }

  @cmd hold(): void {
    this.isHeld = true;
    this.schedule(0, 'remind', 'ada');
  }

  @cmd remind(who: string): void {
    if (this.orders.length < 4) this.schedule(5000, 'remind', who);
    else this.isHeld = false;
  }

  @cmd advertise(text: string): void { this.motto = text; }

  @qry statement(): { sum: number; sales: number; waits: boolean } {
    return { sum: this.total, sales: this.orders.length, waits: this.isHeld };
  }
  // more
}
`,
  'till.ts': `import { StateMachine } from 'decoraft';
export abstract class Till extends StateMachine {
  protected getTax(): number { return 2; }
}
`,
  'prices.ts': `enum Price { Standard = 10 }
export function getPrice(count: number, discount = 0): number { return count * Price.Standard - discount; }
export function format(price: number): string { return 'EUR ' + price; }
`,
  'settings.json': '{ "tip": 4 }',
  'node_modules/shipping/package.json': '{ "name": "shipping", "version": "1.0.0" }',
  'node_modules/shipping/index.js': 'exports.shipping = () => 3;',
  'node_modules/shipping/index.d.ts': 'export function shipping(): number;',
} as const;

export const AUDIT = `import { cmd, qry, StateMachine } from 'decoraft';
export class Audit extends StateMachine {
  private received = 0;
  @cmd record(amount: number): void { this.received += amount; }
  @qry getReceived(): number { return this.received; }
}
`;
