import { cmd, qry, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';
import { defineMigration, defineRelease } from '../../../support/releases.js';
import { WALLET, Wallet } from './wallet.js';

/** A machine that the first build lacks. */
export class Totals extends StateMachine {
  private reports = 0;

  @cmd report(): void {
    this.reports += 1;
  }

  @qry countReports(): number {
    return this.reports;
  }
}

defineOperations(Totals, '\nmachine Totals\ncmd report(): void\nqry countReports(): number\n');

/** The version of a release, and the divisor of the numbers that it reports to {@link Totals}. */
export type Behaviour = readonly [version: number, divisor: number];

/** Each migration adds this to the stored count, so a missed or repeated one shows. */
const OFFSET = 1_000_000;

/** Returns the releases that follow {@link Wallet}. */
export function createReleases(history: readonly Behaviour[]): (typeof Wallet)[] {
  let [older, olderVersion] = [Wallet, 1];
  return history.map(([version, divisor]) => {
    const type = createClass(version, divisor);
    (version > olderVersion ? defineMigration : defineRelease)(type, older);
    [older, olderVersion] = [type, version];
    return type;
  });
}

function createClass(version: number, divisor: number): typeof Wallet {
  class Reporting extends Wallet {
    private reports = version * OFFSET;

    override migrate({ reports = OFFSET }: { reports?: number }): object {
      return { reports: reports + OFFSET };
    }

    @cmd override add(source: string, number: number, amount: number, route: string[]): number {
      if (number % divisor === 0) {
        this.send(Totals, 'totals').report();
        this.reports += 1;
      }
      return super.add(source, number, amount, route);
    }

    @qry countReports(): number {
      return this.reports - version * OFFSET;
    }
  }
  Object.defineProperty(Reporting, 'name', { value: `Wallet${version}By${divisor}` });
  return defineOperations(Reporting, `${WALLET}qry countReports(): number\n`);
}
