import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { describe, expect, expectTypeOf, it } from 'vitest';
import { Order } from './generated/operations.js';
import type { Status } from './order.machine.js';
import { listEntities } from './support.js';

const ALL = { limit: 100 };

function createOrders() {
  const orders = testMachine(entities(Order));
  orders.get('a').place('ann', 30);
  orders.get('b').place('anna', -5);
  orders.get('c').place('ann', 30);
  orders.get('d').place('al', 4);
  return orders;
}

describe('an index', () => {
  it.each([
    [false, ['b', 'd', 'a'], ['c']],
    [true, ['c', 'a', 'd'], ['b']],
  ])('has pages in the order of keys, then of entities (reverse: %s)', (reverse, ...expected) => {
    const orders = createOrders();
    const first = orders.byStatus({ prefix: ['open'], reverse, limit: 3 });
    const second = orders.byStatus({ prefix: ['open'], reverse, limit: 1, after: first.next });
    expect([listEntities(first), listEntities(second), second.next]).toEqual([...expected, undefined]);
    expectTypeOf(first.items[0]!.key).toEqualTypeOf<[Status, number]>();
  });

  it('follows commands, timers, ended sessions and destroy()', () => {
    const orders = createOrders();
    orders.get('a').note('gift', 'wrap it');
    orders.get('b').mark('paid');
    orders.get('c').remove();
    orders.get('d').place('', 4);
    orders.$advance(1_000);
    orders.$endSession(orders.$session);
    expect(orders.forClerks(ALL).items.map(({ entity, key }) => `${entity} ${key}`)).toEqual([
      'd abandoned',
      'a expired',
      'b paid',
    ]);
    expect(orders.byCustomer(ALL).items).toEqual([
      { entity: 'a', key: ['ann', 30], value: new Map([['gift', ['wrap it']]]) },
      { entity: 'b', key: ['anna', -5], value: new Map() },
    ]);
  });

  it('fails a command that leaves an invalid entry, which changes nothing', () => {
    const orders = createOrders();
    const read = () => [orders.byStatus(ALL), orders.byCustomer(ALL), orders.get('a').read(), orders.keys()];
    const before = read();
    expect(() => orders.get('a').note('gift', 'x'.repeat(1_000))).toThrow(
      /Order.byCustomer .* the limit is 1000/,
    );
    expect(() => orders.get('new').place('ann', NaN)).toThrow('got NaN');
    orders.$advance(1_000);
    expect(read()).toEqual(before);
  });

  it.each([false, true])('keeps a page between two cursors, whatever changes (reverse: %s)', (reverse) => {
    const orders = createOrders();
    const border = orders.byStatus({ reverse, limit: 2 }).next;
    orders.get('d').remove();
    orders.get('e').place('eve', -9);
    orders.get('f').place('fay', 99);
    const first = orders.byStatus({ ...ALL, reverse, through: border });
    const second = orders.byStatus({ ...ALL, reverse, after: border });
    expect([first, second].map((page) => listEntities(page)?.join(''))).toEqual(
      reverse ? ['fca', 'be'] : ['eb', 'acf'],
    );
    expect(first.next).toBeUndefined();
  });

  it('takes long strings in its keys, and tells them apart', () => {
    const orders = testMachine(entities(Order));
    const start = 'é'.repeat(300);
    for (const key of 'abc') orders.get(key).place(start + (key === 'b' ? 'one' : 'other'), 1);
    const first = orders.byCustomer({ prefix: [`${start}other`], limit: 1 });
    const second = orders.byCustomer({ prefix: [`${start}other`], limit: 9, after: first.next });
    expect([first, second].map(listEntities)).toEqual([['a'], ['c']]);
    expect(first.items[0]?.key).toEqual(['é'.repeat(200), 1]);
  });

  it('refuses invalid ranges, and a single machine', () => {
    const orders = createOrders();
    expect(() => orders.byStatus({ limit: 1_001 })).toThrow('from 1 to 1000');
    for (const after of ['', '?', orders.byCustomer({ limit: 1 }).next])
      expect(() => orders.byStatus({ ...ALL, after })).toThrow('start at the first page');
    expect(() => orders.byStatus({ ...ALL, prefix: undefined as never })).toThrow('prefix is undefined');
    expect(() => orders.byStatus({ ...ALL, equals: 'open' } as never)).toThrow('unknown option equals');
    expect(() => testMachine(new Order())).toThrow('entities(Order)');
  });
});

describe('a user', () => {
  it('lists only what the rule of each index allows, whatever the class allows', () => {
    const orders = createOrders();
    orders.$principal = { id: 'ann', roles: ['sees-open'] };
    expect(() => orders.byStatus(ALL)).toThrow('PermissionDenied');
    expect(orders.forClerks({ ...ALL, prefix: 'open' }).items).toHaveLength(4);
    expect(() => orders.forClerks({ ...ALL, prefix: 'paid' })).toThrow('PermissionDenied');
    for (const range of [{}, { prefix: ['anna'] }, { startsWith: 'ann' }, { min: ['ann'] }] as const)
      expect(() => orders.byCustomer({ ...ALL, ...range })).toThrow('PermissionDenied');
  });

  it('cannot widen its prefix', () => {
    const orders = createOrders();
    orders.get('e').place('aa', 1);
    orders.get('f').place('ann\0', 1);
    const cursors = [false, true].map((reverse) => ({
      reverse,
      after: orders.byCustomer({ limit: 1, reverse }).next,
    }));
    orders.$principal = { id: 'ann', roles: [] };
    for (const bound of [{ min: [''] }, { max: ['z'] }] as const)
      expect(() => orders.byCustomer({ ...ALL, ...bound, prefix: ['ann'] })).toThrow('outside of the prefix');
    for (const range of [{ min: [] as [], max: [] as [] }, ...cursors])
      expect(listEntities(orders.byCustomer({ ...ALL, ...range, prefix: ['ann'] }))!.toSorted()).toEqual([
        'a',
        'c',
      ]);
    expect(orders.byCustomer({ ...ALL, prefix: ['ann'], startsWith: 'a' }).items).toEqual([]);
  });
});
