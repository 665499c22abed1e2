import { table } from 'decoraft';
import { getOpenedSession } from 'decoraft/internal/protocol';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { describe, expect, it, vi } from 'vitest';
import { emptyCaches } from '../../../support/caches.js';
import { Board, Chat, Club } from './generated/operations.js';
import { define, Scripted, TableLog, Words } from './table-log.js';
import { decodeValue } from 'decoraft/internal/rpc';

const KINDS = {
  'a single machine': () => new Words(),
  'an entity': () => {
    emptyCaches();
    return entities(Words);
  },
};
const MEGABYTE = 'x'.repeat(1_000_000);

const list = ({ count, words }: Words) => [
  count,
  words.size,
  words.range({ limit: 9 }),
  words.index('word').range({ limit: 9 }),
];

function fail(): never {
  throw new Error('failed');
}

it('testMachine runs tables, and each entity has its own', () => {
  const [single, chats] = [testMachine(new Chat()), testMachine(entities(Chat))];
  for (const chat of [single, chats.get('a'), chats.get('ab')]) {
    for (const author of ['ann', 'anna', 'ann']) chat.post({ author, text: 'hi' });
    expect(chat.page(1)).toEqual([{ key: 2, value: { author: 'ann', text: 'hi' } }]);
    expect(chat.by('ann').map(({ key }) => key)).toEqual([0, 2]);
  }
});

describe.each(Object.entries(KINDS))('in %s', (_kind, create) => {
  it('a command that throws changes no row', () => {
    const log = new TableLog(create);
    log.run((self) => self.add(3));
    const before = log.read(list);
    expect(() => log.run((self) => [self.words.delete(0), self.words.clear(), self.add(1), fail()])).toThrow(
      'failed',
    );
    expect(() => log.run((self) => void [self.add(1), (self.kept = fail)])).toThrow('cannot store');
    expect(log.read(list)).toEqual(before);
  });

  it('a command that runs again with a checkpoint writes once', () => {
    const log = new TableLog(create);
    let runs = 0;
    log.run(({ kept, words }) => void [runs++, words.set(words.size, 'once'), Object.freeze(kept)]);
    expect([runs, log.read(({ words }) => words.size)]).toEqual([2, 1]);
  });

  it('a snapshot keeps the size of a table from its own moment', () => {
    const log = new TableLog(create);
    const twin = new TableLog(create);
    for (const each of [log, twin]) each.run((self) => self.add(3));
    const views = [log.replica.view(), twin.replica.view()] as const;
    log.run((self) => self.add(1));
    expect(views[0].hashesNow()).toEqual(views[1].hashesNow());
    for (const view of views) view.close();
    twin.replica.restore(log.replica.snapshot());
    expect(twin.read(({ words }) => words.size)).toBe(4);
  });

  it('the deletion of the last row leaves no trace of its key', () => {
    const log = new TableLog(create);
    log.run(({ values }) => ['ada', 'zoe@example.com'].forEach((key) => values.set(key, 1)));
    log.run(({ values }) => [values.delete('zoe@example.com'), values.set('ada', 2)]);
    expect(Buffer.from(log.replica.snapshot()).includes('zoe@')).toBe(false);
    expect(log.read(({ values }) => values.size)).toBe(1);
  });

  it('values are frozen copies of all that a field can hold', () => {
    const log = new TableLog(create);
    const value = {
      list: [{ at: new Date(5) }],
      map: new Map([[1n, new Set([-0])]]),
      bytes: Float64Array.of(1),
    };
    log.run((self) => void (self.kept = value));
    log.run(({ kept, values }) => [values.set('a', kept), (kept as typeof value).list.pop()]);
    log.restart();
    log.read(({ values }) => {
      expect(values.get('a')).toEqual(value);
    });
    expect(() => log.run(({ values }) => (values.get('a') as typeof value).list.pop())).toThrow(
      'Cannot delete',
    );
    expect(() => log.run(({ values }) => values.set('a', { fail }))).toThrow(
      'things.values cannot store a function',
    );
  });

  it('refuses a table that leaves its field or its call', () => {
    const [log, other] = [new TableLog(create), new TableLog(create)];
    let leaked!: Words['words'];
    log.run(({ words }) => void (leaked = words));
    expect(() => leaked.size).toThrow('only works as a field');
    expect(() => other.run(() => leaked.clear())).toThrow('only works as a field');
    expect(() => log.run(() => table().size)).toThrow('only works as a field');
    expect(() => log.run((self) => void (self.words = table()))).toThrow("read only property 'words'");
    expect(() => log.run((self) => void (self.kept = [self.words]))).toThrow('cannot store');
    expect(() => log.read(({ words }) => words)).toThrow('TableField');
    expect(() => log.read(({ words }) => words.clear())).toThrow(
      'only a command may change the table this.words',
    );
    expect(() => log.read(({ words }) => words.index('toString' as 'word').range({ limit: 1 }))).toThrow(
      'does not exist',
    );
  });

  it('the trial run of a full node finds growth, allows deletions, and writes nothing', () => {
    const log = new TableLog(create);
    log.run((self) => self.add(3));
    const hash = log.replica.stateHash();
    expect(log.addsData((self) => self.add(1))).toBe(true);
    expect(log.addsData(({ words }) => words.set(0, 'longer'))).toBe(true);
    expect(log.addsData(({ kept, words }) => [Object.freeze(kept), words.set(0, 'longer')])).toBe(true);
    expect(log.addsData(({ words }) => words.set(0, 'same'))).toBe(false);
    expect(log.addsData(({ words }) => words.delete(0))).toBe(false);
    expect(log.addsData(({ words }) => words.clear())).toBe(false);
    expect(log.replica.stateHash()).toBe(hash);
  });
});

