import { Queues } from '@decoraft/collections';
import { type Cluster, Secret } from 'decoraft/client';
import { machineId, operationId, toEditCall, toInternalCall } from 'decoraft/internal/protocol';
import { entities } from 'decoraft/server';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Counter } from '../../../../examples/counter/src/counter.machine.js';
import { MOVES, SplitCluster, STAYS } from '../../../features/split/support.js';
import { ChatClient } from '../tables/generated/chat.client.js';
import { Chat } from '../tables/generated/operations.js';
import { Script } from '../../../features/workflows/generated/operations.js';
import { CustomerClient } from './generated/customer.client.js';
import { IndexedTabClient } from './generated/indexed-tab.client.js';
import { Customer, IndexedTab, Tab } from './generated/operations.js';
import { TabClient } from './generated/tab.client.js';

let cluster: SplitCluster;
let client: Cluster;

const createMachines = () => ({
  bar: new Tab(),
  cafe: new Tab(),
  empty: new Tab(),
  tabs: entities(IndexedTab),
  users: entities(Customer),
  chat: new Chat(),
  queues: new Queues(),
  scripts: entities(Script),
});

beforeAll(async () => {
  cluster = await SplitCluster.create('abc', { groups: { chat: () => ({ machines: createMachines() }) } });
  client = (await cluster.connect()).group('chat');
  await cluster.during(new TabClient(client, 'bar').add('tea', 3));
  await cluster.split();
});

afterEach(async () => expect(await cluster.findDiverged('chat', 'chat--2')).toEqual([]));
afterAll(() => cluster.close());

function edit(text: string, seen: string, value: string): Promise<unknown> {
  const path = text.split('/');
  const key = path[0] === 'tabs' || path[0] === 'users' ? path[1] : undefined;
  return cluster.during(client.command(toEditCall({ path, key, json: seen }, value)));
}

const read = (path: string) => cluster.getReplica('chat').operator.readValue(path.split('/'));

function callInternal(machine: string, name: string, ...args: unknown[]): Promise<unknown> {
  return cluster.during(
    client.command(toInternalCall({ machine, name, operation: operationId(name), args })),
  );
}

it('edits an entity in a part, with its index and its live query', async () => {
  const tabs = IndexedTabClient.entities((await cluster.connect()).group('chat'), 'tabs');
  await cluster.during(tabs.get(MOVES).add('tea', 3));
  const total = tabs.get(MOVES).live.getTotal();
  total.subscribe(() => undefined);
  await cluster.until('the query is live', () => total.getSnapshot().value === 3);
  await edit(`tabs/${MOVES}/items/tea/cents`, '3', '5');
  await cluster.until('the query has followed', () => total.getSnapshot().value === 5);
  const { items } = await cluster.during(tabs.byTotal({ limit: 10 }));
  expect(items).toMatchObject([{ entity: MOVES, key: 5 }]);
});

it('edits a single machine, with types that JSON lacks', async () => {
  const total = new TabClient(client, 'cafe').live.getTotal();
  total.subscribe(() => undefined);
  await cluster.until('the query is live', () => total.getSnapshot().value === 0);
  await edit('cafe/items', '[]', '[["tea", {"cents": 2, "due": "2030-01-31"}]]');
  await edit('cafe/items/tea/cents', '2', '4');
  await edit('cafe/payment/tip', '0', '1');
  await cluster.until('the query has followed', () => total.getSnapshot().value === 4);
  const { json } = read('cafe/items')!;
  expect(json).toBe('[["tea",{"cents":4,"due":"2030-01-31T00:00:00.000Z"}]]');
  await edit('cafe/items', json, '[]');
  await cluster.until('the query has followed', () => total.getSnapshot().value === 0);
});

it('offers no edit of an empty field that takes a text only as a secret', async () => {
  await cluster.during(CustomerClient.entities(client, 'users').get(STAYS).addCard('debit', new Secret('1')));
  expect(() => read(`users/${STAYS}/password`)).toThrow('a secret cannot be edited');
});

it.each([
  ['bar/items/tea/cents', '2', '5', 'has changed to 3'],
  ['bar/items/tea/cents', '3', '"5"', 'a number'],
  ['bar/items/tea/cents', '3', 'five', 'is not JSON'],
  ['bar/items/tea', '{"cents":3}', '{"cents":3,"dew":1}', 'does not declare'],
  ['bar/items/tea/__proto__', '{}', '{}', 'is gone'],
  ['bar/payment/kind', '"cash"', '"card"', 'InvalidArgument'],
  ['bar/extra', '["1970-01-01T00:00:00.000Z"]', '[]', 'JSON would change'],
  ['bar/total', '3', '5', 'stores no field total'],
  ['tabs/nobody/share', '0', '1', 'has no entity'],
  ['queues/queues', '[]', '[]', 'Decoraft manages its state'],
  ['scripts/1/journal', 'null', 'null', 'Decoraft manages its state'],
])('refuses to change %s from %s to %s', async (path, seen, value, message) => {
  await expect(edit(path, seen, value)).rejects.toThrow(message);
  const total = await cluster.during(new TabClient(client, 'bar').getTotal());
  expect([read('bar/items/tea')?.json, read('bar/payment/kind')?.json, total]).toEqual([
    '{"cents":3}',
    '"cash"',
    3,
  ]);
});

