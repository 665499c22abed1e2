import { ConfigurationClient } from 'decoraft/client';
import { entities } from 'decoraft/server';
import { describe, expect, it, onTestFinished } from 'vitest';
import { VirtualCluster, type VirtualOptions } from '../../support/virtual-cluster.js';
import { Clerk, Shop } from './generated/operations.js';
import { createRequest, EventReader, readReply, STREAM } from './support.js';

type Headers = Record<string, string>;

/** Three nodes, of which `a` leads. Requests go to the follower `b` by default. */
async function start(options: VirtualOptions = {}) {
  const machines = () => ({ shop: new Shop(), shops: entities(Shop) });
  const cluster = new VirtualCluster({}, { machines, ...options });
  const startNode = (id: string) => cluster.startNode(id, { services: { clerk: new Clerk() } });
  onTestFinished(() => cluster.closeNode(...cluster.nodes.keys()));
  for (const id of ['a', 'b', 'c']) await startNode(id);
  await cluster.leadBy('a');
  const fetch = (path: string, body?: unknown, { node = 'b', ...headers }: Headers = {}) =>
    cluster.assembled(node).http.fetch(createRequest(`http://localhost/api/${path}`, body, headers));
  const send = (...request: Parameters<typeof fetch>) => cluster.during(readReply(fetch(...request)));
  const open = async (path: string, headers: Headers = {}, body?: unknown) => {
    const response = await cluster.during(fetch(path, body, { ...STREAM, ...headers }));
    expect(response.headers.get('content-type')).toBe('text/event-stream');
    return new EventReader(response);
  };
  const receive = (reader: EventReader, count: number) =>
    cluster.until(`${count} values arrive`, () => reader.values.length >= count && reader.values);
  return { cluster, fetch, send, open, receive, startNode };
}

const withKey = (key: string, others: Headers = {}): Headers => ({ 'idempotency-key': key, ...others });

