/** The releases of a class, for tests of rollbacks. The result of `sell` shows which one has run. */
import { cmd, qry, StateMachine } from 'decoraft';
import { defineOperations, getDefinition } from 'decoraft/internal/state-machine';
import { defineMigration, defineRelease } from '../../../support/releases.js';

const FIRST = '\nmachine Till\ncmd sell(): number\nqry countSales(): number\n';
const WITH_TIPS = `${FIRST}cmd tip(): number\ncmd passTip(to: string): void\n`;

export class Till extends StateMachine {
  protected sales = 0;

  @cmd sell(): number {
    this.sales += 1;
    return 1;
  }

  @qry countSales(): number {
    return this.sales;
  }
}
defineOperations(Till, FIRST);
defineRelease(Till);

/** A release 2 that only adds a field and commands. So its class could also run the entries of release 1. */
export class TippedTill extends Till {
  private tips = 0;

  @cmd tip(): number {
    return ++this.tips;
  }

  @cmd passTip(to: string): void {
    this.send(TippedTill, 'tills', to).tip();
  }
}
defineOperations(TippedTill, WITH_TIPS, {
  code: {
    id: TippedTill.name,
    release: 2,
    fingerprint: { ...getDefinition(Till).table.code!.fingerprint, 'command tip': 'new' },
  },
  releases: [{ id: Till.name, number: 1, load: () => Till }],
});

/** Another release 2, which also changes a command. */
export class BadTill extends TippedTill {
  @cmd override sell(): number {
    return super.sell() + 1;
  }
}
defineRelease(BadTill, Till);

export class CorrectedTill extends TippedTill {
  @cmd override sell(): number {
    return super.sell() + 2;
  }
}
defineRelease(CorrectedTill, BadTill);

export class MigratedTill extends BadTill {}
defineMigration(MigratedTill, Till);
