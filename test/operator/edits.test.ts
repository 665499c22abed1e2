import { Queues } from '@decoraft/collections';
import type { Cluster } from 'decoraft/client';
import { operationId, toEditCall, toInternalCall } from 'decoraft/internal/protocol';
import { entities } from 'decoraft/server';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { Counter } from '../../examples/counter/src/counter.machine.js';
import { MOVES, SplitCluster } from '../split/support.js';
import { Script } from '../workflows/generated/operations.js';
import { IndexedTabClient } from './generated/indexed-tab.client.js';
import { IndexedTab, Tab } from './generated/operations.js';
import { TabClient } from './generated/tab.client.js';

let cluster: SplitCluster;
let client: Cluster;

const createMachines = () => ({
  bar: new Tab(),
  cafe: new Tab(),
  empty: new Tab(),
  tabs: entities(IndexedTab),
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
  const key = path[0] === 'tabs' ? path[1] : undefined;
  return cluster.during(client.command(toEditCall({ path, key, json: seen }, value)));
}

const read = (path: string) => cluster.getReplica('chat').operator.readValue(path.split('/'));

function callInternal(machine: string, name: string, ...args: unknown[]): Promise<unknown> {
  return cluster.during(
    client.command(toInternalCall({ machine, name, operation: operationId(name), args })),
  );
}

it('edits an entity in a part, with its derived field, its index and its live query', async () => {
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

it.each([
  ['bar/items/tea/cents', '2', '5', 'has changed to 3'],
  ['bar/items/tea/cents', '3', '"5"', 'a number'],
  ['bar/items/tea/cents', '3', 'five', 'is not JSON'],
  ['bar/items/tea/cents', '3', '-1', 'the total is negative'],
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
