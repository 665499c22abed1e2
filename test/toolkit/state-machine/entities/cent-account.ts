import { defineMigration } from '../../../support/releases.js';
import * as generated from './generated/operations.js';

/** Cannot migrate a balance of 13. */
export class CentAccount extends generated.CentAccount {
  override migrate({ balance }: { balance: number }): object {
    if (balance === 13) throw new Error(`${this.key} is unlucky`);
    return { cents: 100 * balance };
  }
}

defineMigration(CentAccount, generated.Account, { dropped: ['balance'] });