it('a machine that is not transactional keeps the rows from before an error, like its fields', () => {
  class Unprotected extends Words {
    static readonly $withoutRollback = true;
  }
  const log = new TableLog(() => new (define(Unprotected))());
  expect(() => log.run((self) => [self.add(2), fail()])).toThrow('failed');
  expect(log.read(({ count, words }) => [count, words.size])).toEqual([2, 2]);
});

it('a command may swap two unique keys, but not take back one that it has passed on', () => {
  class Names extends Scripted {
    names = table<number, string, 'name'>({ indexes: { name: { key: (name) => name, unique: true } } });
  }
  define(Names);
  const log = new TableLog<Names>(() => new Names());
  log.run(({ names }) => [names.set(1, 'ada'), names.set(2, 'bob')]);
  log.run(({ names }) => [names.set(1, 'bob'), names.set(2, 'ada')]);
  expect(() => log.run(({ names }) => [names.delete(1), names.set(3, 'bob'), names.set(1, 'bob')])).toThrow(
    'AlreadyExists',
  );
  expect(log.read(({ names }) => [names.get(1), names.size])).toEqual(['bob', 2]);
});

it('a command that uses a table as a stack searches for the last key only once', () => {
  const log = new TableLog(() => new Words());
  log.run((self) => self.add(10));
  const scan = vi.spyOn(log.replica.tables.listUsed()[0]!, 'scan');
  log.run(({ words }) => {
    for (let key = 9; key > 1; key--) {
      words.delete(key);
      words.set(100 - key, 'pushed');
      words.delete(100 - key);
    }
  });
  expect(scan).toHaveBeenCalledOnce();
  log.run(({ words }) => words.set(1, 'replaced'));
  expect(log.read(({ words }) => words.size)).toBe(2);
});

it('clear() stays fast after many unique keys, which still count', { tags: 'slow', timeout: 15_000 }, () => {
  const listSeats = (hall: number) => Array.from({ length: 1_000 }, (_, seat) => 1_000 * hall + seat);
  class Halls extends Words {
    halls = table<number, number, 'seat'>({ indexes: { seat: { keys: listSeats, unique: true } } });
  }
  define(Halls);
  const log = new TableLog<Halls>(() => new Halls());
  const fill = ({ halls, values }: Halls): void => {
    for (let key = 0; key <= 30; key++) halls.set(key, key % 30);
    for (let round = 0; round < 4_900; round++) {
      values.set('round', round);
      values.clear();
    }
  };
  expect(() => log.run(fill)).toThrow('AlreadyExists');
});

it.each(['size', 'keys'])('a row ignores the own property %s of a Map, as a field does', (name) => {
  const log = new TableLog(() => new Words());
  log.run(({ values }) => values.set('map', Object.defineProperty(new Map([[1, 2]]), name, { value: 5 })));
  expect(log.read(({ values }) => values.get('map'))).toEqual(new Map([[1, 2]]));
});