describe('calls', () => {
  it('reach machines, entities, services and other groups through any node', async () => {
    const { send } = await start({ groups: ['second'] });
    const read = async (...request: Parameters<typeof send>) => (await send(...request)).body;
    expect(await read('shop/sell', { count: 2, item: 'tea' })).toBe(2);
    expect(await read('shop/vend', { item: 'tea' }, { node: 'a' })).toBe(3);
    expect(await read('shop/sold?offset=10', undefined, { node: 'c' })).toBe(13);
    expect(await read('shops/a%2Fb/sell', { item: 'tea' })).toBe(1);
    expect([await read('shops/a%2Fb/sold'), await read('shops/other/sold')]).toEqual([1, 0]);
    expect([await read('shops'), await read('shops?prefix=b')]).toEqual([['a/b'], []]);
    expect(await read('clerk/greet', { name: 'Ada' })).toBe('decoraft:anonymous greets Ada');
    expect(await read('counter/add', { amount: 5 }, { 'decoraft-group': 'second' })).toBe(5);
    expect(await read('counter/current')).toBe(0);
    expect(await read('shop/close', '')).toBeNull();
    expect([await read('shop/hasSession', {}), await read('shop/hasSession', {}, withKey('k'))]).toEqual([
      true,
      true,
    ]);
  });

  it('convert the types that JSON lacks', async () => {
    const { send } = await start();
    const sent = '2031-05-06T07:08:09.000Z';
    const parcel = { sent, weight: String(2n ** 70n), label: 'AQID', tags: ['a'], parts: [['b', 1]] };
    const { body } = await send(
      'shop/ship',
      { parcel: { ...parcel, undeclared: 1 }, stops: ['x', 'y'] },
      withKey('k'),
    );
    expect(body).toEqual([parcel, ['x', 'y'], 2031]);
    // Would take 2^30 steps if each option of the union were read again.
    let filter: unknown = { op: 'at', time: sent };
    for (let level = 0; level < 30; level++) filter = { op: 'or', items: [filter] };
    expect((await send('shop/match', { filter })).body).toBe('or');
    expect((await send(`shop/match?filter=${JSON.stringify(filter)}`)).body).toBe('or');
  });

  it('keep the 64 bits of a number, in the document, in results and in streams', async () => {
    const { cluster, fetch, open, receive, send } = await start();
    const content = { 'application/json': { schema: { properties: { count: { format: 'double' } } } } };
    expect((await send('openapi.json')).body).toMatchObject({
      paths: { '/api/shop/sell': { post: { requestBody: { content } } } },
    });
    const response = await cluster.during(fetch(`shop/sold?offset=${2n ** 60n}`));
    expect(await response.text()).toBe('1.152921504606847e+18');
    expect(await receive(await open('shop/sold?offset=inf'), 1)).toEqual([Infinity]);
  });

  it('fail with problem documents', async () => {
    const { send } = await start();
    const rejected = await send('shop/sell', { item: 'tea', count: -1 });
    expect(rejected.headers.get('content-type')).toBe('application/problem+json');
    expect(rejected.body).toMatchObject({
      status: 409,
      code: 'CommandRejected',
      mayHaveHappened: false,
      data: { code: 'Refund', message: 'no refunds' },
    });
    for (const headers of [{}, withKey('k')])
      expect((await send('shop/sell', { item: 1 }, headers)).body).toMatchObject({
        issues: [{ path: ['item'] }],
      });
    const requests: readonly [number, string, ...Parameters<typeof send>][] = [
      [400, 'must be a string', 'shop/sell', { item: 1 }],
      [400, 'no parameter "items"', 'shop/sell', { items: 'tea' }],
      [400, 'not valid JSON', 'shop/sell', '{'],
      [400, 'must be an object', 'shop/sell', ['tea']],
      [400, 'in the body', 'shop/sell?count=2', { item: 'tea' }],
      [400, 'repeats', 'shop/sold?offset=1&offset=2'],
      [400, 'levels deep', 'shop/match', `{"filter":${'['.repeat(50_000)}${']'.repeat(50_000)}}`],
      [400, 'percent-encoding', 'shops/%ff/sold'],
      [400, 'printable', 'shop/close', {}, withKey('k'.repeat(256))],
      [400, 'only commands', 'clerk/greet', { name: 'Ada' }, withKey('k')],
      [403, 'origins', 'shop/close', {}, { origin: 'https://evil.example' }],
      [404, 'nothing is served', 'shop/constructor'],
      [404, 'nothing is served', 'shops/sold'],
      [404, 'nothing is served', 'decoraft.reflection/list', {}],
      [405, 'takes POST', 'shop/sell?item=tea'],
      [406, 'text/event-stream', 'shop/onSold?item=tea'],
      [415, 'must be JSON', 'shop/sell', { item: 'tea' }, { 'content-type': 'text/plain' }],
    ];
    for (const [status, detail, ...request] of requests)
      expect(await send(...request)).toMatchObject({
        status,
        body: { status, detail: expect.stringContaining(detail) },
      });
    expect((await send('shop/sold')).body).toBe(0);
  });

  it('report an unknown outcome as such', async () => {
    const { cluster, fetch, send } = await start();
    await send('shop/sell', { item: 'tea' }, { node: 'a' });
    await cluster.closeNode('b', 'c');
    const reply = await cluster.during(readReply(fetch('shop/sell', { item: 'tea' }, { node: 'a' })));
    expect(reply).toMatchObject({ status: 504, body: { code: 'Indeterminate', mayHaveHappened: true } });
  });

  it('share a session, which expires after they have ended', async () => {
    const { cluster, send } = await start();
    const client = await cluster.connect();
    const count = async () =>
      (await cluster.during(new ConfigurationClient(client, 'decoraft.configuration').sessions())).count;
    await Promise.all([1, 2, 3].map(() => send('shop/close', {})));
    expect(await count()).toBe(1);
    await cluster.pass(122_000, 100);
    expect(await count()).toBe(0);
    await cluster.during(client.close());
  });
});

