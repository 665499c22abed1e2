import { cmd, event, qry, StateMachine, sub } from 'decoraft';

export class Counter extends StateMachine {
  /** With authentication, a caller needs the secret or a token with this role. */
  static override readonly roles = ['decoraft:backend'];

  private value = 0;

  /** Notifies of the new value when the counter changes. */
  @sub onChanged = event<() => number>();

  /** Adds to the counter and returns the new value. */
  @cmd add(amount: number): number {
    this.value += amount;
    this.onChanged().notify(this.value);
    return this.value;
  }

  @qry current(): number {
    return this.value;
  }
}
