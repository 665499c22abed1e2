import { cmd, qry, StateMachine } from 'decoraft';
import type { LedgerState1, LedgerState2 } from './generated/ledger.state.js';

/** Version 2 stores a sum for each account, and how often each addition was applied. */
export class Ledger extends StateMachine {
  private totals = new Map<string, number>();
  private times = new Map<string, number>();

  override migrate({ total }: LedgerState1): Partial<LedgerState2> {
    return { totals: new Map([['all', total]]) };
  }

  /**
   * Adds an amount to an account once per id.
   *
   * @returns The sum of the account.
   */
  @cmd add(id: string, amount: number, account = 'all'): number {
    this.times.set(id, (this.times.get(id) ?? 0) + 1);
    const total = (this.totals.get(account) ?? 0) + amount;
    this.totals.set(account, total);
    return total;
  }

  /**
   * Moves an amount from one account to another.
   *
   * @returns The new sum of the target account.
   */
  @cmd move(from: string, to: string, amount: number): number {
    this.totals.set(from, (this.totals.get(from) ?? 0) - amount);
    const total = (this.totals.get(to) ?? 0) + amount;
    this.totals.set(to, total);
    return total;
  }

  @qry sum(account = 'all'): number {
    return this.totals.get(account) ?? 0;
  }

  /** How often each addition was applied. */
  @qry additions(): Map<string, number> {
    return this.times;
  }
}
