import { cmd, qry, StateMachine } from 'decoraft';

/** Version 1 of a machine whose next version accepts all its log entries. */
export class Till extends StateMachine {
  private sum = 0;

  @cmd add(amount: number): number {
    return (this.sum += amount);
  }

  @qry total(): number {
    return this.sum;
  }
}
