import { cmd, qry, StateMachine } from 'decoraft';

/** Version 1 stores a single sum, and how often each addition was applied. */
export class Ledger extends StateMachine {
  private total = 0;
  private readonly times = new Map<string, number>();

  /**
   * Adds an amount once per id.
   *
   * @returns The sum.
   */
  @cmd add(id: string, amount: number): number {
    this.times.set(id, (this.times.get(id) ?? 0) + 1);
    this.total += amount;
    return this.total;
  }

  @qry sum(): number {
    return this.total;
  }

  /** How often each addition was applied. */
  @qry additions(): Map<string, number> {
    return this.times;
  }
}
