/** The node to which a client sends the call of a service. */
import { DecoraftError } from 'decoraft/client';
import { sleep } from 'decoraft/internal/base';
import { expect, it, onTestFinished } from 'vitest';
import { FaultyLinks } from '../../support/faulty-links.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { FeedClient } from './generated/feed.client.js';
import { Feed } from './generated/operations.js';

/** @param hosts The nodes that have the service. @param known The nodes whose addresses the client is given. */
async function start({ hosts = 'abc', known = 'abc' } = {}) {
  const cluster = new VirtualCluster();
  const links = new FaultyLinks(cluster.network, cluster.clock);
  onTestFinished(() => {
    links.heal();
    return cluster.close();
  });
  const feeds = { a: new Feed(), b: new Feed(), c: new Feed() };
  for (const [id, feed] of Object.entries(feeds))
    await cluster.startNode(id, { services: hosts.includes(id) ? { feed } : {} });
  await cluster.leadBy('a');
  const addresses = Array.from(known, (id) => cluster.address(id));
  const connection = await cluster.connect({ transport: links }, addresses);
  const client = new FeedClient(connection, 'feed');
  await cluster.during(client.ping());
  await cluster.pass(100);
  const countRuns = (): number[] => Object.values(feeds).map(({ runCount }) => runCount);
  return { cluster, links, feeds, connection, client, countRuns };
}

const readFirst = (items: AsyncIterable<unknown>) => items[Symbol.asyncIterator]().next();

it('a client with one address spreads its calls and streams over all members', async () => {
  const { client, cluster, countRuns } = await start({ known: 'b' });
  for (let count = 0; count < 6; count++) await cluster.during(client.run());
  for (let count = 0; count < 3; count++) await cluster.during(readFirst(client.follow()));
  expect(countRuns()).toEqual([3, 3, 3]);
});

it('every kind of call reaches the only node that has the service', async () => {
  const { client, cluster, countRuns } = await start({ hosts: 'b', known: 'b' });
  for (let count = 0; count < 3; count++) await cluster.during(client.run());
  for (let count = 0; count < 3; count++) await cluster.during(readFirst(client.follow()));
  for (let count = 0; count < 3; count++) await cluster.during(client.upload((async function* () {})()));
  expect(countRuns()).toEqual([0, 9, 0]);
});

it.each([
  { timeoutMs: 200, known: 'abc' },
  { timeoutMs: 10_000, known: 'abc' },
  { timeoutMs: 600_000, known: 'c' },
])('new calls avoid a silent host, and none is repeated: %j', async ({ known, timeoutMs }) => {
  const { client, cluster, countRuns, links } = await start({ known });
  const timed = client.with({ timeoutMs });
  links.silence(cluster.address('c'));
  const sent = Array.from({ length: 3 }, () => timed.run().catch(({ code }: DecoraftError) => code));
  await cluster.pass(2_100);
  for (let count = 0; count < 6; count++) await cluster.during(timed.run());
  for (let count = 0; count < 3; count++) await cluster.during(readFirst(timed.follow()));
  for (let count = 0; count < 3; count++) await cluster.during(timed.upload((async function* () {})()));
  expect((await cluster.during(Promise.all(sent))).filter(Boolean)).toEqual(['Indeterminate']);
  const [a, b, c] = countRuns();
  expect([a! + b!, c]).toEqual([14, 0]);
});

it('a host that was paused completes its calls, and receives new ones again', async () => {
  const { client, cluster, countRuns, links } = await start();
  links.silence(cluster.address('c'));
  const sent = Promise.all([client.run(), client.run(), client.run()]);
  await cluster.pass(4_000);
  links.heal();
  await cluster.during(sent);
  for (let count = 0; count < 3; count++) await cluster.during(client.run());
  expect(countRuns()).toEqual([2, 2, 2]);
});

it('a slow method costs its host neither its connection nor its share of the calls', async () => {
  const { client, cluster, connection, countRuns, feeds } = await start();
  const done = Promise.withResolvers<void>();
  const direct = new FeedClient(connection.node(cluster.address('c')), 'feed');
  feeds.c.onRun = () => done.promise;
  const slow = direct.run();
  await cluster.during(
    direct
      .with({ timeoutMs: 3_500 })
      .run()
      .catch(() => undefined),
  );
  feeds.c.onRun = () => sleep(cluster.clock, 10).then(() => undefined);
  for (let count = 0; count < 3; count++) await cluster.during(client.run());
  done.resolve();
  await cluster.during(slow);
  expect(countRuns()).toEqual([1, 1, 3]);
});

it('a call does not move on if its method passes on the refusal of another call', async () => {
  const { client, cluster, countRuns, feeds } = await start();
  for (const feed of Object.values(feeds))
    feed.onRun = () => Promise.reject(new DecoraftError('Unimplemented', 'inner'));
  await expect(cluster.during(client.run())).rejects.toMatchObject({ mayHaveHappened: true });
  expect(countRuns().toSorted((left, right) => left - right)).toEqual([0, 0, 1]);
});
