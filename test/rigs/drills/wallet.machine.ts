import { cmd, qry, StateMachine } from 'decoraft';

export interface Statement {
  readonly balance: number;
  readonly sent: number;
  readonly received: number;
  readonly version: number;
}

/** `transfers.ts` edits this class for a second release. */
export class Wallet extends StateMachine {
  private balance = 1_000;
  private sent = 0;
  private received = 0;

  @cmd transfer(to: string, amount: number): void {
    this.balance -= amount;
    this.sent += 1;
    this.send(Wallet, 'wallets', to).deposit(amount);
  }

  @cmd deposit(amount: number): void {
    this.balance += amount;
    this.received += 1;
  }

  @qry({ consistency: 'linearizable' }) read(): Statement {
    return { balance: this.balance, sent: this.sent, received: this.received, version: 1 };
  }
}
