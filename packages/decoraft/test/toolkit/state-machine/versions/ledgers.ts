import { defineMigration, defineRelease } from '../../../../../../test/support/releases.js';
import type { OperationTable } from '../../../../src/toolkit/protocol/index.js';
import {
  cmd,
  defineOperations,
  event,
  qry,
  StateMachine,
  sub,
} from '../../../../src/toolkit/state-machine/index.js';
import { createTable } from '../fixtures.js';

const text = { kind: 'string' } as const;
const number = { kind: 'number' } as const;

/** A table in which the last parameter of `add` is optional. */
function withOptional(table: OperationTable): OperationTable {
  return {
    ...table,
    operations: table.operations.map((operation) =>
      operation.name === 'add'
        ? { ...operation, parameters: operation.parameters.map((one, at) => ({ ...one, optional: at > 0 })) }
        : operation,
    ),
  };
}

/** Version 1: a single sum. */
export class FirstLedger extends StateMachine {
  total = 0;
  ticks = 0;
  over = 0;

  @sub onAdded = event<() => number>();

  @cmd add(amount: number): number {
    if (amount < 0) throw new Error('less than nothing');
    this.total += amount;
    this.onAdded().notify(this.total);
    return this.total;
  }

  @cmd later(delayMs: number): void {
    this.schedule(delayMs, 'tick');
  }

  @cmd tick(): void {
    this.ticks += 1;
  }

  override sessionEnded(): void {
    this.over += 1;
  }

  @qry sum(): number {
    return this.total;
  }
}
const FIRST = {
  onAdded: ['sub'],
  add: ['cmd', number],
  later: ['cmd', number],
  tick: ['cmd'],
  sum: ['qry'],
} as const;
const code = { id: 'first', release: 1, fingerprint: { hooks: 'first' } };
defineOperations(FirstLedger, createTable('Ledger', FIRST), { code });

/** Version 1 with an additional command and event. */
export class WiderLedger extends FirstLedger {
  @sub onCleared = event<() => number>();

  @cmd override add(amount: number): number {
    // Ignored by replicas without this event, and not counted.
    this.onCleared().notify(amount);
    return super.add(amount);
  }

  @cmd clear(): void {
    this.total = 0;
  }
}
defineOperations(WiderLedger, createTable('Ledger', { ...FIRST, onCleared: ['sub'], clear: ['cmd'] }), {
  code,
});

/** Version 2: a sum for each name. Cannot run version 1. */
export class SecondOnlyLedger extends StateMachine {
  totals = new Map<string, number>();
  ticks = 0;
  over = 0;

  @sub onAdded = event<() => number>();

  @cmd add(amount: number, name = 'all'): number {
    const total = (this.totals.get(name) ?? 0) + amount;
    this.totals.set(name, total);
    this.onAdded().notify(total);
    return total;
  }

  @cmd later(delayMs: number): void {
    this.schedule(delayMs, 'tick');
  }

  @cmd tick(): void {
    this.ticks += 10;
  }

  override sessionEnded(): void {
    this.over += 10;
  }

  @qry sum(name = 'all'): number {
    return this.totals.get(name) ?? 0;
  }
}
defineOperations(SecondOnlyLedger, {
  ...withOptional(createTable('Ledger', { ...FIRST, add: ['cmd', number, text] })),
  version: 2,
});

/** Version 2, with a migration from version 1. */
export class SecondLedger extends SecondOnlyLedger {
  override migrate({ total }: { total: number }): unknown {
    return { totals: new Map([['all', total]]) };
  }
}
defineMigration(SecondLedger, FirstLedger, { dropped: ['total'] });

/** Version 3: a list of names and amounts, without ticks. */
export class ThirdLedger extends StateMachine {
  list: [string, number][] = [];
  fresh = 'new';

  @sub onAdded = event<() => number>();

  override migrate({ totals }: { totals: Map<string, number> }): unknown {
    return { list: [...totals] };
  }

  @cmd add(amount: number, name = 'all'): number {
    this.list.push([name, amount]);
    return this.list.length;
  }

  @cmd later(_delayMs: number): void {
    // Ignored.
  }

  @cmd tick(): void {
    // Ignored.
  }

  @qry sum(name = 'all'): number {
    return this.list.filter(([key]) => key === name).reduce((sum, [, amount]) => sum + amount, 0);
  }
}
defineOperations(ThirdLedger, withOptional(createTable('Ledger', { ...FIRST, add: ['cmd', number, text] })));
defineMigration(ThirdLedger, SecondLedger, { dropped: ['totals', 'ticks', 'over'] });

/** Version 2 with a migration that fails for sums above 10. */
export class StrictLedger extends SecondLedger {
  override migrate(state: { total: number }): unknown {
    if (state.total > 10) throw new Error('too much');
    return super.migrate(state);
  }
}
defineMigration(StrictLedger, FirstLedger, { dropped: ['total'] });

/** Version 1 with other code. */
export class DoublingLedger extends FirstLedger {
  @cmd override add(amount: number): number {
    return super.add(2 * amount);
  }
}
defineRelease(DoublingLedger, FirstLedger);
