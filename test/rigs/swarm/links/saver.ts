/** A caller and its receiver, whose second releases change the unit of an argument. */
import { cmd, qry, ref, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';
import { defineRelease } from '../../../support/releases.js';

export const SAVERS = ['s0', 's1', 's2'];

const openVault = () => ref.asSystem(Vault, 'vaults', 'vault');

export class Vault extends StateMachine {
  private cents = 0;

  @cmd deposit(cents: number): void {
    this.cents += cents;
  }

  @qry balance(): number {
    return this.cents;
  }
}

export class Saver extends StateMachine {
  private cents = 0;

  @cmd save(): void {
    this.cents -= 100;
    openVault().deposit(this.getAmount());
  }

  @qry balance(): number {
    return this.cents;
  }

  /** Joins the vault and all savers. */
  @qry balances(): number[] {
    return [openVault().balance(), ...SAVERS.map((key) => ref.asSystem(Saver, 'savers', key).balance())];
  }

  protected getAmount(): number {
    return 100;
  }
}

export class EuroVault extends Vault {
  @cmd override deposit(euros: number | string): void {
    super.deposit(Number(euros) * 100);
  }
}

export class EuroSaver extends Saver {
  protected override getAmount(): number {
    return 1;
  }
}

/** A third release of the receiver alone. It must wait while the savers are rolled back. */
export class LaterVault extends EuroVault {}

/** Defines the operations of a vault, and returns the part of a fingerprint that links a saver to them. */
function defineVault(type: typeof Vault, amountType: string) {
  defineOperations(type, `machine Vault\ncmd deposit(amount: ${amountType}): void\nqry balance(): number\n`);
  return { 'calls Vault.deposit': 'true' };
}

defineOperations(Saver, 'machine Saver\ncmd save(): void\nqry balance(): number\nqry balances(): number[]\n');
defineRelease(Saver, undefined, defineVault(Vault, 'number'));
defineRelease(EuroSaver, Saver, defineVault(EuroVault, 'number | string'));
defineRelease(Vault);
defineRelease(EuroVault, Vault);
defineRelease(LaterVault, EuroVault);
