import { once } from 'node:events';
import { IdempotencyKeys, RateLimiter } from '@decoraft/collections/client';
import * as forExpress from '@decoraft/collections/express';
import * as forFastify from '@decoraft/collections/fastify';
import fastifyCookie from '@fastify/cookie';
import fastifySession from '@fastify/session';
import express from 'express';
import session from 'express-session';
import Fastify from 'fastify';
import { until } from '../observe.mjs';

export const pages = ['docs/jobs/api.md'];

/** Each scenario returns its observations for Express and for Fastify. */
export const setUp = {
  theirs: createServers,
  ours: async (world) => ({ ...createServers(world), cluster: await world.connect() }),
};

/** Each function starts an app whose routes count their calls, and returns its URL. */
function createServers(world) {
  const createRoute =
    (calls = 0) =>
    (request) => ({
      count: request.session ? (request.session.count = (request.session.count ?? 0) + 1) : ++calls,
    });
  return {
    async serveExpress(middleware) {
      const route = createRoute();
      const app = express().use(express.json(), middleware, (request, response) =>
        response.json(route(request)),
      );
      const server = app.listen(0, '127.0.0.1');
      world.defer(() => server.close());
      await once(server, 'listening');
      return `http://127.0.0.1:${server.address().port}`;
    },
    async serveFastify(install) {
      const [app, route] = [Fastify({ forceCloseConnections: true }), createRoute()];
      world.defer(() => app.close());
      await install(app);
      return app.post('/', async (request) => route(request)).listen({ host: '127.0.0.1', port: 0 });
    },
  };
}

const post = (url, headers, body = {}) =>
  fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  });

async function exceedLimit(url) {
  const responses = [await post(url), await post(url), await post(url)];
  const retryAfter = Number(responses[2].headers.get('retry-after'));
  return {
    statuses: responses.map(({ status }) => status),
    retriesInAMinute: Math.abs(retryAfter - 60) < 10,
  };
}

async function repeatRequest(url) {
  const send = async (key, body) => {
    const response = await post(url, key && { 'idempotency-key': key }, body);
    // A response may be stored after it is sent.
    return response.status !== 409 && (response.ok ? (await response.json()).count : response.status);
  };
  const results = [];
  for (const [key, body] of [['a'], ['a'], ['a', { other: true }], ['b'], [], ['b']])
    results.push(await until(() => send(key, body)));
  return results;
}

/** Visits two servers that share a store. */
async function visitTwice(serve) {
  const [one, two] = [await serve(), await serve()];
  const first = await post(one);
  const cookie = first.headers.get('set-cookie').split(';')[0];
  const count = async (response) => (await (await response).json()).count;
  return [
    await count(first),
    await count(post(two, { cookie })),
    await count(post(one, { cookie })),
    await count(post(two)),
  ];
}

const SESSION_OPTIONS = {
  secret: 'x'.repeat(32),
  resave: false,
  saveUninitialized: false,
  cookie: { secure: false },
};

function visitExpress({ serveExpress }, createStore) {
  return visitTwice(() => serveExpress(session({ ...SESSION_OPTIONS, store: createStore() })));
}

function visitFastify({ serveFastify }, createStore) {
  return visitTwice(() =>
    serveFastify((app) =>
      app.register(fastifyCookie).register(fastifySession, { ...SESSION_OPTIONS, store: createStore() }),
    ),
  );
}

const REPLAYED = [1, 1, 422, 2, 3, 2];
const twice = (value) => [value, value];

export const scenarios = [
  {
    rows: ["Rate limit | app.use(rateLimit(limiter)) | app.addHook('onRequest', rateLimit(limiter))"],
    async theirs({ serveExpress, serveFastify }) {
      const { rateLimit } = await import('express-rate-limit');
      const urls = [
        await serveExpress(rateLimit({ limit: 2, windowMs: 60_000 })),
        await serveFastify((app) =>
          app.register(import('@fastify/rate-limit'), { max: 2, timeWindow: 60_000 }),
        ),
      ];
      return Promise.all(urls.map(exceedLimit));
    },
    async ours({ cluster, serveExpress, serveFastify }) {
      const create = (name) => new RateLimiter(cluster, 'limits', name, { limit: 2, windowMs: 60_000 });
      const urls = [
        await serveExpress(forExpress.rateLimit(create('express'))),
        await serveFastify((app) => app.addHook('onRequest', forFastify.rateLimit(create('fastify')))),
      ];
      return Promise.all(urls.map(exceedLimit));
    },
    both: twice({ statuses: [200, 200, 429], retriesInAMinute: true }),
  },
  {
    rows: [
      "Idempotency, after authentication | app.use(idempotent(keys, { scope })) | app.addHook('preHandler', idempotent(keys, { scope }))",
    ],
    // The rival's core decides, in a minimal middleware for Express.
    async theirs({ serveExpress, world }) {
      const { Idempotency } = await import('@node-idempotency/core');
      const keys = new Idempotency(await world.connectIdempotencyStorage());
      const url = await serveExpress(async (request, response, next) => {
        const { body, headers, method, path } = request;
        const [call, json] = [{ body, headers, method, path }, response.json.bind(response)];
        const stored = await keys.onRequest(call).catch(({ code }) => ({ code }));
        if (stored?.code) return response.sendStatus(stored.code === 'REQUEST_IN_PROGRESS' ? 409 : 422);
        if (stored) return json(stored.body);
        response.json = (result) => keys.onResponse(call, { body: result }).then(() => json(result));
        return next();
      });
      return [await repeatRequest(url)];
    },
    async ours({ cluster, serveExpress, serveFastify }) {
      const keys = new IdempotencyKeys(cluster, 'results');
      const urls = [
        await serveExpress(forExpress.idempotent(keys, { scope: () => 'express' })),
        await serveFastify((app) =>
          app.addHook('preHandler', forFastify.idempotent(keys, { scope: () => 'fastify' })),
        ),
      ];
      return Promise.all(urls.map(repeatRequest));
    },
    differ: [[REPLAYED], twice(REPLAYED)],
  },
  {
    rows: [
      "store of express-session or @fastify/session | createSessionStore(session, cluster, 'sessions') | createSessionStore(cluster, 'sessions')",
    ],
    async theirs({ world, ...servers }) {
      const [{ RedisStore }, { createClient }] = [await import('connect-redis'), await import('redis')];
      const client = await createClient({ url: await world.startRedis() }).connect();
      world.defer(() => client.destroy());
      // @fastify/session refuses connect-redis, which lacks `compareAndSet`.
      return [await visitExpress(servers, () => new RedisStore({ client }))];
    },
    ours: ({ cluster, ...servers }) =>
      Promise.all([
        visitExpress(servers, () => forExpress.createSessionStore(session, cluster, 'map')),
        visitFastify(servers, () => forFastify.createSessionStore(cluster, 'map')),
      ]),
    differ: [[[1, 2, 3, 1]], twice([1, 2, 3, 1])],
  },
];
