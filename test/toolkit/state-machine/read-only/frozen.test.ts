import { entities } from 'decoraft/server';
import { types } from 'node:util';
import { describe, expect, it } from 'vitest';
import { define, Scripted, TableLog } from '../tables/table-log.js';

class Prices extends Scripted {
  frozen: readonly { cents: number }[] = [];
  partlyFrozen: readonly { cents: number }[] = [];
}
define(Prices);

function start() {
  const log = new TableLog<Prices>(() => entities(Prices));
  log.run((self) => {
    self.frozen = Object.freeze([Object.freeze({ cents: 1 })]);
    self.partlyFrozen = Object.freeze([{ cents: 2 }]);
  });
  return log;
}

function tryWrite({ frozen }: Prices): string {
  try {
    frozen[0]!.cents = 9;
    return 'written';
  } catch {
    return 'caught';
  }
}

describe('an object that is frozen with all its parts', () => {
  it('reaches a query without a proxy', () => {
    const seen = start().read(({ frozen, partlyFrozen }) => [frozen, partlyFrozen].map(types.isProxy));
    expect(seen).toEqual([false, true]);
  });

  it('refuses a write of a query, and the error names its field', () => {
    const log = start();
    expect(() => log.read(({ frozen }) => (frozen[0]!.cents = 9))).toThrow('change this.frozen');
    expect([log.read(tryWrite), log.read(({ frozen }) => frozen)]).toEqual(['caught', [{ cents: 1 }]]);
  });

  it('still fails a command whose nested query catches the error, because logs rely on that', () => {
    const log = start();
    log.key = 'b';
    expect(() => log.run(() => log.runNested('a', tryWrite, 'read'))).toThrow('change this.frozen');
  });

  it('tells a live query when a command replaces it', () => {
    const log = start();
    let changes = 0;
    log.watch(
      ({ frozen }) => frozen[0]!.cents,
      () => changes++,
    );
    log.run((self) => void (self.frozen = Object.freeze([Object.freeze({ cents: 3 })])));
    expect([changes, log.read(({ frozen }) => frozen[0]!.cents)]).toEqual([1, 3]);
  });
});
