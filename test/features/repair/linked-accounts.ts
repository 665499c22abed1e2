import { cmd, index, qry, ref, StateMachine, table } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';
import { addDeclarations, linkTo } from '../../support/declarations.js';
import { defineRelease } from '../../support/releases.js';

const open = (key: string) => ref.asSystem(Account, 'accounts', key);

/** Release 1. The receiver of a transfer pays a fee of 1 cent. */
export class Account extends StateMachine {
  cents = 0;
  name = '';
  lines = table<number, number>();

  @index({ unique: true }) byName(): { key: string } | undefined {
    return this.name ? { key: this.name } : undefined;
  }

  @cmd deposit(cents: number): void {
    if (this.cents + cents < 0) throw new Error('overdrawn');
    this.cents += cents;
    this.lines.set(this.lines.size, cents);
  }

  @cmd transfer(to: string, cents: number): void {
    const { collector, fee } = this.getFee(cents);
    this.deposit(-cents);
    open(to).deposit(cents - fee);
    if (fee > 0) open(collector).deposit(fee);
  }

  @cmd transferLater(to: string, cents: number): void {
    this.schedule(1_000, 'transfer', to, cents);
  }

  @cmd rename(name: string): void {
    this.name = this.normalize(name);
  }

  @cmd swapNames(other: string): void {
    this.name = open(other).exchange(this.name);
  }

  @cmd exchange(name: string): string {
    const old = this.name;
    this.name = name;
    return old;
  }

  @qry read(): { cents: number; name: string; lines: number[] } {
    const lines = this.lines.range({ limit: 100 }).map(({ value }) => value);
    return { cents: this.cents, name: this.name, lines };
  }

  @qry findHolder(name: string): string[] {
    const { items } = ref.asSystem(Account, 'accounts').byName({ limit: 100 });
    return items.filter(({ key }) => key === name).map(({ entity }) => entity);
  }

  getFee(_cents: number): { collector: string; fee: number } {
    return { collector: 'fees', fee: 1 };
  }

  normalize(name: string): string {
    return name.toLowerCase();
  }
}

defineOperations(
  Account,
  `
machine Account
qry byName($range: { limit: number }): unknown
cmd deposit(cents: number): void
cmd transfer(to: string, cents: number): void
cmd transferLater(to: string, cents: number): void
cmd rename(name: string): void
cmd swapNames(other: string): void
cmd exchange(name: string): string
qry read(): unknown
qry findHolder(name: string): unknown
`,
);

/** Release 2 takes 5 cents, but nothing of exactly 50. It keeps capital letters, drops digits, and swaps no names. */
export class BadAccount extends Account {
  override getFee(cents: number): { collector: string; fee: number } {
    return { collector: 'fees', fee: cents === 50 ? 0 : 5 };
  }

  override normalize(name: string): string {
    return name.replaceAll(/\d/g, '');
  }

  @cmd override swapNames(): void {}
}

const links = [linkTo('Account', 'deposit')];
const indexes = { byName: { isUnique: true } } as const;
defineRelease(Account);
addDeclarations(Account, { links, indexes });
defineRelease(BadAccount, Account);
addDeclarations(BadAccount, { links, indexes });

/** A single machine that pays into accounts. */
class Treasury extends StateMachine {
  paid = 0;

  @cmd grant(to: string, cents: number): void {
    this.paid += this.round(cents);
    open(to).deposit(this.round(cents));
  }

  round(cents: number): number {
    return cents;
  }
}

export class BadTreasury extends Treasury {
  override round(cents: number): number {
    return cents - (cents % 2);
  }
}

defineRelease(defineOperations(Treasury, 'machine Treasury\ncmd grant(to: string, cents: number): void\n'));
addDeclarations(Treasury, { links });
defineRelease(BadTreasury, Treasury);
addDeclarations(BadTreasury, { links });
