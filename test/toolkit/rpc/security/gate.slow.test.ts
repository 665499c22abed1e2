/** The section "Users against each other" of docs/access/permissions.md, for each way into a node. */
import { DecoraftError } from 'decoraft';
import {
  BEFORE_ALL_EVENTS,
  decodeEventRecords,
  encodeSessionPositions,
  GROUP_METHOD,
  type SessionId,
  type SubscriptionId,
} from 'decoraft/internal/protocol';
import {
  callFunction,
  createFunctionService,
  methodId,
  openChannel,
  webSocketDialer,
} from 'decoraft/internal/rpc';
import { once } from 'node:events';
import { get } from 'node:http';
import { connect } from 'node:net';
import { getPin } from 'decoraft/internal/rpc/server';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { createRequest, EventReader, STREAM } from '../../../features/http/support.js';
import { LateOrdersClient } from './generated/late-orders.client.js';
import { LateOrders, Profiles } from './generated/operations.js';
import { ProfilesClient } from './generated/profiles.client.js';
import { GROUP, RawUser, toCall } from './raw-user.js';
import { PATIENT, POLL, SecureCluster } from './secure-cluster.js';

const cluster = new SecureCluster();
const deletedKeys = new Set<string>();
const closedTopics = new Set<unknown>();
const waiting: (() => void)[] = [];
let backend: ProfilesClient;

beforeAll(async () => {
  await cluster.startAll(
    {
      http: true,
      origins: ['https://app.example.org'],
      tuning: { limits: { maxConnections: 100, maxUserHeapBytes: 4 << 20 } },
      auth: ({ token }) => (token && !deletedKeys.has(token) ? { id: token, roles: [] } : undefined),
      authorize(_, { args: [first] }) {
        if (first === 'busy') spin(10);
        if (String(first).startsWith('\n')) throw new Error(String(first));
        return !closedTopics.has(first);
      },
      roles: { 'profiles.take': [], slow: ['*'] },
      quotas: ({ id }) => ({ connections: 8, workMs: id.startsWith('busy') ? 20 : Infinity }),
      get machines() {
        return { profiles: new Profiles(), orders: new LateOrders() };
      },
      services: {
        slow: createFunctionService({ wait: () => new Promise<void>((resolve) => waiting.push(resolve)) }),
      },
    },
    ['a', 'b'],
  );
  const { client } = await cluster.connect({ secret: cluster.secret });
  backend = new ProfilesClient(client, 'profiles', PATIENT);
}, 120_000);
afterAll(() => cluster.close(), 120_000);

interface User {
  /** Resolves with `ok`, or with the code and the message of the error. */
  command(method: string, args: Record<string, unknown>): Promise<string>;
  /** @param stolen The position of another subscription. */
  follow(
    topic: string,
    stolen?: string,
  ): Promise<{ position: string; hasEnded: () => boolean; hasEvents: () => boolean }>;
}

async function findAddress(role: 'leader' | 'follower'): Promise<string> {
  const leader = await cluster.findLeader();
  return [...cluster.nodes.values()].find((node) => (node === leader) === (role === 'leader'))!.address;
}

async function dial(address: string, token: string): Promise<RawUser> {
  const options = { token, transport: webSocketDialer({ shortcut: false }), connectTimeoutMs: 60_000 };
  const channel = await openChannel(`${address}#${getPin(cluster.secret)}`, options);
  onTestFinished(() => channel.close());
  return new RawUser(channel);
}

async function overSocket(address: string, token: string): Promise<User> {
  const user = await dial(address, token);
  let [session, sequence] = [0 as SessionId, 0];
  await expect.poll(async () => (session = await user.openSession()), POLL).toBeDefined();
  const next = () => ({ session, acknowledged: sequence, sequence: ++sequence });
  const command: User['command'] = async (method, args) => {
    const calls = [toCall('profiles', method, ...Object.values(args))];
    try {
      const { outcome } = await user.propose({ kind: 'command', origin: next(), calls });
      return outcome.kind === 'value' ? 'ok' : `${outcome.code}: ${outcome.message}`;
    } catch (thrown) {
      const { message, retryAfterMs } = DecoraftError.from(thrown);
      return retryAfterMs && !token.startsWith('busy') ? command(method, args) : message;
    }
  };
  const follow: User['follow'] = async (topic, stolen) => {
    const { index } = await user.propose({
      kind: 'subscribe',
      origin: next(),
      ...toCall('profiles', 'onPosted', topic),
    });
    const positions = [{ subscription: index as SubscriptionId, position: BEFORE_ALL_EVENTS }];
    const request = encodeSessionPositions({ session: Number(stolen ?? session) as SessionId, positions });
    const items = user.channel.stream(GROUP, methodId(GROUP_METHOD.relayEvents), request);
    const kinds: string[] = [];
    const reading = (async () => {
      for await (const item of items) kinds.push(...decodeEventRecords(item).map(({ kind }) => kind));
    })();
    if (stolen) await reading;
    reading.catch(() => kinds.push('end'));
    return {
      position: String(session),
      hasEnded: () => kinds.some((kind) => kind !== 'event'),
      hasEvents: () => kinds.includes('event'),
    };
  };
  return { command, follow };
}

