import { ReplicatedMap, ResultStore } from '@decoraft/collections';
import { Cache, ReplicatedMapClient } from '@decoraft/collections/client';
import type { Cluster } from 'decoraft/client';
import { operationId } from 'decoraft/internal/protocol';
import { entities } from 'decoraft/server';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createRequest, readReply } from '../../../features/http/support.js';
import { findKeys } from '../../../features/split/support.js';
import { FaultyLinks } from '../../../support/faulty-links.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { CheckoutClient } from './generated/checkout.client.js';
import { DeskClient } from './generated/desk.client.js';
import { Checkout, Desk, Order, Till } from './generated/operations.js';
import { OrderClient } from './generated/order.client.js';
import { TillClient } from './generated/till.client.js';

/** A web server: a node, and a connection that only knows this node. */
interface Server {
  readonly id: string;
  readonly client: Cluster;
}

type Write = (server: Server, key: string, total: number) => Promise<unknown>;
type Read = (server: Server, key: string) => Promise<unknown>;

/** Below the time after which a node counts as lagging, and passes its reads to the leader. */
const LAG_MS = 100;

let cluster: VirtualCluster;
let servers: Server[];
let lastNumber = 0;
/** The links from each node to the node `c`, which leads no group. */
const lateLinks: FaultyLinks[] = [];
/** Keys in both halves of the slots, which a split separates. */
const unusedKeys = [findKeys(200, 0), findKeys(200, 1)];

const getOrders = ({ client }: Server) => OrderClient.entities(client, 'orders');
const getDesk = ({ client, id }: Server) => new DeskClient(client.node(cluster.address(id)), 'desk');
const getTill = ({ client }: Server) => new TillClient(client, 'till');
const checkOut = ({ client }: Server, ...args: Parameters<CheckoutClient['start']>) =>
  CheckoutClient.entities(client, 'checkouts')
    .get(`run-${++lastNumber}`)
    .run(...args);
const request = async ({ id }: Server, path: string, body?: unknown) =>
  (await readReply(cluster.assembled(id).http.fetch(createRequest(`http://localhost/api/${path}`, body))))
    .body;

/** For each kind of data, the ways to write it and to read it. */
const DATA: Record<string, { writes: Record<string, Write>; reads: Record<string, Read> }> = {
  'an entity': {
    writes: {
      'a command': (server, key, total) => getOrders(server).get(key).save(total),
      HTTP: (server, key, total) => request(server, `orders/${key}/save`, { total }),
      'a service': (server, key, total) => getDesk(server).save(key, total),
      'a workflow': (server, key, total) => checkOut(server, key, total, 'nothing'),
      'a message': (server, key, total) =>
        getTill(server)
          .forward(key, total)
          .then(() => server.client.waitForMessages()),
    },
    reads: {
      'a query': (server, key) => getOrders(server).get(key).read(),
      'an untyped query': ({ client }, key) =>
        client.query({ machine: 'orders', name: 'read', operation: operationId('read'), args: [key] }),
      'an index': async (server, key) =>
        (await getOrders(server).byKey({ prefix: [key], limit: 1 })).items[0]?.value,
      'the count of an index': async (server, key) => (await getOrders(server).byKey.count([key])) * 500,
      'the keys': async (server, key) =>
        (await Array.fromAsync(getOrders(server).keys())).includes(key) ? 500 : 0,
      HTTP: (server, key) => request(server, `orders/${key}/read`),
      'a service': (server, key) => getDesk(server).read(key),
      "a workflow's query": (server, key) => checkOut(server, key, 0, 'query'),
      "a workflow's service": (server, key) => checkOut(server, key, 0, 'service'),
    },
  },
  'a single machine': {
    writes: {
      'a command': (server, key, total) => getTill(server).save(key, total),
      HTTP: (server, key, total) => request(server, 'till/save', { key, total }),
    },
    reads: {
      'a query': (server, key) => getTill(server).read(key),
      HTTP: (server, key) => request(server, `till/read?key=${key}`),
    },
  },
  'a map': {
    writes: { set: ({ client }, key, total) => new ReplicatedMapClient(client, 'map').set(key, total) },
    reads: { get: ({ client }, key) => new ReplicatedMapClient(client, 'map').get(key) },
  },
  'a cache': {
    writes: { set: ({ client }, key, total) => new Cache(client, 'cache').set(key, total) },
    reads: { get: ({ client }, key) => new Cache(client, 'cache').get(key) },
  },
};

const CROSSINGS = Object.entries(DATA).flatMap(([data, { reads, writes }]) =>
  Object.entries(writes).flatMap(([writer, write]) =>
    Object.entries(reads).map(([reader, read]) => ({ data, writer, reader, write, read })),
  ),
);

beforeAll(async () => {
  cluster = new VirtualCluster(
    {},
    {
      placement: {},
      machines: () => ({
        orders: entities(Order),
        checkouts: entities(Checkout),
        till: new Till(),
        map: new ReplicatedMap(),
        cache: new ResultStore(),
      }),
      dialer: (_id, network) => {
        const links = new FaultyLinks(network, cluster.clock);
        lateLinks.push(links);
        return {
          dial: (address, ...rest) =>
            (address === cluster.address('c') ? links : network).dial(address, ...rest),
        };
      },
    },
  );
  const desks = new Map(['a', 'b', 'c'].map((id) => [id, new Desk()]));
  for (const [id, desk] of desks) await cluster.startNode(id, { services: { desk } });
  await cluster.leader();
  const connectTo = async (id: string) => ({ id, client: await cluster.connect({}, [cluster.address(id)]) });
  servers = [await connectTo('b'), await connectTo('c')];
  // A workflow may call the service on any node, so all of them read through the node that lags.
  const late = getOrders(await connectTo('c'));
  for (const desk of desks.values()) desk.getOrder = (key) => late.get(key);
  for (const links of lateLinks) links.latencyMs = LAG_MS;
});

afterAll(() => cluster.close());

describe.each(['before', 'after'])('%s a split, on a node that lags', (when) => {
  beforeAll(async () => {
    if (when === 'after') await cluster.during(cluster.assembled('a').splitGroup('main'));
    await cluster.pass(3_000);
  });

  /** Writes a new key of each half through one server, and returns what the next server reads at once. */
  async function writeAndRead(write: Write, read: Read): Promise<unknown[]> {
    const [first, next] = servers as [Server, Server];
    const totals = [];
    for (const keys of unusedKeys) {
      for (const raft of cluster.listReplicas('c'))
        if (raft.isLeader) await cluster.leadBy('a', [raft.group]);
      const key = keys.pop()!;
      const work = async (): Promise<unknown> => {
        await write(first, key, 500);
        return read(next, key);
      };
      totals.push(await cluster.during(work()));
    }
    return totals;
  }

  it.each(CROSSINGS)('$reader sees what $writer has written to $data', async ({ read, write }) => {
    expect(await writeAndRead(write, read)).toEqual([500, 500]);
  });

  it("a workflow's service sees the previous step", async () => {
    const read: Read = (server, key) => checkOut(server, key, 500, 'service');
    expect(await writeAndRead(async () => undefined, read)).toEqual([500, 500]);
  });

  it('a query with `session` misses the write, which proves the lag', async () => {
    const read: Read = (server, key) => getOrders(server).get(key).with({ consistency: 'session' }).read();
    expect(await writeAndRead(DATA['an entity']!.writes['a command']!, read)).toEqual([0, 0]);
  });
});
