import { defineMigration } from '../../support/releases.js';
import * as generated from './generated/operations.js';

export class CentWallet extends generated.CentWallet {
  override migrate({ balance }: { balance: number }): object {
    return { cents: 100 * balance };
  }
}

defineMigration(CentWallet, generated.Wallet, { dropped: ['balance'] });
