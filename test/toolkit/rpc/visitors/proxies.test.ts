import { webSocketDialer } from 'decoraft/internal/rpc';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { createRequest, EventReader, readReply, STREAM } from '../../../features/http/support.js';
import { PATIENT, POLL, SecureCluster } from '../security/secure-cluster.js';
import { createAppClient } from './generated/client.js';
import { machines } from './generated/server.js';

const cluster = new SecureCluster();
const callers: string[] = [];

beforeAll(async () => {
  const authorize = ({ id }: { id: string }) => callers.push(id) > 0;
  await cluster.startAll({ machines, http: true, visitors: { trustedProxies: ['127.0.0.1'] }, authorize }, [
    'a',
  ]);
}, 60_000);
afterAll(() => cluster.close());

const request = (path: string, headers = {}, body?: object) =>
  fetch(createRequest(`http://${cluster.peers['a']}/api/${path}`, body, headers));

async function connectFrom(localAddress: string, forwardedFor: string) {
  class Proxied extends WebSocket {
    constructor(url: string) {
      super(url, { localAddress, headers: { 'x-forwarded-for': forwardedFor } });
    }
  }
  const transport = webSocketDialer({ WebSocket: Proxied });
  return createAppClient(
    (await cluster.connect({ transport }, [`ws://${cluster.peers['a']}`])).client,
    PATIENT,
  );
}

it('a WebSocket has the address that a trusted proxy reports, and otherwise its own', async () => {
  await (await connectFrom('127.0.0.1', '192.0.2.66, 203.0.113.1')).blog.getMotto();
  expect(callers.at(-1)).toBe('decoraft:visitor:203.0.113.1');
  expect(cluster.log).not.toContain('ignored the X-Forwarded-For');
  await (await connectFrom('127.0.0.2', '203.0.113.1')).blog.getMotto();
  expect(callers.at(-1)).toBe('decoraft:visitor:127.0.0.2');
  expect(cluster.log).toContain('ignored the X-Forwarded-For');
});

it('each HTTP request over one connection of a proxy has its own address', async () => {
  const { server } = cluster.nodes.get('a')!;
  const { connections } = server.statistics();
  for (const [own, reported] of ['203.0.113.2', '203.0.113.3', '203.0.113.2'].entries()) {
    const reply = await readReply(
      request('blog/getMotto', { 'x-forwarded-for': `192.0.2.${own}, ${reported}` }),
    );
    expect([reply.body, callers.at(-1)]).toEqual(['hello', `decoraft:visitor:${reported}`]);
  }
  expect(server.statistics().connections).toBe(connections + 2);
});

it('over HTTP, a visitor follows a public index, and can call nothing else', async () => {
  const stream = new EventReader(await request('posts/byTitle?limit=9', STREAM));
  const asAda = { authorization: `Bearer ${await cluster.createToken('ada')}` };
  await request('posts/ada/write', asAda, { title: 'new', draft: 'private' });
  await expect.poll(() => stream.values.at(-1), POLL).toMatchObject({ items: [{ key: 'new' }] });
  await stream.close();
  const refused = [
    request('blog/getStatistics'),
    request('blog/getStatistics', STREAM),
    request('blog/onChanged', STREAM),
    request('blog/setMotto', { 'idempotency-key': 'k' }, { motto: 'mine' }),
    request('posts'),
    request('posts/byDraft?limit=9'),
    request('desk/open', {}, { drawer: 'top' }),
    request('openapi.json'),
    request('blog/getMotto', { authorization: 'Bearer expired' }),
  ];
  expect((await Promise.all(refused)).map(({ status }) => status)).toEqual(refused.map(() => 401));
});