it('refuses classes whose tables cannot work', () => {
  const start = (type: new () => Scripted) => () => testMachine(new (define(type))());
  expect(
    start(
      class extends Words {
        early = this.add(1);
      },
    ),
  ).toThrow('only works as a field');
  expect(
    start(
      class extends Words {
        same = this.words;
      },
    ),
  ).toThrow('the table of another field');
  expect(
    start(
      class extends Words {
        nested = [table()];
      },
    ),
  ).toThrow('nested[0] holds an instance of TableField');
});

it('an access rule reads tables, and cannot write them', () => {
  const clubs = testMachine(entities(Club), { principal: { id: 'ann', roles: [] } });
  clubs.get('a').admit('ann', '');
  clubs.get('a').admit('bob', '');
  expect(clubs.get('a').count()).toBe(2);
  clubs.get('a').expel('ann');
  expect(() => clubs.get('a').count()).toThrow('has refused it');

  class Writing extends Words {
    static override readonly access = (_caller: unknown, _key: string, { words }: Words) => !words.delete(0);
  }
  const things = testMachine(entities(define(Writing)), { principal: { id: 'ann', roles: [] } });
  expect(() => things.get('a').run(0)).toThrow('only a command may change the table this.words');
});

it('limits a row, a range, and the writes of a command', () => {
  const log = new TableLog(() => new Words());
  expect(() => log.run((self) => self.add(1, MEGABYTE + MEGABYTE))).toThrow('a row holds 1048576');
  expect(() => log.run((self) => self.add(17, MEGABYTE))).toThrow('a command may write');
  expect(() => log.run(({ words }) => Array.from({ length: 10_001 }, () => words.delete(0)))).toThrow(
    '10000 rows',
  );
  for (const count of [16, 1]) log.run((self) => self.add(count, MEGABYTE));
  expect(log.read(({ words }) => words.range({ limit: 16 }).length)).toBe(16);
  expect(() => log.read(({ words }) => words.range({ limit: 17 }))).toThrow('lower its limit');
});

it('refuses a filter that is undefined, and an unknown option', () => {
  const log = new TableLog(() => new Words());
  log.run((self) => self.add(2));
  for (const method of ['range', 'page'] as const) {
    const readTable = (range: object) => () => log.read(({ words }) => words[method]({ ...range, limit: 9 }));
    const readIndex = (range: object) => () =>
      log.read(({ words }) => words.index('word')[method]({ ...range, limit: 9 }));
    for (const read of [readTable, readIndex]) {
      for (const name of ['prefix', 'startsWith', 'min', 'max'])
        expect(read({ [name]: undefined })).toThrow(`${name} is undefined`);
      expect(read({ from: 1 })).toThrow('unknown option from');
      expect(read({ after: undefined, reverse: undefined })()).toEqual(read({})());
    }
    expect(readIndex({ equals: undefined })).toThrow("things.words.index('word'): equals is undefined");
    expect(readTable({ equals: 1 })).toThrow('unknown option equals');
  }
});

describe('a page', () => {
  const listKeys = ({ items }: { items: { key: number }[] }) => items.map(({ key }) => key);

  it.each([
    [false, [5, 10, 15], [25, 30, 40]],
    [true, [40, 30], [25, 15, 10, 5]],
  ])('stays between two cursors, whatever changes (reverse: %s)', (reverse, ...expected) => {
    const board = testMachine(new Board());
    board.put([10, 20, 30, 40], 'a', null);
    const border = board.list(reverse, { limit: 2 }).next;
    board.remove([20]);
    board.put([5, 15, 25], 'a', null);
    const pages = [{ through: border }, { after: border }].map((cursor) =>
      board.list(reverse, { ...cursor, limit: 4 }),
    );
    expect(pages.map(listKeys)).toEqual(expected);
    expect(pages.map(({ next }) => next)).toEqual([undefined, undefined]);
  });

  it('of an index continues among equal keys, and refuses the cursor of another order', () => {
    const board = testMachine(new Board());
    const data = { to: ['ada', { copies: [1, null] }] };
    board.put([1, 3, 5], 'a', data);
    board.put([2], 'b', null);
    const { next } = board.about('a', { limit: 2 });
    expect(board.about('a', { after: next, limit: 2 })).toEqual({
      items: [{ indexKey: 'a', key: 5, value: { topic: 'a', data } }],
    });
    expect(() => board.list(false, { through: next, limit: 1 })).toThrow('start at the first page');
  });

  it('ends at 1 MB', () => {
    const board = testMachine(new Board());
    board.put([1, 2, 3], 'a', 'x'.repeat(600_000));
    const first = board.list(false, { limit: 9 });
    expect([first, board.list(false, { after: first.next, limit: 9 })].map(listKeys)).toEqual([[1, 2], [3]]);
  });
});

