import { cmd, qry, StateMachine } from 'decoraft';

export class Account extends StateMachine {
  private balance = 100;

  @cmd transfer(to: string, amount: number): void {
    this.balance -= amount;
    this.send(Account, 'accounts', to).deposit(amount);
    if (this.balance < 0) throw new Error('overdrawn');
  }

  @cmd deposit(amount: number): void {
    this.balance += amount;
  }

  @qry({ consistency: 'linearizable' }) getBalance(): number {
    return this.balance;
  }
}

/** Keeps cents. `cent-account.ts` adds its migration. */
export class CentAccount extends StateMachine {
  private cents = 10_000;

  @cmd transfer(to: string, amount: number): void {
    this.cents -= 100 * amount;
    this.send(CentAccount, 'accounts', to).deposit(amount);
    if (this.cents < 0) throw new Error('overdrawn');
  }

  @cmd deposit(amount: number): void {
    this.cents += 100 * amount;
  }

  @qry({ consistency: 'linearizable' }) getBalance(): number {
    return this.cents / 100;
  }
}

/** {@link Account} with one more field, which needs no version. */
export class CountingAccount extends Account {
  private deposits = 0;

  @cmd override deposit(amount: number): void {
    super.deposit(amount);
    this.deposits += 1;
  }

  @qry countDeposits(): number {
    return this.deposits;
  }
}
