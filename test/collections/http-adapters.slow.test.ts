import { once } from 'node:events';
import type { Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { RateLimits, ReplicatedMap, ResultStore } from '@decoraft/collections';
import { IdempotencyKeys, RateLimiter } from '@decoraft/collections/client';
import * as forExpress from '@decoraft/collections/express';
import * as forFastify from '@decoraft/collections/fastify';
import fastifyCookie from '@fastify/cookie';
import fastifySession from '@fastify/session';
import type { Cluster } from 'decoraft/client';
import express from 'express';
import session from 'express-session';
import fastify, { type FastifyRequest } from 'fastify';
import { describe, expect, it, onTestFinished } from 'vitest';
import { VirtualCluster } from '../support/virtual-cluster.js';

type Route = () => Promise<{ readonly status: number; readonly chunks: readonly string[] }>;

const secret = 'x'.repeat(32);
/** Virtual time passes quickly while a real socket is slow. */
const FOREVER_MS = 2e9;
const createLimiter = (client: Cluster) =>
  new RateLimiter(client, 'limits', 'api', { limit: 2, windowMs: FOREVER_MS });
const createKeys = (client: Cluster) => new IdempotencyKeys(client, 'keys', { leaseMs: FOREVER_MS });
const visit = (state: object): string =>
  `${Object.assign(state, { visits: Number(Reflect.get(state, 'visits') ?? 0) + 1 }).visits}`;

async function serveExpress(client: Cluster, route: Route): Promise<Server> {
  const app = express().use(express.json());
  const store = forExpress.createSessionStore(session, client, 'sessions');
  app.use('/session', session({ secret, store, resave: false, saveUninitialized: false }));
  app.get('/session/visit', (request, response) => response.send(visit(request.session)));
  app.get('/session/end', (request, response) => request.session.destroy(() => response.end()));
  app.get('/limited', forExpress.rateLimit(createLimiter(client)), (_, response) => response.end());
  app.get('/open', forExpress.rateLimit(createLimiter(client), { failOpen: true }), (_, response) =>
    response.end(),
  );
  app.use(
    forExpress.idempotent(createKeys(client), {
      scope: (request: express.Request) => request.get('user') ?? '',
    }),
  );
  app.post('/pay', async (_, response) => {
    const { chunks, status } = await route();
    response.status(status).location('/paid').cookie('private', '1');
    if (chunks.length > 1) Readable.from(chunks).pipe(response);
    else response.send(chunks[0]);
  });
  const server = app.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return server;
}

async function serveFastify(client: Cluster, route: Route): Promise<Server> {
  const app = fastify();
  const store = forFastify.createSessionStore(client, 'sessions');
  await app.register(fastifyCookie);
  await app.register(fastifySession, { secret, store, saveUninitialized: false, cookie: { secure: false } });
  app.get('/session/visit', (request) => visit(request.session));
  app.get('/session/end', (request) => request.session.destroy());
  app.get('/limited', { onRequest: forFastify.rateLimit(createLimiter(client)) }, () => '');
  app.get('/open', { onRequest: forFastify.rateLimit(createLimiter(client), { failOpen: true }) }, () => '');
  app.addHook(
    'preHandler',
    forFastify.idempotent(createKeys(client), {
      scope: (request: FastifyRequest) => String(request.headers['user']),
    }),
  );
  app.post('/pay', async (_, reply) => {
    const { chunks, status } = await route();
    reply.code(status).header('location', '/paid').setCookie('private', '1');
    return chunks.length > 1 ? Readable.from(chunks) : chunks[0];
  });
  await app.listen({ host: '127.0.0.1', port: 0 });
  return app.server;
}

async function startCluster(): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.start(
    {},
    {
      machines: () => ({ limits: new RateLimits(), keys: new ResultStore(), sessions: new ReplicatedMap() }),
    },
  );
  onTestFinished(() => cluster.close());
  await cluster.leader();
  return cluster;
}

