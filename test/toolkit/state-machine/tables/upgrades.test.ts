import { table } from 'decoraft';
import { Split } from 'decoraft/internal/features/split';
import { toTableIndexPart } from 'decoraft/internal/protocol';
import { defineOperations, getDefinition } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { describe, expect, it, vi } from 'vitest';
import { defineMigration, defineRelease } from '../../../support/releases.js';
import { define, Scripted, TableLog } from './table-log.js';

class InHeap extends Scripted {
  prices = new Map<number, number>();
}

class OnDisk extends Scripted {
  prices = table<number, number, 'price'>({ indexes: { price: (price) => price } });

  override migrate({ prices }: InHeap): object {
    return { prices };
  }
}

class Indexed extends Scripted {
  prices = table<number, number, 'price' | 'falling'>({
    indexes: { price: (price) => price, falling: (price) => -price },
  });

  override sessionEnded(): 'more' | void {
    this.prices.delete(findHighest(this));
  }
}

/** Cannot migrate a negative price. */
class InCents extends Scripted {
  static override readonly migrateRows = {
    cents: (price: number) => (price < 0 ? Symbol('odd') : 100 * price),
  };

  cents = table<number, number, 'price'>({ indexes: { price: (price) => price } });

  override migrate(): object {
    return {};
  }
}

class Repaired extends InCents {
  static override readonly migrateRows = { cents: (price: number) => 100 * price };
}

class Unique extends Scripted {
  prices = table<number, number, 'once'>({ indexes: { once: { key: (price) => price, unique: true } } });
}

class Emptied extends Scripted {
  prices = table<number, number>();
}

define(InHeap);
defineMigration(define(OnDisk, 'prices'), InHeap);
defineMigration(define(Indexed, 'prices'), OnDisk);
defineMigration(define(Unique, 'prices'), OnDisk);
defineMigration(define(Emptied, 'prices'), OnDisk, { dropped: ['prices'] });
for (const type of [InCents, Repaired])
  defineMigration(
    define(type, 'cents'),
    OnDisk,
    { renamed: { prices: 'cents' } },
    { parts: { [toTableIndexPart('cents', 'price')]: type.name } },
  );
const repaired = getDefinition(Repaired);
defineOperations(Repaired, repaired.table, {
  releases: [
    ...repaired.releases!,
    { id: 'InCents', number: getDefinition(InCents).table.code!.release, load: () => InCents },
  ],
});

type Any = Indexed & InCents;

const findHighest = ({ prices }: Indexed): number => prices.index('falling').range({ limit: 1 })[0]!.key;
const listCents = ({ cents }: Any) =>
  cents
    .index('price')
    .range({ limit: 1_000 })
    .map(({ indexKey, value }) => [indexKey, value]);
const listProblems = ({ replica }: TableLog<Any>) =>
  replica.upgrades.listReleases()[0]!.staged?.indexes.flatMap(({ problems }) => problems);
/** Returns a build that cannot migrate any more rows. */
const withoutReleases = (type: new () => Scripted) =>
  defineOperations(class extends type {}, getDefinition(type).table);
const toCents = (length: number) => Array.from({ length }, (_, price) => [100 * price, 100 * price]);

