import { cmd, qry, StateMachine } from 'decoraft';

/** Version 2 accepts all log entries of the machine in `v1`. */
export class Till extends StateMachine {
  private sum = 0;

  @cmd add(amount: number, note?: string): number {
    return (this.sum += note === 'twice' ? 2 * amount : amount);
  }

  @qry total(): bigint {
    return BigInt(this.sum);
  }
}
