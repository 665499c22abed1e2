import { EventEmitter, once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { request as createRequest, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline, Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { RateLimits, ReplicatedMap, ResultStore } from '@decoraft/collections';
import { IdempotencyKeys, RateLimiter } from '@decoraft/collections/client';
import * as forExpress from '@decoraft/collections/express';
import * as forFastify from '@decoraft/collections/fastify';
import fastifyMultipart from '@fastify/multipart';
import { type Cluster, connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { startNode } from 'decoraft/server';
import express, { type RequestHandler } from 'express';
import fastify, { type FastifyInstance, type FastifyReply } from 'fastify';
import multer from 'multer';
import { afterAll, afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { closeAll, later } from '../support/later.js';
import { freePeers } from '../support/node-process.js';

const uploads = mkdtempSync(join(tmpdir(), 'decoraft-uploads-'));
const scope = () => 'ada';
let cluster: Cluster;
let keys: IdempotencyKeys;

beforeEach(async () => {
  const machines = { limits: new RateLimits(), keys: new ResultStore(), sessions: new ReplicatedMap() };
  const peers = await freePeers(['a']);
  const node = later(await startNode({ id: 'a', dataDir: ':memory:', peers, machines, logger: noopLogger }));
  cluster = later(await connect([node.address]));
  keys = new IdempotencyKeys(cluster, 'keys', { waitMs: 15_000 });
});
afterEach(closeAll);
afterAll(() => rmSync(uploads, { recursive: true }));

function getUrl(server: Server): string {
  onTestFinished(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function serveExpress(...handlers: RequestHandler[]): Promise<string> {
  const app = express().set('env', 'test').set('trust proxy', true);
  const server = app.post('/', ...handlers).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return getUrl(server);
}

async function serveFastify(setUp: (app: FastifyInstance) => unknown): Promise<string> {
  const app = fastify().addHook('preHandler', forFastify.idempotent(keys, { scope }));
  await setUp(app);
  await app.listen({ host: '127.0.0.1', port: 0 });
  return getUrl(app.server);
}

/** Returns the status and the body. */
async function post(url: string, body?: RequestInit['body'], headers = {}): Promise<string> {
  const response = await fetch(url, {
    method: 'POST',
    body: body ?? null,
    headers: { 'idempotency-key': '1', ...headers },
  });
  return `${response.status} ${await response.text()}`;
}

describe('the retry of a caller that has left', () => {
  /** The caller disconnects when the route calls `leave`. */
  async function retry(serve: (leave: (raw: ServerResponse) => Promise<unknown>) => Promise<string>) {
    const caller = new AbortController();
    let runs = 0;
    const url = await serve((raw) => (runs++, caller.abort(), once(raw, 'close')));
    const headers = { 'idempotency-key': '1' };
    await expect(fetch(url, { method: 'POST', headers, signal: caller.signal })).rejects.toThrow('abort');
    const response = await post(url);
    expect(runs).toBe(1);
    return response;
  }

  it.each<[string, (response: express.Response) => unknown, RegExp]>([
    ['sendFile', (response) => response.sendFile('package.json', { root: '.' }), /^410 .*interrupted/],
    // `pipeline` throws for a closed response. The retry then gets that error of the route.
    [
      'pipeline',
      (response) => pipeline(Readable.from(['a', 'b']), response, () => undefined),
      /^500 .*Cannot pipe/s,
    ],
    ['a write and an error', (response) => (response.write('a'), Promise.reject(new Error('no'))), /^410/],
    ['a write and an end', (response) => (response.write('a'), response.end('b')), /^200 ab$/],
  ])('gets a final response from Express after %s', async (_, route, expected) => {
    const response = await retry((leave) =>
      serveExpress(forExpress.idempotent(keys, { scope }), (_request, raw) =>
        leave(raw).then(() => route(raw)),
      ),
    );
    expect(response).toMatch(expected);
  });

  it.each<[string, (reply: FastifyReply) => unknown, RegExp]>([
    ['nothing', (reply) => void reply.code(204), /^204 $/],
    ['a stream', () => Readable.from(['a', 'b']), /^410/],
    [
      'a reply that it sends later',
      (reply) => (setImmediate(() => void reply.send('late')), reply),
      /^200 late$/,
    ],
  ])('gets a final response from a Fastify handler that returns %s', async (_, route, expected) => {
    const response = await retry((leave) =>
      serveFastify((app) => app.post('/', (_request, reply) => leave(reply.raw).then(() => route(reply)))),
    );
    expect(response).toMatch(expected);
  });

  it('gets 504 from a route that never responds', async () => {
    const middleware = forExpress.idempotent(keys, { scope, timeoutMs: 50 });
    expect(await retry((leave) => serveExpress(middleware, (_, raw) => void leave(raw)))).toMatch(/^504/);
  });

  it('runs the route again if the upload was cut off', async () => {
    const route = new EventEmitter();
    const url = await serveExpress(forExpress.idempotent(keys, { scope }), (request, response) => {
      route.emit('started');
      return text(request).then((body) => response.send(body));
    });
    const headers = { 'idempotency-key': '1', 'content-length': 4 };
    const first = createRequest(url, { method: 'POST', headers }).on('error', () => undefined);
    first.write('ab');
    await once(route, 'started');
    first.destroy();
    expect([await post(url, 'abcd'), await post(url, 'abcd')]).toEqual(['200 abcd', '200 abcd']);
  });
});

describe('the same key', () => {
  let runs = 0;
  const count = (): string => `run ${++runs}`;
  const send: RequestHandler = (_, response) => void response.send(count());
  const idempotent = () => forExpress.idempotent(keys, { scope });
  beforeEach(() => void (runs = 0));

  it.each<[string, () => Promise<string>]>([
    ['multer in memory', () => serveExpress(multer().single('file'), idempotent(), send)],
    ['multer on disk', () => serveExpress(multer({ dest: uploads }).any(), idempotent(), send)],
    ['multer with fields', () => serveExpress(multer().fields([{ name: 'file' }]), idempotent(), send)],
    ['multer after the middleware', () => serveExpress(idempotent(), multer().any(), send)],
    ...([true, 'keyValues'] as const).map((attachFieldsToBody): [string, () => Promise<string>] => [
      `attachFieldsToBody: ${attachFieldsToBody}`,
      () =>
        serveFastify(async (app) => {
          await app.register(fastifyMultipart, { attachFieldsToBody: attachFieldsToBody as true });
          app.post('/', count);
        }),
    ]),
    [
      'the streams of @fastify/multipart',
      () =>
        serveFastify(async (app) => {
          await app.register(fastifyMultipart);
          app.post('/', async (request) => {
            for await (const part of request.files()) await part.toBuffer();
            return count();
          });
        }),
    ],
  ])('replays the same upload, and refuses another: %s', async (_, serve) => {
    const url = await serve();
    const upload = (title: string, last: string): Promise<string> => {
      const body = new FormData();
      body.set('title', title);
      body.set('file', new Blob(['x'.repeat(300_000), last]), 'a.txt');
      return post(url, body);
    };
    expect([await upload('a', '1'), await upload('a', '1')]).toEqual(['200 run 1', '200 run 1']);
    expect(await upload('a', '2')).toMatch(/^422/);
    expect(await upload('b', '1')).toMatch(/^422/);
  });

  it('compares JSON without its key order, and binary bodies by content', async () => {
    const url = await serveExpress(express.json(), express.raw({ limit: '20mb' }), idempotent(), send);
    const json = (body: string) => post(url, body, { 'content-type': 'application/json' });
    expect(await json('{"a":1,"b":[{"c":2,"d":3}]}')).toBe('200 run 1');
    expect(await json('{"b":[{"d":3,"c":2}],"a":1}')).toBe('200 run 1');
    expect(await json('{"b":[{"d":2,"c":3}],"a":1}')).toMatch(/^422/);
    const headers = { 'content-type': 'application/octet-stream', 'idempotency-key': '2' };
    const raw = (byte: number) => post(url, Buffer.alloc(10_000_000, byte), headers);
    expect([await raw(1), await raw(1), await raw(2)]).toEqual([
      '200 run 2',
      '200 run 2',
      expect.stringMatching(/^422/),
    ]);
  });

  it('is the same with and without quotes', async () => {
    const documentationUrl = 'https://example.com/keys';
    const url = await serveExpress(forExpress.idempotent(keys, { scope, documentationUrl }), send);
    const withKey = (key: string) => post(url, undefined, { 'idempotency-key': key });
    for (const key of ['a\\b', '"a\\\\b"', '"a\\\\b";v=1']) expect(await withKey(key)).toBe('200 run 1');
    for (const key of ['""', '"a', '"a"b', '"a", "b"', 'a, b', '"\\n"']) {
      expect(await withKey(key), key).toMatch(/^400 {"type":"https:..example.com.keys"/);
    }
  });

  it("works with Fastify's inject", async () => {
    const app = fastify().addHook('preHandler', forFastify.idempotent(keys, { scope })).post('/', count);
    const inject = () =>
      app.inject({ method: 'POST', url: '/', headers: { 'idempotency-key': '1' }, body: {} });
    expect([(await inject()).body, (await inject()).body]).toEqual(['run 1', 'run 1']);
  });
});

it('a caller with too many keys gets 429, and others continue', async () => {
  const few = new IdempotencyKeys(cluster, 'keys', { maxEntries: 4 });
  const middleware = forExpress.idempotent(few, { scope: ({ headers }) => String(headers['user']) });
  const url = await serveExpress(middleware, (_, response) => void response.end());
  const statuses: string[] = [];
  for (const [key, user] of ['eve', 'eve', 'eve', 'ada', 'eve'].entries()) {
    statuses.push((await post(url, undefined, { user, 'idempotency-key': key })).slice(0, 3));
  }
  expect(statuses).toEqual(['200', '200', '429', '200', '429']);
});

it.each([
  [
    56,
    [
      [
        '10.0.0.1',
        '10.0.0.1:4711',
        '::ffff:10.0.0.1',
        '::FFFF:a00:1',
        '[::ffff:10.0.0.1]:80',
        '::ffff:10.0.0.1:80',
      ],
      ['10.0.0.2', '64:ff9b::10.0.0.2', '64:ff9b::a00:2', '64:ff9b:1::a00:2', '2002:a00:2::1'],
      ['2001:db8::1', '2001:DB8:0:ff:1:2:3:4', '[2001:db8::2]:443', '[2001:db8::3]', '2001:db8::10.0.0.1'],
      ['2001:db8:0:100::'],
      ['fe80::1%eth0', 'fe80::2'],
      ['::1'],
      ['unknown', 'unknown'],
    ],
  ],
  [62, [['2001:db8::1', '2001:db8:0:3::'], ['2001:db8:0:4::']]],
])(
  'addresses from proxies share the limit of their caller, with IPv6 by /%i',
  async (ipv6Subnet, callers) => {
    const limiter = new RateLimiter(cluster, 'limits', 'api', { limit: 10, windowMs: 3_600_000 });
    const url = await serveExpress(
      forExpress.rateLimit(limiter, { ipv6Subnet }),
      (_, response) => void response.end(),
    );
    for (const [at, address] of callers.flatMap((addresses) => [...addresses.entries()])) {
      const { headers } = await fetch(url, { method: 'POST', headers: { 'x-forwarded-for': address } });
      expect(headers.get('ratelimit'), address).toBe(`"api";r=${9 - at}`);
    }
  },
);

it('two rate limits are both announced', async () => {
  const limit = (name: string, permits: number, windowMs: number) =>
    forExpress.rateLimit(new RateLimiter(cluster, 'limits', name, { limit: permits, windowMs }));
  const url = await serveExpress(
    limit('"é"', 5, 500),
    limit('day', 99, 86_400_000),
    (_, raw) => void raw.end(),
  );
  expect(Object.fromEntries((await fetch(url, { method: 'POST' })).headers)).toMatchObject({
    'ratelimit-policy': '"\\"?\\"";q=5, "day";q=99;w=86400',
    ratelimit: '"\\"?\\"";r=4, "day";r=98',
    'ratelimit-remaining': '4',
  });
});

it('a request that ends after a logout does not bring the session back', async () => {
  const store = forFastify.createSessionStore(cluster, 'sessions');
  const session = { cookie: {}, user: 'ada' };
  const set = promisify((done: (error: Error | null) => void) => store.set('id', session, done));
  const get = promisify((done: (error: Error | null, value?: unknown) => void) => store.get('id', done));
  await Promise.all([set(), set()]);
  expect(await get()).toEqual(session);
  await Promise.all([set(), new Promise((resolve) => store.destroy('id', resolve))]);
  await set();
  expect(await get()).toBeNull();
});

it('a login of @fastify/session wins against requests with the cookie from before it', async () => {
  const store = forFastify.createSessionStore(cluster, 'sessions');
  const inGeneration = (generation: string) => ({ cookie: {}, __fastifySessionMetadata: { generation } });
  const save = (expected: string, next: string) =>
    promisify((done: (error: Error | null) => void) =>
      store.compareAndSet('key', expected, inGeneration(next), done),
    )();
  const get = promisify((done: (error: Error | null, value?: unknown) => void) => store.get('key', done));
  await expect(save('key', 'key')).rejects.toMatchObject({ code: 'ENOENT' });
  // An earlier version of the plugin has stored this session.
  await new Promise((resolve) => store.set('key', { cookie: {} }, resolve));
  await Promise.all([save('key', 'key'), save('key', 'logged in')]);
  await expect(save('key', 'key')).rejects.toMatchObject({ code: 'ENOENT' });
  expect(await get()).toEqual(inGeneration('logged in'));
  await new Promise((resolve) => store.destroy('key', resolve));
  await expect(save('logged in', 'logged in')).rejects.toMatchObject({ code: 'ENOENT' });
});