const send = (address: string, path: string, headers: Record<string, string>, body?: unknown) =>
  fetch(createRequest(`http://${address}/api/profiles/${path}`, body, headers));

async function overHttp(address: string, token: string): Promise<User> {
  const authorization = `Bearer ${token}`;
  return {
    async command(method, args) {
      const response = await send(address, method, { authorization }, args);
      const { code, detail } = Object(await response.json());
      return response.ok ? 'ok' : `${code}: ${detail}`;
    },
    async follow(topic, stolen = '') {
      const response = await send(address, `onPosted?topic=${topic}`, {
        ...STREAM,
        authorization,
        'last-event-id': stolen,
      });
      if (!response.ok) throw new Error(await response.text());
      const events = new EventReader(response);
      onTestFinished(() => events.close());
      await expect.poll(() => events.lastId, POLL).toBeDefined();
      return {
        position: events.lastId,
        hasEnded: () => events.hasEnded,
        hasEvents: () => events.values.length > 0,
      };
    },
  };
}

const WAYS = {
  socket: async (id: string) => overSocket(await findAddress('leader'), id),
  forwarded: async (id: string) => overSocket(await findAddress('follower'), id),
  http: async (id: string) => overHttp(await findAddress('follower'), id),
};

describe.each(Object.entries(WAYS))('%s: a user', (way, enter) => {
  const signIn = (name: string) => enter(`${name}-${way}`);
  const update = (user: User, name: string, patch: object = { name: 'm' }) =>
    user.command('update', { user: name, patch });

  it('is refused before its arguments are read, and may send 64 KiB of them', async () => {
    const user = await signIn('large');
    const name = 'x'.repeat(70_000);
    expect(await user.command('take', { bytes: name })).toMatch(/^PermissionDenied/);
    expect(await update(user, way, { name })).toMatch(/^InvalidArgument.*quotas.argumentBytes/);
    expect(await update(user, way, { name: name.slice(5_000) })).toBe('ok');
  });

  it('stores no undeclared property and no prototype', async () => {
    const user = await signIn('sly');
    await update(user, way, JSON.parse('{"name":"m","credits":9,"__proto__":{"a":1}}'));
    expect(await backend.show(way)).toBe('{"credits":0,"name":"m"}');
    expect(await update(user, '__proto__')).toContain('cannot store a prototype');
  });

  it('receives no events of another ID, and none after losing access', async () => {
    const stream = await (await signIn('ada')).follow(way);
    await expect((await signIn('thief')).follow(way, stream.position)).rejects.toThrow('PermissionDenied');
    closedTopics.add(way);
    await backend.post(way, 1);
    await expect.poll(stream.hasEnded, POLL).toBe(true);
    expect(stream.hasEvents()).toBe(false);
  });

  it('waits, or is refused, above its quota of work', async () => {
    const [user, startMs] = [await signIn('busy'), performance.now()];
    let workMs = 0;
    // The quota allows 100 ms at once, and then a fiftieth of the time.
    while (performance.now() - startMs < 1_000) if ((await update(user, 'busy')) === 'ok') workMs += 10;
    expect(workMs).toBeLessThanOrEqual(130);
  });

  it('writes ten lines to the log, and forges none', async () => {
    const user = await signIn('loud');
    for (let left = 25; left > 0; left--) await update(user, `\nforged\u009B${left}`);
    // A slow run spans two periods.
    expect(cluster.log.split(`"principal":"loud-${way}"`).length - 1).toSatisfy(
      (lines) => lines >= 10 && lines <= 20,
    );
    expect(cluster.log).not.toMatch(/^forged|\u009B/m);
  });
});

it('the failed timers of a user write ten short lines, and hide none of another', async () => {
  for (const [id, count] of [
    ['forger', 25],
    ['victim', 1],
  ] as const) {
    const { client } = await cluster.connect({ token: await cluster.createToken(id) });
    const orders = new LateOrdersClient(client, 'orders', PATIENT);
    await Promise.all(Array.from({ length: count }, () => orders.order(`${id}\n`.repeat(1_000))));
  }
  const findLines = (id: string) => cluster.log.split('\n').filter((line) => line.includes(id));
  await expect.poll(() => findLines('victim').length, POLL).toBe(1);
  expect(findLines('forger').map(({ length }) => length < 2_500)).toEqual(Array(10).fill(true));
});

it('a deleted API key loses its streams and calls on every way', async () => {
  const users = await Promise.all(Object.values(WAYS).map((enter) => enter('key')));
  const streams = await Promise.all(users.map((user) => user.follow('news')));
  deletedKeys.add('key');
  await expect.poll(() => streams.map(({ hasEnded }) => hasEnded()), POLL).toEqual([true, true, true]);
  for (const user of users)
    await expect
      .poll(() => user.command('post', { topic: '', bytes: 1 }), POLL)
      .toMatch(/^Un(available|authenticated)/);
});