describe.each([
  ['a single machine', (type: new () => Scripted) => () => new type()],
  ['an entity', (type: new () => Scripted) => () => entities(type)],
])('in %s', (_kind, host) => {
  /** Fills the table or Map of one class, and upgrades to another. */
  function upgrade(
    from: new () => Scripted,
    to: new () => Scripted,
    count: number,
    first = 0,
  ): TableLog<Any> {
    const log = new TableLog<Any>(host(from));
    log.run(({ prices }) => {
      for (let price = first; price < count; price++) prices.set(price, price);
    });
    log.restart(host(to));
    log.activate();
    return log;
  }

  it.each<[string, (self: Any) => unknown]>([
    ['changed', ({ prices }) => prices.set(2, 7)],
    ['deleted', ({ prices }) => prices.delete(2)],
    ['cleared', ({ prices }) => [prices.clear(), prices.set(1, 5)]],
  ])('a new unique index waits until its duplicates are %s', (_how, resolve) => {
    const log = new TableLog<Any>(host(OnDisk));
    log.run(({ prices }) => [1, 2].forEach((key) => prices.set(key, 5)));
    log.restart(host(Unique));
    log.activate();
    log.run(({ prices }) => prices.set(9, 9));
    log.restart();
    log.settle();
    expect(listProblems(log)).toEqual([expect.stringMatching(/^row 1.*, row 2.* have the same key$/)]);
    log.run(resolve);
    log.settle();
    expect(() => log.run(({ prices }) => prices.set(3, 5))).toThrow('AlreadyExists');
    log.run(({ prices }) => [prices.set(1, 6), prices.set(1, 5)]);
    log.run(({ prices }) => [prices.set(3, 5), prices.clear(), prices.set(4, 5)]);
    expect(log.read(({ prices }) => prices.size)).toBe(1);
  });

  it.each(['command', 'sweep'])('a Map moves into a table, across a later migration, by a %s', (cause) => {
    const log = upgrade(InHeap, InCents, 3);
    const hash = log.replica.stateHash();
    expect(log.read(listCents)).toEqual(toCents(3));
    expect(log.replica.stateHash()).toBe(hash);
    if (cause === 'sweep') log.settle();
    else log.run(() => undefined);
    log.restart();
    expect(log.read(listCents)).toEqual(toCents(3));
  });

  it.each([OnDisk, Indexed])('moves the rows of a Map only once', (type) => {
    const log = upgrade(InHeap, type, 3);
    log.run(({ prices }) => prices.delete(0));
    expect(log.read(({ prices }) => prices.size)).toBe(2);
  });

  it('a new index is built in several rounds, while the old release serves', () => {
    const log = upgrade(OnDisk, Indexed, 500);
    log.settle(1);
    log.run(({ prices }) => [prices.set(0, 999), prices.delete(1), prices.delete(400)]);
    log.restart();
    expect(listProblems(log)).toEqual([]);
    expect(log.read(({ prices }) => prices.index('price').range({ limit: 1_000 }).length)).toBe(498);
    log.settle();
    expect(log.read(findHighest)).toBe(0);
    expect(log.read(({ prices }) => prices.index('falling').range({ limit: 1_000 }).length)).toBe(498);
  });

  it('a build follows more written rows than one round visits', () => {
    const log = upgrade(OnDisk, Indexed, 300);
    log.run(({ prices }) => toCents(900).forEach((_, price) => prices.set(-1 - price, price)));
    log.restart();
    log.settle(1);
    expect(log.read(({ prices }) => prices.index('falling').range({ limit: 1 })[0]!.value)).toBe(899);
  });

  it('a fault of a new index fails the deployment, and not the command that writes the row', () => {
    const descend = (price: number): number => (price < 0 ? 1 + descend(price) : price);
    class Endless extends Scripted {
      prices = table<number, number, 'endless'>({ indexes: { endless: descend } });
    }
    defineMigration(define(Endless, 'prices'), OnDisk);
    const logs = [upgrade(OnDisk, Endless, 300), upgrade(OnDisk, OnDisk, 300)] as const;
    for (const log of logs) {
      log.run(({ prices }) => prices.set(0, -1));
      log.settle();
      log.restart();
    }
    const [failed, untouched] = logs;
    expect(failed.replica.upgrades.listReleases()).toEqual(untouched.replica.upgrades.listReleases());
    expect(failed.read(({ prices }) => prices.get(0))).toBe(-1);
    expect(failed.replica.rows.bytes).toBe(untouched.replica.rows.bytes);
  });

  it('a new index is built over long stored strings, and returns them whole', () => {
    const toTitle = (price: number): string => `${'long title '.repeat(99)}${price % 2}`;
    class Titled extends Scripted {
      prices = table<number, number, 'title'>({ indexes: { title: toTitle } });
    }
    defineMigration(define(Titled, 'prices'), OnDisk);
    const log = upgrade(OnDisk, Titled, 3) as unknown as TableLog<Titled>;
    log.run(({ prices }) => prices.set(4, 4));
    const after = { indexKey: toTitle(0), key: 0 };
    expect(
      log.read(({ prices }) => prices.index('title').range({ equals: toTitle(0), after, limit: 9 })),
    ).toEqual([2, 4].map((key) => ({ indexKey: toTitle(0), key, value: key })));
  });

  it('a small table has a new index at once', () => {
    expect(upgrade(OnDisk, Indexed, 199).read(findHighest)).toBe(198);
  });

  it('rows migrate once, and need their release until the sweep has passed', () => {
    const log = upgrade(OnDisk, InCents, 300);
    const Pruned = withoutReleases(InCents);
    log.run(({ prices }) => prices.set(5, 5));
    log.settle(1);
    log.run(({ cents }) => cents.set(298, cents.get(298)!));
    log.settle(1);
    expect(log.read(({ cents }) => [1, 298, 299].map((key) => cents.get(key)))).toEqual([
      100, 29_800, 29_900,
    ]);
    expect(log.read(listCents)).toEqual(toCents(300));
    expect(() => log.restart(host(Pruned))).toThrow(/^SchemaMismatch.*lacks the release/);
    log.settle();
    log.restart(host(Pruned));
    expect(log.read(listCents)).toEqual(toCents(300));
  });

  it('a row that cannot migrate blocks its index until a repair', () => {
    const log = upgrade(OnDisk, InCents, 3, -1);
    log.run(({ prices }) => prices.set(-2, -2));
    log.settle();
    expect(listProblems(log)).toEqual(
      [-2, -1].map((key) => expect.stringContaining(`throws for row ${key}`)),
    );
    log.restart(host(Repaired));
    log.activate();
    expect(log.read(listCents)).toEqual([[-200, -200], [-100, -100], ...toCents(3)]);
  });

  it('a row with a bigint key blocks a release like any other', () => {
    const log = new TableLog<Any>(host(OnDisk));
    log.run(({ prices }) => prices.set(1n as never, -1));
    log.restart(host(InCents));
    expect(JSON.stringify(log.activate().effects)).toContain('cannot convert the row 1n');
    log.run(({ prices }) => prices.set(2n as never, -1));
    log.settle();
    expect(listProblems(log)).toEqual(['row 1n', 'row 2n'].map((row) => expect.stringContaining(row)));
  });

  it('a row without an index that cannot migrate is reported, and stays until a repair', () => {
    class Unindexed extends InCents {
      override cents = table<number, number>() as InCents['cents'];
    }
    class Mended extends Unindexed {
      static override readonly migrateRows = Repaired.migrateRows;
    }
    defineMigration(define(Unindexed, 'cents'), OnDisk, { renamed: { prices: 'cents' } });
    defineRelease(Mended, Unindexed);
    const log = upgrade(OnDisk, Unindexed, 3, -1);
    expect(log.settle().flatMap(({ effects = [] }) => effects)).toMatchObject([{ kind: 'row-failed' }]);
    expect(log.replica.tables.describeFailed()).toHaveLength(1);
    expect(log.read(({ cents }) => cents.get(2))).toBe(200);
    expect(() => log.read(({ cents }) => cents.get(-1))).toThrow('cannot convert the row -1 of things.cents');
    log.restart(host(Mended));
    log.activate();
    log.settle();
    expect(log.replica.tables.describeFailed()).toEqual([]);
    expect(log.read(({ cents }) => cents.get(-1))).toBe(-100);
  });

  it('a dropped table is empty at once, and its rows are freed', () => {
    const log = upgrade(OnDisk, Emptied, 50);
    expect(log.read(({ prices }) => prices.size)).toBe(0);
    log.settle();
    expect(log.replica.rows.bytes).toBeLessThan(100);
  });
});

