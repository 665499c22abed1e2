/** An application with a caller and its receiver. Its second release changes the unit of an argument. */
import { cmd, qry, ref, StateMachine } from 'decoraft';
import { defineOperations, getDefinition } from 'decoraft/internal/state-machine';
import { defineMigration, defineRelease, joinRelease } from '../../../support/releases.js';

export const SAVERS = ['s0', 's1', 's2'];

const openVault = () => ref.asSystem(Vault, 'vaults', 'vault');

class Vault extends StateMachine {
  private cents = 0;

  @cmd deposit(cents: number): void {
    this.cents += cents;
  }

  @qry balance(): number {
    return this.cents;
  }
}

class Saver extends StateMachine {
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

class EuroVault extends Vault {
  @cmd override deposit(euros: number | string): void {
    super.deposit(Number(euros) * 100);
  }
}

class EuroSaver extends Saver {
  protected override getAmount(): number {
    return 1;
  }
}

/** A single machine, which migrates within the entry of a switch. */
class Branch extends StateMachine {}

/** Release 3 must never become active. If only its vault did, money would appear. */
class GenerousVault extends EuroVault {
  @cmd override deposit(euros: number | string): void {
    super.deposit(Number(euros) + 1);
  }
}

class BrokenBranch extends Branch {
  override migrate(): never {
    throw new Error('the branch cannot migrate');
  }
}

export const THRIFT_RELEASES = [
  { saver: Saver, vault: Vault, branch: Branch },
  { saver: EuroSaver, vault: EuroVault, branch: class extends Branch {} },
  { saver: class extends EuroSaver {}, vault: GenerousVault, branch: BrokenBranch },
  { saver: class extends EuroSaver {}, vault: class extends EuroVault {}, branch: class extends Branch {} },
] as const;

defineOperations(Saver, 'machine Saver\ncmd save(): void\nqry balance(): number\nqry balances(): number[]\n');
defineOperations(Vault, 'machine Vault\ncmd deposit(amount: number): void\nqry balance(): number\n');
defineOperations(
  EuroVault,
  'machine Vault\ncmd deposit(amount: number | string): void\nqry balance(): number\n',
);
defineOperations(Branch, 'machine Branch\n');
for (const [at, { branch, saver, vault }] of THRIFT_RELEASES.entries()) {
  const older = THRIFT_RELEASES[at - 1];
  defineRelease(saver, older?.saver, { 'calls Vault.deposit': 'true' });
  defineRelease(vault, older?.vault);
  if (branch === BrokenBranch) defineMigration(branch, older!.branch);
  else defineRelease(branch, older?.branch);
  // Release 4 repairs the migration, which no longer runs any code.
  if (older?.branch === BrokenBranch) {
    const { table, ...facts } = getDefinition(branch);
    defineOperations(branch, table, {
      ...facts,
      code: { ...table.code!, migrations: [{ from: 'thrift-2' }] },
    });
  }
  joinRelease('thrift', at + 1, saver, vault, branch);
}
