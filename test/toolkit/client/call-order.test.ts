import type { ConnectOptions } from 'decoraft/client';
import { sleep } from 'decoraft/internal/base';
import { entities } from 'decoraft/server';
import { expect, it, onTestFinished } from 'vitest';
import { findKeys } from '../../features/split/support.js';
import { FaultyLinks } from '../../support/faulty-links.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { Order, Till } from '../host/fresh-reads/generated/operations.js';
import { OrderClient } from '../host/fresh-reads/generated/order.client.js';
import { TillClient } from '../host/fresh-reads/generated/till.client.js';

const ADA = { actAs: { id: 'ada', roles: ['decoraft:backend'] } };

/** The client reads through the followers, so that a test can hold back its commands alone. */
async function start(options: (cluster: VirtualCluster) => ConnectOptions = () => ({})) {
  const machines = () => ({ orders: entities(Order), till: new Till() });
  const cluster = await VirtualCluster.start({}, { machines, placement: {} });
  onTestFinished(() => cluster.close());
  await cluster.leadBy('a');
  const links = new FaultyLinks(cluster.network, cluster.clock);
  const addresses = [cluster.address('b'), cluster.address('c')];
  const client = await cluster.connect({ transport: links, ...options(cluster) }, addresses);
  const till = new TillClient(client, 'till');
  await cluster.during(Promise.all([till.save('first', 1), till.with(ADA).save('first', 1)]));
  await cluster.during(till.save('first', 1));
  const holdCommands = (): void => {
    links.silence(cluster.address('a'));
    onTestFinished(() => links.heal());
  };
  return { cluster, till, holdCommands, orders: OrderClient.entities(client, 'orders') };
}

it.each([{}, { consistency: 'session' }, ADA] as const)(
  'a query sees the commands that were called before it, with %j',
  async (options) => {
    const { cluster, orders, till } = await start();
    const [order, single] = [orders.get('1').with(options), till.with(options)];
    const calls = [order.save(1), single.save('k', 1), order.save(2), order.read(), single.read('k')];
    expect((await cluster.during(Promise.all(calls))).slice(3)).toEqual([2, 1]);
  },
);

it('a query follows a command to the part that a split has created', async () => {
  const { cluster, orders } = await start();
  await cluster.during(cluster.assembled('a').splitGroup('main'));
  const order = orders.get(findKeys(1, 1)[0]!);
  expect(await cluster.during(Promise.all([order.save(5), order.read()]))).toEqual([undefined, 5]);
});

it('a query waits neither for other entities, machines and users, nor if it is local, live or may overtake', async () => {
  const { cluster, holdCommands, orders, till } = await start();
  holdCommands();
  orders
    .get('1')
    .save(5)
    .catch(() => undefined);
  const order = orders.get('1').with({ timeoutMs: 200 });
  const values = order.live.read()[Symbol.asyncIterator]();
  const reads = [
    orders.get('2').with({ timeoutMs: 200 }).read(),
    till.with({ timeoutMs: 200 }).read('k'),
    order.with(ADA).read(),
    order.with({ consistency: 'local' }).read(),
    order.with({ overtakeCommands: true }).read(),
    values.next().then(({ value }) => value),
  ];
  expect(await cluster.during(Promise.all(reads))).toEqual([0, 0, 0, 0, 0, 0]);
});

it('a query ends at its own deadline, and names the command', async () => {
  const { cluster, holdCommands, till } = await start();
  holdCommands();
  till.save('k', 5).catch(() => undefined);
  const startMs = cluster.clock.monotonicMs();
  await expect(cluster.during(till.with({ timeoutMs: 200 }).read('k'))).rejects.toMatchObject({
    code: 'Unavailable',
    message: expect.stringContaining(
      "within 200 ms, because this client's earlier command till.save has not",
    ),
  });
  expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(250);
});

it('a query continues after a command that fails, and waits for no later one', async () => {
  const { cluster, holdCommands, till } = await start();
  holdCommands();
  const failures = [till.save('k', (() => 1) as never), till.with({ timeoutMs: 50 }).save('k', 5)];
  const outcomes = Promise.allSettled(failures);
  const read = till.with({ timeoutMs: 200 }).read('k');
  till.save('k', 6).catch(() => undefined);
  expect(await cluster.during(read)).toBe(0);
  expect((await outcomes).map(({ status }) => status)).toEqual(['rejected', 'rejected']);
});

it('a query does not wait for a command that an interceptor still holds', async () => {
  const { cluster, till } = await start(({ clock }) => ({
    interceptors: [
      (next) => async (request) => {
        if (request.args[0] === 'held') await sleep(clock, 1_000);
        return next(request);
      },
    ],
  }));
  const saved = till.save('held', 5);
  expect(await cluster.during(till.with({ timeoutMs: 200 }).read('first'))).toBe(1);
  await cluster.during(saved);
});

it('queries that have waited together share a request', async () => {
  const { cluster, till } = await start();
  const calls = Array.from({ length: 100 }, (_, at) => [till.save(`k${at}`, 1), till.read(`k${at}`)]);
  await cluster.during(Promise.all(calls.flat()));
  const counts = ['b', 'c'].map((id) => cluster.node(id).readCounts.linearizable);
  expect(counts.toSorted((left, right) => left - right)).toEqual([0, 100]);
});

it('a query that is aborted while it waits is not sent', async () => {
  const { cluster, till } = await start();
  const controller = new AbortController();
  const saved = till.save('k', 5);
  const read = till.with({ signal: controller.signal }).read('k');
  controller.abort(new Error('stopped'));
  await expect(read).rejects.toThrow('stopped');
  expect(await cluster.during(Promise.all([saved, till.read('k')]))).toEqual([undefined, 5]);
  expect(cluster.node('b').readCounts.linearizable + cluster.node('c').readCounts.linearizable).toBe(1);
});
