/** Each client must refuse these itself, because the encoding of a call may drop undefined and unknown options. */
import { Queues, ReplicatedMap, ReplicatedSet } from '@decoraft/collections';
import { Queue, ReplicatedMapClient, ReplicatedSetClient } from '@decoraft/collections/client';
import { getLiveQuery } from 'decoraft/client';
import { checkMessageSelection } from 'decoraft/internal/protocol';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { expect, it, onTestFinished } from 'vitest';
import { Order } from '../indexes/generated/operations.js';
import { OrderClient } from '../indexes/generated/order.client.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { Script } from '../../../features/workflows/generated/operations.js';
import { ScriptClient } from '../../../features/workflows/generated/script.client.js';
import { Board } from './generated/operations.js';

const readFirst = (items: AsyncIterable<unknown>): Promise<unknown> => items[Symbol.asyncIterator]().next();

it('clients refuse a filter that is undefined and an unknown option, but take an undefined cursor', async () => {
  const machines = () => ({
    orders: entities(Order),
    scripts: entities(Script),
    map: new ReplicatedMap(),
    set: new ReplicatedSet(),
    queues: new Queues(),
  });
  const cluster = await VirtualCluster.start({}, { machines });
  onTestFinished(() => cluster.close());
  const connection = await cluster.connect();
  const orders = OrderClient.entities(connection, 'orders');
  const scripts = ScriptClient.entities(connection, 'scripts');
  const map = new ReplicatedMapClient(connection, 'map');
  const readers: Record<string, (options: object) => Promise<unknown>> = {
    index: (options) => orders.byStatus({ ...options, limit: 1 }),
    liveIndex: (options) => readFirst(orders.live.byStatus({ ...options, limit: 1 })),
    runs: (options) => scripts.byState({ ...options, limit: 1 }),
    entityKeys: (options) => readFirst(orders.keys(options)),
    mapEntries: (options) => readFirst(map.entries(options)),
    mapKeys: (options) => readFirst(map.keys(options)),
    liveMapKeys: async (options) => readFirst(getLiveQuery(map.keysPage)(options)),
  };
  for (const [name, read] of Object.entries(readers)) {
    await cluster.during(read({ after: undefined }));
    await expect(cluster.during(read({ prefix: undefined })), name).rejects.toThrow('prefix is undefined');
    await expect(cluster.during(read({ prefx: 'a' })), name).rejects.toThrow('unknown option prefx');
  }
  const values = new ReplicatedSetClient(connection, 'set').values({ prefix: 'a' } as object);
  await expect(cluster.during(readFirst(values))).rejects.toThrow('unknown option prefix');
  const items = new Queue(connection, 'queues', 'mail').items(undefined as never);
  await expect(cluster.during(readFirst(items))).rejects.toThrow('state is undefined');
});

it.each(['from', 'to', 'command', 'key'])('a selection of messages refuses an undefined %s', (name) => {
  expect(() => checkMessageSelection({ state: 'failed', [name]: undefined })).toThrow(
    `selection: ${name} is undefined`,
  );
});

it('an index keeps long strings apart that were constructed to have the same Murmur3 hash', () => {
  const start = 'https://example.com/?'.padEnd(415, 'a');
  const board = testMachine(new Board());
  board.put([1], `${start}victim__________________________`, null);
  expect(board.about(start + 'ikmhhmnlbjdlgfabDZ*F)m`n!HiLbHdF', { limit: 1 }).items).toEqual([]);
});
