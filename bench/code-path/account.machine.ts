import { cmd, ref, StateMachine } from 'decoraft';

/** The entity of the path `transfer`. */
export class Account extends StateMachine {
  static readonly entities = 'accounts';

  private cents = 1_000_000;

  @cmd transfer(to: string, cents: number): void {
    if (cents > this.cents) throw new Error(`cannot transfer ${cents} cents`);
    this.cents -= cents;
    ref(Account, to).deposit(cents);
  }

  @cmd({ internal: true }) deposit(cents: number): void {
    this.cents += cents;
  }
}
