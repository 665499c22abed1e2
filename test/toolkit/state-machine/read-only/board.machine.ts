import { isDeepStrictEqual } from 'node:util';
import { cmd, qry, ref, Secret, StateMachine } from 'decoraft';
import lodash from 'lodash';

export function createData() {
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
export function change({ bytes, first, groups }: Data): void {
  first.id = 0;
  first.tags.push('c');
  first.due.setTime(1);
  groups.get('red')!.delete('ada');
  groups.get('red')!.add('bob');
  bytes[0] = 72;
}

export const READS: Record<string, (data: Data) => unknown> = {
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

export class Board extends StateMachine {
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
