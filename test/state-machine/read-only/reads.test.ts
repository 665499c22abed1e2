/** Code that only reads gets the same results from views as from real objects. */
import { isDeepStrictEqual } from 'node:util';
import { cmd, qry, ref, Secret, StateMachine } from 'decoraft';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { defineOperations } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import lodash from 'lodash';
import { describe, expect, it } from 'vitest';
import { createReplica, SharedLog, toCall, unwrap } from '../nested/support.js';

function createData() {
  const first = { id: 2, tags: ['b'], due: new Date(5) };
  return {
    first,
    cards: [first, { id: 1, tags: ['a'], due: new Date(3) }],
    byId: new Map([[2, first]]),
    ranks: new Map<object, number>([
      [first, 1],
      [first.due, 2],
    ]),
    groups: new Map([['red', new Set(['ada'])]]),
    others: new Map([['red', new Set(['bob'])]]),
    bytes: new TextEncoder().encode('hi'),
    frozen: Object.freeze({ list: Object.freeze([first]) }),
    sealed: Object.seal({ first }),
  };
}

type Data = ReturnType<typeof createData>;

/** Changes each part in place. */
function change({ bytes, first, groups }: Data): void {
  first.id = 0;
  first.tags.push('c');
  first.due.setTime(1);
  groups.get('red')!.delete('ada');
  groups.get('red')!.add('bob');
  bytes[0] = 72;
}

const READS: Record<string, (data: Data) => unknown> = {
  'the whole value': (data) => data,
  'new containers': ({ cards, groups }) => [{ cards }, new Map([[cards[0], new Set([groups])]])],
  'a getter of the result': ({ first }) => ({
    get tags() {
      return first.tags;
    },
  }),
  structuredClone: (data) => lodash.tap(structuredClone(data), (copy) => copy.cards.pop()),
  cloneDeep: (data) => lodash.tap(lodash.cloneDeep(data), (copy) => copy.byId.clear()),
  isEqual: (data) => [lodash.isEqual(data, createData()), lodash.isEqual(data.groups, data.others)],
  isDeepStrictEqual: (data) => [
    isDeepStrictEqual(data, createData()),
    isDeepStrictEqual(data.groups, data.others),
  ],
  toSorted: ({ cards }) => cards.toSorted((one, other) => +one.due - +other.due).map(({ id }) => id),
  sortBy: ({ cards }) => lodash.sortBy(cards, 'id').flatMap(({ tags }) => tags),
  'JSON.stringify': (data) => JSON.stringify(data),
  identity: ({ byId, cards, first, frozen, sealed }) => [
    [cards[0], byId.get(2), frozen.list[0], sealed.first].map((card) => card === first),
    [cards.includes(first), cards.indexOf(first), cards.includes({ ...first })],
  ],
  'objects as keys': ({ first, ranks }) => [ranks.get(first), ranks.get(first.due), ranks.has({})],
  includes: ({ first }) => first.tags.includes('c'),
  'a Set': ({ groups }) => [groups.size, groups.get('red')!.has('bob')],
  'a borrowed method': ({ groups }) => Set.prototype.has.call(groups.get('red'), 'bob'),
  types: ({ byId, cards, first }) => [Array.isArray(cards), byId instanceof Map, lodash.isPlainObject(first)],
  'a date': ({ first: { due } }) => [new Date(due), Date.prototype.getTime.call(due), lodash.isDate(due)],
  bytes: ({ bytes }) => [new TextDecoder().decode(bytes), Buffer.from(bytes).toString('hex')],
  'frozen objects': ({ first, frozen }) => [
    Object.isFrozen(first),
    Object.isFrozen(frozen),
    Object.freeze(frozen.list),
  ],
  'a write to an heir': ({ first }) => Object.assign(Object.create(first) as object, { id: 9 }).id + first.id,
  'an iterator after a break': ({ ranks }) => {
    const values = ranks.values();
    const [first] = values;
    return [first, ...values];
  },
};

class Board extends StateMachine {
  private data = createData();
  private token = new Secret('hidden');

  /** Consumes its argument, which a second run must receive again. */
  @qry read(names: string[]): unknown {
    return this.token.reveal() && READS[names.pop()!]!(this.data);
  }

  @cmd change(): void {
    change(this.data);
  }

  @cmd changeAndRead(name: string): unknown {
    this.change();
    return ref.asSystem(Board, 'boards', this.key).read([name]);
  }
}

defineOperations(
  Board,
  '\nmachine Board\nqry read(names: string[]): unknown\ncmd change(): void\ncmd changeAndRead(name: string): unknown\n',
);

const createLog = () => new SharedLog([createReplica({ board: new Board(), boards: entities(Board) })]);

describe.each(Object.entries(READS))('%s', (name, read) => {
  const before = decodeValue(encodeValue(read(createData())));
  const after = decodeValue(encodeValue(read(lodash.tap(createData(), change))));

  it.each([
    ['board', []],
    ['boards', ['a']],
  ])('works in a query of %s, and stays current in a live query', (machine, key) => {
    const log = createLog();
    const call = toCall(`${machine}.read`, [...key, [name]]);
    const watch = () => unwrap(log.replica.watch(call, () => undefined).outcome);
    expect([unwrap(log.replica.query(call)), watch()]).toEqual([before, before]);
    log.call(`${machine}.change`, ...key);
    expect(watch()).toEqual(after);
  });

  it('shows the pending changes of a command', () => {
    expect(createLog().call('boards.changeAndRead', 'a', name)).toEqual(after);
  });
});