describe('a row of a table', () => {
  const getUser = (key: string) => CustomerClient.entities(client, 'users').get(key);

  beforeAll(async () => {
    for (const user of [MOVES, STAYS].map(getUser))
      await cluster.during(
        Promise.all([
          user.bill('R-1', 3, 'tea'),
          user.bill('R-2', 4, 'cake'),
          user.addCard('visa', new Secret('4242')),
        ]),
      );
  });

  it('is edited in parts or as a whole, with its indexes and live queries', async () => {
    const cents = getUser(MOVES).live.getCents('milk');
    cents.subscribe(() => undefined);
    await edit(`users/${MOVES}/invoices/1/lines/0/text`, '"tea"', '"milk"');
    await cluster.until('the index has the row', () => cents.getSnapshot().value === 3);
    const row = '{"number":"R-1","cents":3,"lines":[{"text":"milk"}]}';
    await edit(`users/${MOVES}/invoices/1`, row, row.replace('3', '5'));
    await cluster.until('the query has followed', () => cents.getSnapshot().value === 5);
  });

  it('is edited in a single machine', async () => {
    await cluster.during(new ChatClient(client, 'chat').post({ author: 'ada', text: 'Helo' }));
    await edit('chat/messages/0/text', '"Helo"', '"Hello"');
    expect(read('chat/messages/0/text')).toMatchObject({ type: 'string', json: '"Hello"' });
  });

  it('keeps a secret next to the edited value', async () => {
    const path = `users/${STAYS}/cards/"visa"`;
    expect(() => read(path)).toThrow('a secret cannot be edited');
    await edit(`${path}/holder`, '""', '"Ada"');
    const cards = cluster
      .getReplica('chat')
      .machines.inspect(machineId('users'))!
      .readTables(STAYS)
      .get('cards')!;
    expect(cards.index('digits').range({ equals: '4242', limit: 1 })).toMatchObject([
      { value: { holder: 'Ada' } },
    ]);
  });

  it.each([
    ['invoices/1/number', '"R-1"', '"R-2"', /^AlreadyExists/],
    ['invoices/1/lines', '[{"text":"tea"}]', '[]', 'CommandRejected'],
    ['invoices/1/cents', '2', '5', 'has changed to 3'],
    ['invoices/1/cents', '3', '"5"', 'a number'],
    ['invoices/9', 'null', '{}', 'no such row'],
    ['invoices/{}', 'null', '{}', 'a key must be'],
    ['invoices', '[]', '[]', 'edit one of its rows'],
  ])('refuses to change %s from %s to %s', async (path, seen, value, message) => {
    await expect(edit(`users/${STAYS}/${path}`, seen, value)).rejects.toThrow(message);
    expect(read(`users/${STAYS}/invoices/1`)?.json).toBe(
      '{"number":"R-1","cents":3,"lines":[{"text":"tea"}]}',
    );
  });
});

it('calls an internal command, and corrects the NaN that it has left', async () => {
  expect(await callInternal('empty', 'divide', 0)).toBe(0);
  await edit('empty/share', '"NaN"', '1');
  expect(read('empty/share')).toMatchObject({ type: 'number', json: '1' });
});

it('calls no other command that way, and checks the arguments', async () => {
  await expect(callInternal('bar', 'add', 'tea', 1)).rejects.toThrow('not an internal command');
  await expect(callInternal('scripts', '$resume', '1')).rejects.toThrow('not an internal command');
  await expect(callInternal('bar', 'divide', 'two')).rejects.toThrow('InvalidArgument');
});

it('activates the machine whose internal command is its first use', { tags: 'long' }, async () => {
  for (const id of 'abc') {
    await cluster.closeNode(id);
    await cluster.startAll(id, { machines: { counter: new Counter(), added: new Tab() } });
    await cluster.pass(1_000, 50);
  }
  const call = toInternalCall({
    machine: 'added',
    name: 'divide',
    operation: operationId('divide'),
    args: [2],
  });
  expect(await cluster.during((await cluster.connect()).command(call))).toBe(2);
});