it('a live query runs again only after a write to the rows that it has read', () => {
  const log = new TableLog(() => new Words());
  const queries: Record<string, (self: Words) => unknown> = {
    get: ({ words }) => words.get(5),
    index: ({ words }) => words.index('word').range({ equals: 'new', limit: 2 }),
    page: ({ words }) => words.range({ limit: 2 }),
    size: ({ words }) => words.size,
  };
  function listChanged(command: (self: Words) => unknown): string {
    const changed: string[] = [];
    for (const [name, query] of Object.entries(queries)) log.watch(query, () => changed.push(name));
    log.run(command);
    return changed.toSorted().join();
  }
  expect(listChanged((self) => self.add(4))).toBe('get,index,page,size');
  expect(listChanged((self) => self.add(1))).toBe('size');
  expect(listChanged((self) => self.add(1, 'new'))).toBe('get,index,size');
  expect(listChanged(({ words }) => words.set(1, 'same'))).toBe('page');
  expect(listChanged(({ words }) => words.clear())).toBe('get,index,page,size');
});

it.each<[string, (self: Words) => void]>([
  ['clear()', ({ words }) => words.clear()],
  ['destroy()', (self) => self.remove()],
])('%s takes effect at once, and frees the rows in the background', (_name, empty) => {
  const log = new TableLog(() => entities(Words));
  log.run((self) => self.add(1_200));
  log.run(empty);
  log.run(({ words }) => words.set(7, 'new'));
  const expected = [1, [{ key: 7, value: 'new' }], [{ key: 7, value: 'new', indexKey: 'new' }]];
  expect(log.read((self) => list(self).slice(1))).toEqual(expected);
  log.settle(1);
  log.restart();
  expect(log.settle()).toHaveLength(2);
  expect(log.read((self) => list(self).slice(1))).toEqual(expected);
  log.run((self) => self.remove());
  log.settle();
  expect(log.replica.rows.bytes).toBe(0);
});

it('rows count as the stored bytes of their writer', () => {
  const log = new TableLog(() => entities(Words));
  log.principal = {
    id: 'ann',
    roles: [],
    quotas: { entities: 9, messages: 9, timers: 9, storedBytes: 100_000 },
  };
  log.session = getOpenedSession(log.append({ kind: 'open-session', timeoutMs: 5_000 }), decodeValue);
  const add = () => log.run((self) => self.add(1, 'x'.repeat(10_000)));
  for (let count = 0; count < 9; count++) add();
  expect(add).toThrow('storedBytes');
  expect(log.read(({ count, words }) => [count, words.size])).toEqual([9, 9]);
  log.run(({ words }) => words.delete(0));
  add();
  log.run(({ words }) => words.clear());
  expect(log.replica.quotas.getUsed('ann', 'storedBytes')).toBeLessThan(1_000);
});

it('only a machine with a table needs the engine', () => {
  expect(new TableLog(() => new (define(Scripted))()).replica.rows.isUsed).toBe(false);
  expect(new TableLog(() => new Words()).replica.rows.isUsed).toBe(true);
});

it('reports a machine with a large state in the heap, once', { tags: 'slow' }, () => {
  const names: string[] = [];
  const log = new TableLog(() => new Words(), { onLargeMachine: (name) => names.push(name) });
  log.replica.view().hashesNow();
  expect(names).toEqual([]);
  log.run((self) => void (self.kept = new Uint8Array(32_000_000)));
  for (const _ of [1, 2]) log.replica.view().hashesNow();
  expect(names).toEqual(['things']);
});