it('a row may return to a duplicate that a migration has caused, but no other row may join it', () => {
  class Rounded extends Unique {
    static override readonly migrateRows = { prices: (price: number) => Math.round(price) };

    override migrate(): object {
      return {};
    }
  }
  defineMigration(define(Rounded, 'prices'), Unique);
  const log = new TableLog<Any>(() => entities(Unique));
  log.run(({ prices }) => [4.9, 5.1].forEach((price, key) => prices.set(key, price)));
  log.restart(() => entities<Scripted>(Rounded));
  log.activate();
  log.settle();
  log.run(({ prices }) => [prices.set(1, 6), prices.set(1, 5)]);
  expect(log.read(({ prices }) => [prices.get(0), prices.get(1)])).toEqual([5, 5]);
  expect(() => log.run(({ prices }) => prices.set(2, 5))).toThrow('AlreadyExists');
});

describe('duplicates in a Map that moves into a table', () => {
  class Moved extends Scripted {
    prices = table<number, number, 'once'>({
      indexes: { once: { key: (price) => price || null, unique: true } },
    });

    override migrate({ prices }: InHeap): object {
      return { prices };
    }
  }
  defineMigration(define(Moved, 'prices'), InHeap);
  const fill = ({ prices }: Any) => [4, 5, 5].forEach((price, key) => prices.set(key, price));

  it.each([
    ['at this switch', [Moved]],
    ['at an earlier switch', [OnDisk, Unique]],
  ])('%s block entities until they are corrected', (_when, types) => {
    const log = new TableLog<Any>(() => entities(InHeap));
    // The sweep after an earlier switch must not reach the last entity.
    for (let count = 0; count < 120; count++) {
      log.key = `e${count}`;
      log.run(() => undefined);
    }
    log.key = 'z';
    log.run(fill);
    for (const type of types) {
      log.restart(() => entities<Scripted>(type));
      log.activate();
    }
    log.settle();
    log.restart();
    expect(listProblems(log)).toEqual(['row 1, row 2 of "z" have the same key']);
    log.run(({ prices }) => prices.set(2, 4));
    log.settle();
    expect(listProblems(log)).toEqual([expect.stringMatching(/^row 0.*, row 2 of "z"/)]);
    log.run(({ prices }) => prices.set(2, 6));
    log.settle();
    expect(() => log.run(({ prices }) => prices.set(3, 6))).toThrow('AlreadyExists');
  });

  it('block a repaired migration that adds the table', () => {
    class Failing extends InHeap {
      override migrate({ prices }: InHeap): object {
        if (prices.size > 0) throw new Error('a bug');
        return {};
      }
    }
    class Filling extends InHeap {
      offers = table<number, number, 'once'>({ indexes: { once: { key: (price) => price, unique: true } } });

      override migrate({ prices }: InHeap): object {
        return { offers: prices };
      }
    }
    defineMigration(define(Failing), InHeap, {}, { parts: { migration: 'failing' } });
    defineRelease(define(Filling, 'offers'), Failing, { parts: { migration: 'repaired' } });
    const log = new TableLog<Any>(() => entities(InHeap));
    log.key = 'z';
    log.run(fill);
    for (const type of [Failing, Filling]) {
      log.restart(() => entities<Scripted>(type));
      log.activate();
      log.settle();
    }
    expect(listProblems(log)).toEqual(['row 1, row 2 of "z" have the same key']);
  });

  it('fail the migration of a single machine, unless their keys are null', () => {
    const log = new TableLog<Any>(() => new InHeap());
    log.run(fill);
    log.restart(() => new Moved());
    log.activate();
    expect(log.replica.upgrades.listReleases()[0]!.failure?.reason).toContain(
      "things.prices.index('once'): row 1, row 2 have the same key",
    );
    log.run(({ prices }) => [1, 2].forEach((key) => prices.set(key, 0)));
    log.activate();
    expect(() => log.run(({ prices }) => prices.set(3, 4))).toThrow('AlreadyExists');
  });
});

