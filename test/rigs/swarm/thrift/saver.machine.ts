import { cmd, qry, ref, StateMachine } from 'decoraft';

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
    openVault().deposit(100);
  }

  @qry balance(): number {
    return this.cents;
  }

  /** Joins the vault and all savers. */
  @qry balances(): number[] {
    return [openVault().balance(), ...SAVERS.map((key) => ref.asSystem(Saver, 'savers', key).balance())];
  }
}

/** A single machine, which migrates within the entry of a switch. */
export class Branch extends StateMachine {
  @qry visit(): void {}
}
