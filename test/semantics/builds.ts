/** The recorded builds. Their fingerprints are the names of the classes, so the generator cannot change them. */
import { cmd } from 'decoraft';
import { defineMigration, defineRelease } from '../support/releases.js';
import { Journal, Purse } from './generated/operations.js';

class FirstJournal extends Journal {}
defineRelease(FirstJournal);

class LoudJournal extends FirstJournal {
  override migrate({ lines }: { lines: string[] }): object {
    return { lines: lines.map((line) => line.toUpperCase()) };
  }
}
defineMigration(LoudJournal, FirstJournal);

class SignedJournal extends LoudJournal {
  @cmd override write(text: string): number {
    return super.write(`${text}, signed`);
  }
}
defineRelease(SignedJournal, LoudJournal);

class FirstPurse extends Purse {}
defineRelease(FirstPurse);

class CentPurse extends FirstPurse {
  override migrate({ sum }: { sum: number }): object {
    return { sum: 100 * sum };
  }
}
defineMigration(CentPurse, FirstPurse);

class DoublingPurse extends CentPurse {
  @cmd override add(amount: number): void {
    super.add(2 * amount);
  }
}
defineRelease(DoublingPurse, CentPurse);

export const BUILDS = {
  first: [FirstJournal, FirstPurse],
  migrated: [LoudJournal, CentPurse],
  changed: [SignedJournal, DoublingPurse],
} as const;