it.each<[string, (old: OnDisk, self: OnDisk) => object]>([
  ['old.prices is a table', ({ prices }) => ({ prices })],
  ['returned the existing table', () => ({ prices: new Map() })],
  ['only works as a field', (_old, self) => ({ deleted: self.prices.delete(0) })],
  ['a key must be', () => ({ added: new Map([[undefined, 1]]) })],
  ['equal tuples', () => ({ added: new Map([1, 2].map((value) => [[0], value])) })],
])('a migration fails with "%s"', (message, migrate) => {
  class Mistaken extends OnDisk {
    added = table();

    override migrate(old: object): object {
      return migrate(old as OnDisk, this);
    }
  }
  defineMigration(define(Mistaken, 'prices', 'added'), OnDisk);
  const log = new TableLog(() => new OnDisk());
  log.restart(() => new Mistaken());
  expect(JSON.stringify(log.activate().effects)).toContain(message);
});

it('a session that ends while its entity cannot wake is released after a repair, and lets later entities pass', () => {
  class Holding extends OnDisk {
    override sessionEnded(): void {}
  }
  let isBroken = false;
  class Broken extends Holding {
    constructor() {
      super();
      if (isBroken) throw new Error('cannot wake');
    }
  }
  class Mended extends Indexed {
    override sessionEnded(): 'more' | void {
      const [store] = log.replica.entities.stores.values();
      return store!.status.outdated > 0 ? 'more' : super.sessionEnded();
    }
  }
  defineRelease(Holding, OnDisk);
  defineRelease(Broken, Holding);
  defineMigration(Mended, Broken);
  const log = new TableLog<Any>(() => entities(Holding));
  log.key = 'later';
  log.run(({ prices }) => prices.set(0, 0));
  log.key = 'a';
  log.run(({ prices }) => toCents(500).forEach((_, price) => prices.set(price, price)));
  log.restart(() => entities(Broken));
  log.activate();
  isBroken = true;
  log.append({ kind: 'close-session', session: log.session });
  isBroken = false;
  log.restart(() => entities(Mended));
  log.activate();
  log.settle(1);
  log.restart();
  log.settle();
  expect(log.read(findHighest)).toBe(498);
});

