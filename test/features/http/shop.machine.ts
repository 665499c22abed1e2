import { cmd, event, qry, StateMachine, sub } from 'decoraft';
import { z } from 'zod';

export interface Parcel {
  sent: Date;
  weight: bigint;
  label: Uint8Array;
  tags: Set<string>;
  parts: Map<string, number>;
  note?: string;
}

export type Filter =
  | { items: Filter[]; op: 'and' }
  | { items: Filter[]; op: 'or' }
  | { op: 'at'; time: Date };

/** Stands for a condition of a schema that changes with time. */
export const reservations = { isOpen: true };

/** Sells things. */
export class Shop extends StateMachine {
  static override readonly access = 'everybody';
  static override readonly roles = ['user'];

  private total = 0;

  @sub onSold = event<(item: string) => number>();

  /** Returns the number of all sold items. */
  @cmd({ was: 'vend' }) sell(item: string, count = 1): number {
    if (count < 0) throw Object.assign(new Error('no refunds'), { code: 'Refund' });
    for (let left = Math.min(count, 5_000); left > 0; left--) this.onSold(item).notify(++this.total);
    return this.total;
  }

  @cmd({ input: z.string().refine(() => reservations.isOpen) }) reserve(item: string): number {
    return this.sell(item);
  }

  @cmd print(bytes: number): string {
    this.total += 1;
    return 'x'.repeat(Math.max(0, Math.min(bytes, 100_000)));
  }

  @cmd ship(parcel: Parcel, ...stops: string[]): [Parcel, string[], number] {
    return [parcel, stops, parcel.sent.getUTCFullYear()];
  }

  @cmd({ roles: ['owner'] }) close(): void {}

  /** A method for timers can tell them from clients only by the session. */
  @cmd hasSession(): boolean {
    return this.context.session !== undefined;
  }

  @qry sold(offset = 0): number {
    return this.total + offset;
  }

  @qry match(filter: Filter): string {
    return filter.op;
  }
}