describe('an idempotency key', () => {
  it('runs a command once, across nodes, leaders, snapshots and restarts', async () => {
    const { cluster, send, startNode } = await start();
    const sell = async (node: string) =>
      (await send('shop/sell', { item: 'tea' }, withKey('k', { node }))).body;
    expect(await Promise.all(['a', 'b', 'c'].map(sell))).toEqual([1, 1, 1]);
    await send('shop/sell', { item: 'tea' });
    for (const id of ['a', 'b', 'c']) await cluster.during(cluster.node(id).takeSnapshot());
    await cluster.closeNode('a', 'b', 'c');
    for (const id of ['b', 'c']) await startNode(id);
    expect([await sell('b'), await sell('c'), (await send('shop/sold')).body]).toEqual([1, 1, 2]);
  });

  it('repeats a rejection, and refuses other arguments and large results', async () => {
    const { send } = await start();
    const twice = async (path: string, first: object, second: object, secondPath = path) => {
      const headers = withKey(JSON.stringify([first, second]));
      await send(path, first, headers);
      return (await send(secondPath, second, headers)).body;
    };
    const reused = { status: 409, data: { code: 'IdempotencyKeyReused' } };
    const refund = { item: 'tea', count: -1 };
    expect(await twice('shop/sell', refund, refund)).toMatchObject({
      status: 409,
      detail: expect.stringContaining('has failed'),
      data: { code: 'Refund' },
    });
    expect(await twice('shop/sell', { item: 'tea' }, { item: 'rum' })).toMatchObject(reused);
    expect(await twice('shop/close', {}, {}, 'shop/hasSession')).toMatchObject(reused);
    expect(await twice('shop/sell', { item: 'tea', count: 1 }, { count: 1, item: 'tea' })).toBe(2);
    expect(await twice('shop/print', { bytes: 20_000 }, { bytes: 20_000 })).toMatchObject({
      code: 'ResultTooLarge',
    });
    expect((await send('shop/sold')).body).toBe(3);
  });

  it('works at its first use while a member is down and upgrades are held', async () => {
    const { cluster, send } = await start();
    const sell = () => send('shop/sell', { item: 'tea' }, withKey('k'));
    await cluster.during(cluster.node('a').holdUpgrades());
    await cluster.stopNode('c');
    expect([(await sell()).body, (await sell()).body]).toEqual([1, 1]);
  });
});

describe('server-sent events', () => {
  it('follow a query, and carry the items of a service', async () => {
    const { cluster, open, receive, send } = await start();
    const live = await open('shops/x/sold');
    await send('shops/x/sell', { item: 'tea' }, { node: 'c' });
    expect(await receive(live, 2)).toEqual([0, 1]);
    const items = await open('clerk/count', {}, { to: 2 });
    await cluster.until('the stream ends', () => items.hasEnded);
    expect(items.events).toEqual([{ data: 1 }, { data: 2 }, { event: 'end', data: null }]);
    await cluster.closeNode('b');
    await cluster.until('the stream ends', () => live.hasEnded);
    expect(live.events.at(-1)).toMatchObject({ event: 'problem', data: { code: 'Unavailable' } });
  });

  it('continue across a change of leader, and resume on another node without a gap', async () => {
    const { cluster, open, receive, send } = await start();
    const sell = (count: number, item = 'tea') => send('shop/sell', { item, count }, { node: 'c' });
    const first = await open('shop/onSold?item=tea');
    await sell(2);
    await sell(1, 'rum');
    await cluster.stopNode('a');
    await sell(1);
    expect(await receive(first, 3)).toEqual([1, 2, 4]);
    await first.close();
    await sell(2);
    const resume = (at: number) =>
      open('shop/onSold?item=tea', { node: 'c', 'last-event-id': first.events[at]!.id! });
    expect(await receive(await resume(0), 5)).toEqual([1, 2, 4, 5, 6]);
    expect(await receive(await resume(1), 4)).toEqual([2, 4, 5, 6]);
  });

  it('fail openly if events are lost', { tags: 'slow' }, async () => {
    const { cluster, open, receive, send } = await start();
    const path = 'shop/onSold?item=tea';
    const resume = (id: string, to = path) => send(to, undefined, { ...STREAM, 'last-event-id': id });
    const reader = await open(path);
    // More than the leader sends without an acknowledgement.
    await send('shop/sell', { item: 'tea', count: 5_000 });
    expect(await receive(reader, 5_000)).toEqual(Array.from({ length: 5_000 }, (_, at) => at + 1));
    await reader.close();
    await cluster.pass(2_000);
    const lost = { status: 410, body: { code: 'SubscriptionOverflow' } };
    for (const at of [0, 1]) expect(await resume(reader.events[at]!.id!)).toMatchObject(lost);
    expect(await resume(reader.lastId, 'shop/onSold?item=rum')).toMatchObject(lost);
    expect(await resume('nonsense')).toMatchObject(lost);
    const resumed = await open(path, { 'last-event-id': reader.events.at(-500)!.id! });
    expect((await receive(resumed, 499))[0]).toBe(4_502);
    await resumed.close();
    await cluster.pass(33_000, 100);
    expect(await resume(reader.lastId)).toMatchObject({ status: 410, body: { code: 'SessionExpired' } });
  });
});