it('the child of a split finishes the migration of its rows', () => {
  const log = new TableLog<Any>(() => entities(OnDisk));
  log.run(({ prices }) => toCents(300).forEach((_, price) => prices.set(price, price)));
  log.restart(() => entities(InCents));
  log.activate();
  log.settle(1);
  const child = log.startSplit(0);
  while (!child.replica.get(Split).isReady) log.deliver(child);
  child.settle();
  child.restart(() => entities(withoutReleases(InCents)));
  expect(child.read(listCents)).toEqual(toCents(300));
  log.settle();
  expect(log.replica.rows.bytes).toBe(0);
});

it('a child that is ahead of its parent migrates the rows that arrive with the hand-over', () => {
  class Doubled extends Scripted {
    static override readonly migrateRows = { prices: (price: number) => 2 * price };

    prices = table<number, number>();

    override migrate(): object {
      return {};
    }
  }
  defineMigration(define(Doubled, 'prices'), OnDisk);
  const log = new TableLog<Any>(() => entities(OnDisk));
  const child = log.startSplit(0);
  let count = 0;
  while (log.replica.get(Split).children.length === 0) {
    const price = ++count;
    log.run(({ prices }) => prices.set(price, price));
    log.deliver(child);
  }
  child.restart(() => entities(Doubled));
  // As if the parent were itself a part, whose root has already switched.
  vi.spyOn(child.replica.get(Split), 'isAbandoned').mockReturnValue(false);
  child.activate();
  child.settle();
  log.deliver(child);
  child.settle();
  child.restart(() => entities(withoutReleases(Doubled)));
  expect(child.read(({ prices }) => prices.get(count))).toBe(2 * count);
});

it('rows migrate from a class whose constructor had other arguments', () => {
  class Named extends Scripted {
    prices = table<number, number>();

    constructor(...names: string[]) {
      super();
      if (names.length === 0) throw new Error('no name');
    }
  }
  class Nameless extends InCents {}
  const First = defineOperations(Named, getDefinition(define(Named)).table, { takesArguments: true });
  defineMigration(define(Nameless), First, { renamed: { prices: 'cents' } });
  const log = new TableLog<Any>(() => new First('shop'));
  log.run(({ prices }) => prices.set(1, 1));
  log.restart(() => new Nameless());
  log.activate();
  log.restart();
  expect(log.read(listCents)).toEqual([[100, 100]]);
});
