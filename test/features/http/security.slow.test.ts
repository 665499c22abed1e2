import { entities, type NodeOptions } from 'decoraft/server';
import { request as requestTls } from 'node:https';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { POLL, SecureCluster } from '../../toolkit/rpc/security/secure-cluster.js';
import { PAGES } from '../../support/documentation.js';
import { Clerk, Shop } from './generated/operations.js';
import { createRequest, EventReader, readReply, STREAM } from './support.js';

type Headers = Record<string, string>;

const cluster = new SecureCluster();
const revoked = new Set<string>();
const createOptions = (): Partial<NodeOptions> => ({
  http: true,
  membership: true,
  // In addition to signed tokens, `ID:ROLE:ROLE`.
  auth: ({ token }) =>
    token?.includes(':') ? { id: token.split(':')[0]!, roles: token.split(':').slice(1) } : undefined,
  authorize: (_principal, { args }) => !args.includes('private'),
  isRevoked: ({ id }) => revoked.has(id),
  quotas: ({ id }) => (id === 'greedy' ? { calls: 4, connections: 2, keptBytes: 50_000 } : undefined),
  get machines() {
    return { shop: new Shop(), shops: entities(Shop) };
  },
  services: { clerk: new Clerk() },
});

beforeAll(() => cluster.startAll(createOptions(), ['a', 'b']), 120_000);
afterAll(() => cluster.close(), 120_000);

const as = (token: string, others: Headers = {}): Headers => ({
  authorization: `Bearer ${token}`,
  ...others,
});
const fetchFrom = (path: string, body: unknown, { node = 'a', ...headers }: Headers) =>
  cluster.nodes.get(node)!.http.fetch(createRequest(`http://localhost/api/${path}`, body, headers));
const send = (...request: Parameters<typeof fetchFrom>) => readReply(fetchFrom(...request));
const open = async (path: string, headers: Headers) => {
  const response = await fetchFrom(path, undefined, { ...STREAM, ...headers });
  expect(response.status).toBe(200);
  return new EventReader(response);
};
const KEY = { 'idempotency-key': 'k' };

it('a key belongs to one principal, and needs the permission of its command', async () => {
  expect((await send('shop/close', {}, as('eve:user', KEY))).status).toBe(403);
  expect((await cluster.findLeader()).raft.versions).not.toHaveProperty(['decoraft.keys']);
  const sell = async (token: string) => (await send('shops/keys/sell', { item: 'tea' }, as(token, KEY))).body;
  expect([await sell('ada:user'), await sell('eve:user'), await sell('ada:user:owner')]).toEqual([1, 2, 1]);
  expect(await sell('ada:guest')).toMatchObject({ status: 403 });
});

it.each(['a', 'b'])('node %s has the documented permissions', async (node) => {
  const calls: readonly (readonly [row: string, path: string, body?: unknown, headers?: Headers])[] = [
    ['command', 'shop/sell', { item: 'ITEM' }],
    ['command with a key', 'shop/sell', { item: 'ITEM' }, { 'idempotency-key': node }],
    ['query', 'shops/ITEM/sold'],
    ['live query', 'shops/ITEM/sold', undefined, STREAM],
    ['event', 'shop/onSold?item=ITEM', undefined, STREAM],
    ['service call', 'clerk/greet', { name: 'ITEM' }],
    ['`openapi.json`', 'openapi.json'],
    ['built-in service', 'decoraft.health/check', {}],
  ];
  const admin = await cluster.createToken('root', 'decoraft:admin');
  const columns: readonly (readonly [Headers, string])[] = [
    [{}, 'tea'],
    [as('eve:guest'), 'tea'],
    [as('eve:user'), 'private'],
    [as('eve:user'), 'tea'],
    [as(admin), 'private'],
  ];
  const rows: string[] = [];
  for (const [row, path, body, headers] of calls) {
    const statuses = columns.map(async ([token, item]) => {
      const json = body === undefined ? undefined : JSON.stringify(body).replace('ITEM', item);
      const response = await fetchFrom(path.replace('ITEM', item), json, { node, ...headers, ...token });
      await response.body?.cancel();
      return response.status;
    });
    rows.push(`| ${row} | ${(await Promise.all(statuses)).join(' | ')} |`);
  }
  const page = PAGES.get('docs/reference/permissions.md')?.replaceAll(/ +/g, ' ');
  expect(page?.match(/^\|.* 401 \|.*$/gm)).toEqual(rows);
});

it('streams belong to their principal, and end when it is revoked', async () => {
  expect((await send('clerk/count', { to: 1 }, as('eve:guest', STREAM))).status).toBe(403);
  const streams = [
    await open('shop/onSold?item=rum', as('bob:user')),
    await open('shop/sold', as('bob:user')),
  ];
  await expect.poll(() => streams[0]!.events, POLL).toHaveLength(1);
  const stolen = as('eve:user', { ...STREAM, 'last-event-id': streams[0]!.lastId });
  expect((await send('shop/onSold?item=rum', undefined, stolen)).status).toBe(403);
  revoked.add('bob');
  await expect.poll(() => streams.map(({ hasEnded }) => hasEnded), POLL).toEqual([true, true]);
  const refused = await send('shop/sold', undefined, as('bob:user'));
  expect([refused.status, refused.headers.get('www-authenticate')]).toEqual([401, 'Bearer']);
});

it('the quotas of a user cover bodies, streams and tokens, and are released', async () => {
  const greedy = as('greedy:user');
  const greet = async (length: number, token = greedy) =>
    (await send('clerk/greet', { name: 'x'.repeat(length) }, token)).status;
  expect([await greet(2 << 20), await greet(60_000)]).toEqual([413, 429]);
  expect((await send('shop/print', { bytes: 60_000 }, greedy)).body).toMatchObject({
    status: 504,
    code: 'Indeterminate',
    mayHaveHappened: true,
  });
  const streams = [
    await open('shop/sold', greedy),
    await open('shop/sold', greedy),
    await open('shop/sold', greedy),
  ];
  const refused = await send('shop/sold', undefined, greedy);
  expect([refused.status, refused.headers.get('retry-after')]).toEqual([429, '1']);
  expect(await greet(1, as('ada:user'))).toBe(200);
  await Promise.all(streams.map((stream) => stream.close()));
  await expect.poll(() => greet(1), POLL).toBe(200);
  expect([await greet(20_000), await greet(20_000), await greet(20_000)]).toEqual([200, 200, 200]);
  expect([await greet(1, as('greedy:user:2')), await greet(1, as('greedy:user:3'))]).toEqual([200, 429]);
});

it('the port serves HTTPS with a signed token', async () => {
  const headers = as(await cluster.createToken('ada', 'user'), { 'content-type': 'application/json' });
  const body = await new Promise((resolve, reject) =>
    requestTls(
      `https://${cluster.peers['b']}/api/clerk/greet`,
      { method: 'POST', headers, rejectUnauthorized: false },
      (response) => resolve(text(response)),
    )
      .on('error', reject)
      .end('{"name":"Bob"}'),
  );
  expect(body).toBe('"ada greets Bob"');
});
