import { cmd, index, qry, type SessionId, StateMachine, table } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';
import { defineRelease } from '../../support/releases.js';

/** Release 1. */
export class Account extends StateMachine {
  cents = 0;
  luck = 0;
  holder = 0;
  lines = table<number, number, 'amount'>({ indexes: { amount: (cents) => cents } });

  override sessionEnded(session: SessionId): void {
    if (this.holder === session) this.holder = 0;
  }

  @index byCents(): { key: number } {
    return { key: this.cents };
  }

  @cmd deposit(cents: number): void {
    if (this.round(cents) === 666) this.destroy();
    this.cents += this.round(cents);
    this.luck = this.context.random() + this.context.time + this.context.index;
    this.lines.set(this.lines.size, this.round(cents));
  }

  @cmd quote(): number {
    return this.cents;
  }

  @cmd pay(to: string, cents: number): void {
    if (this.cents < cents) throw new Error('overdrawn');
    this.cents -= cents;
    this.send(Account, 'accounts', to).deposit(cents);
  }

  /** Pays 2 cents, or without a receiver deposits them. */
  @cmd later(seconds: number, to: string): void {
    if (to) this.schedule(1_000 * this.round(seconds), 'pay', to, 2);
    else this.schedule(1_000 * this.round(seconds), 'deposit', 2);
  }

  /** Pays 50 cents after the time. The bad release is too early for an odd number of seconds. */
  @cmd invest(seconds: number): void {
    this.schedule(1_000 * this.round(seconds), 'payInterest', this.context.time + 1_000 * seconds);
  }

  @cmd({ internal: true }) payInterest(dueMs: number): void {
    if (this.context.time < dueMs) throw new Error('not due');
    this.cents += 50;
  }

  @cmd hold(): void {
    this.holder = this.context.session!;
  }

  @qry read(): object {
    const lines = this.lines.index('amount').range({ limit: 1_000 });
    return { cents: this.cents, holder: this.holder, lines: lines.map(({ indexKey }) => indexKey) };
  }

  round(value: number): number {
    return value;
  }
}

defineOperations(
  Account,
  `
machine Account
qry byCents($range: { min?: number; limit: number }): unknown
cmd deposit(cents: number): void
cmd quote(): number
cmd pay(to: string, cents: number): void
cmd later(seconds: number, to: string): void
cmd invest(seconds: number): void
internal cmd payInterest(dueMs: number): void
cmd hold(): void
qry read(): unknown
`,
);
defineRelease(Account);

/** Release 2 loses one from each odd number. */
export class BadAccount extends Account {
  override round(value: number): number {
    return value - (value % 2);
  }
}

defineRelease(BadAccount, Account);

/** A single machine, with the same two releases. */
class Vault extends StateMachine {
  cents = 0;

  @cmd deposit(cents: number): void {
    this.cents += this.round(cents);
  }

  @cmd later(seconds: number): void {
    this.schedule(1_000 * seconds, 'deposit', 2);
  }

  round(value: number): number {
    return value;
  }
}

defineRelease(
  defineOperations(
    Vault,
    'machine Vault\ncmd deposit(cents: number): void\ncmd later(seconds: number): void\n',
  ),
);

export class BadVault extends Vault {
  override round(value: number): number {
    return value - (value % 2);
  }
}

defineRelease(BadVault, Vault);