it('the limit of arguments also covers generated clients, queries and services', async () => {
  const { client } = await cluster.connect({ token: await cluster.createToken('typed') });
  const [profiles, text] = [new ProfilesClient(client, 'profiles', PATIENT), 'x'.repeat(70_000)];
  await expect(profiles.post(text, 1)).rejects.toThrow('quotas.argumentBytes');
  await expect(profiles.show(text)).rejects.toThrow('quotas.argumentBytes');
  await expect(client.service('slow').call('wait', [text])).rejects.toThrow('quotas.argumentBytes');
});

it('arguments count with their size in the heap, and many users leave room for small calls', async () => {
  const address = await findAddress('leader');
  const nest = (length: number) => Array.from({ length }, () => [[[[[]]]]]);
  const users = await Promise.all(['h1', 'h2', 'h3', 'h4', 'h5'].map((id) => dial(address, id)));
  const refusals: string[] = [];
  const calls = users.map(({ channel }) =>
    callFunction(channel, 'slow', 'wait', [0, nest(1_900)]).catch((thrown) => refusals.push(String(thrown))),
  );
  await expect.poll(() => [waiting.length, refusals.length], POLL).toEqual([3, 2]);
  const user = await overHttp(address, 'h6');
  const update = (length: number) =>
    user.command('update', { user: 'h6', patch: { name: 'h', more: nest(length) } });
  expect([await update(1_900), await update(250)]).toEqual([expect.stringMatching(/^Overloaded/), 'ok']);
  for (const resume of waiting) resume();
  await Promise.all(calls);
  expect(await update(1_900)).toBe('ok');
});

it('a cookie opens and resumes the streams of permitted pages on any node, and nothing else', async () => {
  const [a, b] = Object.values(cluster.peers) as [string, string];
  const cookie = `theme=dark; decoraft-token=${await cluster.createToken('page')}`;
  const page = { ...STREAM, cookie, origin: 'https://app.example.org' };
  const response = await send(a, 'onPosted?topic=page', page);
  expect(response.headers.get('access-control-allow-credentials')).toBe('true');
  const first = new EventReader(response);
  await expect.poll(() => first.lastId, POLL).toBeDefined();
  await first.close();
  await backend.post('page', 1);
  const second = new EventReader(
    await send(b, 'onPosted?topic=page', { ...page, 'last-event-id': first.lastId }),
  );
  await expect.poll(() => second.values, POLL).toEqual(['AA==']);
  await second.close();
  const refused = await Promise.all([
    send(a, 'post', page, { topic: 'page', bytes: 1 }),
    send(a, 'show?user=a', { cookie }),
    send(a, 'show?user=a', { ...STREAM, cookie, 'sec-fetch-site': 'same-site' }),
    send(a, 'show?user=a', { ...page, cookie: `decoraft-token=planted; ${cookie}` }),
    send(a, 'show?user=a', { ...page, origin: 'https://evil.example.org' }),
  ]);
  expect(refused.map(({ status }) => status)).toEqual([401, 401, 401, 401, 403]);
});

it('an idle HTTP connection outlasts those of load balancers', async () => {
  const { headers } = await send(cluster.peers['a']!, 'show?user=a', { authorization: 'Bearer ada' });
  expect(headers.get('keep-alive')).toBe('timeout=620');
});

it.each([
  ['strangers', 0, () => ''],
  ['one user', 8, () => 'authorization: Bearer hog\r\n'],
  ['twenty users', 90, (at: number) => `authorization: Bearer hog-${at % 20}\r\n`],
])('unfinished requests of %s lock out neither probes nor backends', async (_, maxHeld, getHeader) => {
  const held = new Set<number>();
  const address = cluster.peers['a']!;
  for (let at = 0; at < 120; at++) {
    const socket = connect(Number(address.split(':')[1]), '127.0.0.1').on('error', () => undefined);
    onTestFinished(() => void socket.destroy());
    held.add(at);
    socket.on('data', () => held.delete(at)).on('close', () => held.delete(at));
    await once(socket, 'connect');
    socket.write(`POST /api/profiles/post HTTP/1.1\r\nhost: a\r\n${getHeader(at)}content-length: 9\r\n\r\n`);
  }
  await expect.poll(() => held.size, POLL).toBeLessThanOrEqual(maxHeld);
  const [probe] = await once(get(`http://${address}/livez`, { agent: false }), 'response');
  expect(probe.resume().statusCode).toBe(200);
  await dial(address, await cluster.createToken('root', 'decoraft:admin'));
});

/** Takes this much processor time and elapsed time. A quota counts the smaller of the two. */
function spin(durationMs: number): void {
  const startMs = performance.now();
  const startUsage = process.cpuUsage();
  for (let spentMs = 0; spentMs < durationMs;) {
    const { system, user } = process.cpuUsage(startUsage);
    spentMs = Math.min(performance.now() - startMs, (system + user) / 1_000);
  }
}