describe.each([
  ['Express', serveExpress],
  ['Fastify', serveFastify],
])('two %s servers', (_name, serve) => {
  async function start(route: Route = () => Promise.resolve({ status: 200, chunks: [] })) {
    const cluster = await startCluster();
    const servers = [
      await serve(await cluster.connect(), route),
      await serve(await cluster.connect(), route),
    ];
    // After a stall, a server would close an idle socket just as `fetch` reuses it.
    for (const server of servers) server.keepAliveTimeout = 0;
    onTestFinished(() => servers.forEach((server) => server.close().closeAllConnections()));
    const send = async (path: string, init?: RequestInit) => {
      servers.reverse();
      const { port } = servers[0]!.address() as AddressInfo;
      const response = await fetch(`http://127.0.0.1:${port}${path}`, init);
      return {
        status: response.status,
        headers: Object.fromEntries(response.headers),
        text: await response.text(),
      };
    };
    const call = async (path: string, init?: RequestInit) => {
      const response = send(path, init);
      // `during` limits virtual time, which says nothing about a real socket.
      while (!(await Promise.race([response, Promise.resolve()]))) await cluster.pass(10);
      await cluster.pass(200);
      return response;
    };
    return { cluster, send, call };
  }
  const payment = (key: string, user = 'ada', body = '{}'): RequestInit => ({
    method: 'POST',
    body,
    headers: { user, 'idempotency-key': key, 'content-type': 'application/json' },
  });

  it('share a rate limit, and fail as chosen without a majority', async () => {
    const { call, cluster } = await start();
    expect(await call('/limited')).toMatchObject({
      status: 200,
      headers: {
        'ratelimit-remaining': '1',
        ratelimit: '"api";r=1',
        'ratelimit-policy': '"api";q=2;w=2000000',
      },
    });
    expect(await call('/limited')).toMatchObject({ status: 200 });
    expect(await call('/limited')).toMatchObject({
      status: 429,
      headers: { 'retry-after': expect.any(String), ratelimit: expect.stringMatching(/^"api";r=0;t=\d+$/) },
    });
    for (const id of ['a', 'b']) await cluster.stopNode(id);
    expect(await call('/limited')).toMatchObject({ status: 503 });
    expect(await call('/open')).toMatchObject({ status: 200 });
    expect(await call('/pay', payment('a'))).toMatchObject({ status: 503 });
  });

  it('share sessions', async () => {
    const { call } = await start();
    const init = { headers: { cookie: (await call('/session/visit')).headers['set-cookie'] ?? '' } };
    expect((await call('/session/visit', init)).text).toBe('2');
    await call('/session/end', init);
    expect((await call('/session/visit', init)).text).toBe('1');
  });

  it('replay a response only for the same caller and request', async () => {
    let runs = 0;
    const { call } = await start(async () => ({
      status: ++runs === 1 ? 503 : 201,
      chunks: ['é'.repeat(runs === 4 ? 300_000 : 1), `${runs}`],
    }));
    expect(await call('/pay', payment('a'))).toMatchObject({ status: 503 });
    expect(await call('/pay', payment('a'))).toMatchObject({ status: 201, text: 'é2' });
    const replay = await call('/pay', payment('a'));
    expect(replay).toMatchObject({
      status: 201,
      text: 'é2',
      headers: { location: '/paid', 'idempotent-replayed': 'true' },
    });
    expect(replay.headers['set-cookie']).toBeUndefined();
    expect(await call('/pay', payment('a', 'bob'))).toMatchObject({ text: 'é3' });
    expect(await call('/pay', payment('a', 'ada', '[1]'))).toMatchObject({ status: 422 });
    expect(await call('/pay', payment('a'.repeat(256)))).toMatchObject({ status: 400 });
    expect((await call('/pay', payment('large'))).status).toBe(201);
    expect((await call('/pay', payment('large'))).status).toBe(410);
  });

  it('keep the response of a caller that has disconnected', async () => {
    let finish: ((response: Awaited<ReturnType<Route>>) => void) | undefined;
    const { call, cluster, send } = await start(() => new Promise((resolve) => (finish = resolve)));
    await call('/limited');
    const caller = new AbortController();
    send('/pay', { ...payment('a'), signal: caller.signal }).catch(() => undefined);
    const isRunning = (): boolean => finish !== undefined;
    while (!isRunning()) await cluster.pass(10);
    caller.abort();
    expect(await call('/pay', payment('a'))).toMatchObject({ status: 409 });
    finish?.({ status: 201, chunks: ['paid'] });
    await cluster.pass(200);
    expect(await call('/pay', payment('a'))).toMatchObject({
      status: 201,
      text: 'paid',
      headers: { location: '/paid' },
    });
  });
});
