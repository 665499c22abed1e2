import { startWebServer } from '@decoraft/better-auth/express';
import { authMachines, createLoginToken } from '@decoraft/better-auth/server';
import { betterAuth, type BetterAuthOptions, type BetterAuthPlugin } from 'better-auth';
import { createAuthMiddleware } from 'better-auth/api';
import { DecoraftError, type Interceptor } from 'decoraft/client';
import { decodeJwt } from 'jose';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { FaultyLinks } from '../support/faulty-links.js';
import { VirtualCluster } from '../support/virtual-cluster.js';
import { SecureCluster } from '../toolkit/rpc/security/secure-cluster.js';
import { createAuth, createAuthMachines, getCredentials, signUp } from './support.js';

const cluster = new SecureCluster();
const { secret } = cluster;
beforeAll(() => cluster.startAll({ machines: authMachines }, ['a']));
afterAll(() => cluster.close());

type Options = Partial<Parameters<typeof startWebServer>[0]>;

/** `calls` lists the calls of the login: a command by its name, and a search by its model and consistency. */
async function serve(options: Options = {}, plugin: BetterAuthPlugin = { id: 'none' }) {
  const calls: string[] = [];
  const outage = { isOn: false };
  const record: Interceptor = (next) => (request) => {
    if (outage.isOn) return Promise.reject(new DecoraftError('Unavailable', 'no majority'));
    const { args, method, options: callOptions } = request;
    calls.push(method === 'find' ? `${Object(args[0]).model} ${callOptions.consistency}` : method);
    return next(request);
  };
  const auth = createAuth((await cluster.connect({ secret, interceptors: [record] })).client, { plugin });
  const node = cluster.nodes.get('a')!;
  const server = await startWebServer({
    auth,
    node,
    secret,
    port: 0,
    routes: (_request, response) => response.sendStatus(404),
    ...options,
  });
  onTestFinished(() => void server.close().closeAllConnections());
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const send = (path: string, headers = new Headers(), method = 'POST') =>
    fetch(`http://${host}${path}`, { method, headers });
  return { auth, calls, host, outage, send };
}

describe('the start of a page', () => {
  it('is one request with one linearizable read, and its token opens a WebSocket on the same port', async () => {
    const { auth, calls, host, send } = await serve();
    const ada = await signUp(auth, 'ada');
    calls.length = 0;
    const { token, user } = (await (await send('/api/login', ada.headers)).json()) as {
      token: string;
      user: object;
    };
    expect(user).toMatchObject({ id: ada.id, name: 'ada' });
    expect(calls).toEqual(['session session', 'session linearizable', 'user session', 'session session']);
    const { client } = await cluster.connect({ token }, [`ws://${host}/db`]);
    expect(client.status).toBe('connected');
  });

  it('extends a login that is due, together with its cookie', async () => {
    const { auth, send } = await serve();
    const { headers, sessionToken } = await signUp(auth, 'grace');
    const { internalAdapter } = await auth.$context;
    const expiresAt = new Date(Date.now() + 3_600_000);
    await internalAdapter.updateSession(sessionToken, { expiresAt });
    const readExpiry = async () => (await internalAdapter.findSession(sessionToken))!.session.expiresAt;

    expect((await send('/api/token', headers)).headers.getSetCookie()).toEqual([]);
    expect(await readExpiry()).toEqual(expiresAt);
    const cookies = (await send('/api/login', headers)).headers.getSetCookie();
    expect(cookies).toContainEqual(expect.stringMatching(/session_token=.*Max-Age=604800/));
    expect(Number(await readExpiry())).toBeGreaterThan(Number(expiresAt));
  });

  it('is refused without a cookie, and after a logout whose cookie cache is still valid', async () => {
    const { auth, send } = await serve();
    const { headers } = await signUp(auth, 'alan');
    expect((await send('/api/login')).status).toBe(401);
    expect((await send('/api/login', headers)).status).toBe(200);
    await auth.api.signOut({ headers });
    expect((await send('/api/login', headers)).status).toBe(401);
  });

  it('gets 503 during an outage, whether or not the server knows the cookie', async () => {
    const { auth, outage, send } = await serve();
    const [known, unknown] = [await signUp(auth, 'donald'), await signUp(auth, 'leslie')];
    await send('/api/login', known.headers);
    outage.isOn = true;
    for (const { headers } of [known, unknown]) expect((await send('/api/login', headers)).status).toBe(503);
  });

  it('lowers no read of another model, and none that a hook leaves running', async () => {
    const released = Promise.withResolvers<void>();
    let leftRunning: Promise<unknown> | undefined;
    const handler = createAuthMiddleware(async ({ context: { adapter } }) => {
      await adapter.findMany({ model: 'member' });
      leftRunning = released.promise.then(() => adapter.findMany({ model: 'user' }));
    });
    const after = [{ matcher: ({ path }: { path?: string }) => path === '/get-session', handler }];
    const { auth, calls, send } = await serve({}, { id: 'reader', hooks: { after } });
    await send('/api/login', (await signUp(auth, 'edsger')).headers);
    released.resolve();
    await leftRunning;
    expect(calls.slice(-3)).toEqual(['member linearizable', 'session session', 'user linearizable']);
  });
});

it('a token from a node that lags has no removed role', async () => {
  const lateLinks: FaultyLinks[] = [];
  const nodes: VirtualCluster = new VirtualCluster(
    {},
    {
      machines: createAuthMachines,
      dialer(_id, network) {
        const links = new FaultyLinks(network, nodes.clock);
        lateLinks.push(links);
        return {
          dial: (address, ...rest) =>
            (address === nodes.address('c') ? links : network).dial(address, ...rest),
        };
      },
    },
  );
  onTestFinished(() => nodes.close());
  for (const id of ['a', 'b', 'c']) await nodes.startNode(id);
  await nodes.leadBy('a');
  const first = createAuth(await nodes.connect({}, [nodes.address('a')]));
  const late = createAuth(await nodes.connect({}, [nodes.address('c')]));
  const { headers, id } = await nodes.during(signUp(first, 'ada'));
  for (const links of lateLinks) links.latencyMs = 100;

  const { internalAdapter } = await first.$context;
  for (const role of ['admin', 'user', 'admin', 'user']) {
    await nodes.during(internalAdapter.updateUser(id, { role }));
    const creating = createLoginToken(late, { headers, secret, getRoles: ({ user }) => [user.role!] });
    expect(decodeJwt((await nodes.during(creating))!)['roles']).toEqual([role]);
  }
});

it('responds to a request that offers HTTP/2', async () => {
  const { host } = await serve();
  const headers = { connection: 'upgrade', upgrade: 'h2c' };
  const [response] = await once(get(`http://${host}/api/auth/get-session`, { headers }), 'response');
  expect(response.resume().statusCode).toBe(401);
});

describe('the headers of a request', () => {
  it('give each caller its own rate limit, behind proxies that add ports', async () => {
    const { auth: unlimited } = await serve();
    await signUp(unlimited, 'radia');
    const auth = betterAuth({ ...unlimited.options, rateLimit: { enabled: true } });
    const { host } = await serve({ auth, trustedProxies: ['127.0.0.1', '10.0.0.0/8'] });
    const logIn = async (forwardedFor: string): Promise<number> => {
      const headers = {
        origin: 'http://127.0.0.1',
        'content-type': 'application/json',
        'x-forwarded-for': forwardedFor,
      };
      const body = JSON.stringify(getCredentials('radia'));
      return (await fetch(`http://${host}/api/auth/sign-in/email`, { method: 'POST', headers, body })).status;
    };
    for (const at of [1, 2, 3, 4])
      for (const caller of [
        `203.0.113.${at}:5000`,
        `[2001:db8:${at}::1]:5000`,
        `192.0.2.${at}:5000, 10.0.0.9:443`,
      ])
        expect([caller, await logIn(caller)]).toEqual([caller, 200]);
    // Neither another port nor a forged start of the list makes a new caller.
    const statuses: number[] = [];
    for (const at of [1, 2, 3, 4]) statuses.push(await logIn(`192.0.2.10${at}, 198.51.100.1:500${at}`));
    expect(statuses).toEqual([200, 200, 200, 429]);
  });

  it.each(['/api/orders', '/api/auth/own', '/page'])("reach the user's route %s unchanged", async (path) => {
    const { host } = await serve({
      trustedProxies: ['127.0.0.1'],
      routes: ({ headers, hostname, ip }, response) => response.json({ headers, hostname, ip }),
    });
    const headers = {
      host: 'blue.example.org',
      'x-forwarded-for': '192.0.2.1, 203.0.113.1:5000',
      'x-forwarded-proto': 'https',
    };
    const [response] = await once(get(`http://${host}${path}`, { headers }), 'response');
    expect(await json(response as IncomingMessage)).toMatchObject({
      headers,
      hostname: 'blue.example.org',
      ip: '203.0.113.1',
    });
  });

  it('may be as large as Node.js allows', async () => {
    const { auth, send } = await serve();
    const { headers } = await signUp(auth, 'frances');
    const sendCookie = async (length: number): Promise<number> => {
      const cookie = `${headers.get('cookie')}; other=${'x'.repeat(length)}`;
      return (await send('/api/login', new Headers({ cookie }))).status;
    };
    expect([await sendCookie(14_000), await sendCookie(17_000)]).toEqual([200, 431]);
  });
});

describe('the routes of Better Auth', () => {
  it('are closed unless a list names them', async () => {
    const closed = await serve();
    const open = await serve({ userRoutes: ['list-sessions'], visitorRoutes: ['ok'] });
    const { headers } = await signUp(closed.auth, 'barbara');
    const getStatuses = ({ send }: typeof open, given?: Headers) =>
      Promise.all(
        ['list-sessions', 'ok'].map(async (route) => (await send(`/api/auth/${route}`, given, 'GET')).status),
      );
    expect(await getStatuses(closed, headers)).toEqual([404, 404]);
    expect(await getStatuses(open, headers)).toEqual([200, 200]);
    expect(await getStatuses(open)).toEqual([401, 200]);
  });
});

describe('the start is refused, with the value and a remedy,', () => {
  it.each<[object, string]>([
    [{ userRoutes: ['/sign-out'] }, 'userRoutes has "/sign-out"; name a route'],
    [{ userRoutes: ['organization/leav'] }, 'userRoutes has "organization/leav"; name a route'],
    [{ visitorRoutes: ['organization/*path'] }, 'visitorRoutes has "organization/*path"; name a route'],
    [{ userRoutes: 'update-user' }, 'userRoutes is "update-user"; pass an array'],
    [{ trustedProxies: ['10.0.0.0/8', 'nginx'] }, 'trustedProxies has "nginx"; write it like'],
    [{ node: undefined }, 'the option node is missing'],
    [{ port: NaN }, 'got NaN; check the variable PORT'],
    [{ secret: 'short' }, 'at least 32 bytes'],
  ])('for the option %j', async (options, message) => {
    await expect(serve(options)).rejects.toThrow(message);
  });

  it('for a port that is in use', async () => {
    const port = Number((await serve()).host.split(':')[1]);
    const refusal = { stack: expect.stringMatching(/EADDRINUSE.*choose another port$/) };
    await expect(serve({ port })).rejects.toMatchObject(refusal);
  });

  it.each<[BetterAuthOptions, string]>([
    [{ disabledPaths: ['sign-up/email'] }, 'disabledPaths has "sign-up/email"; begin it with a slash'],
    [{ basePath: '/auth' }, 'the basePath of Better Auth is "/auth"'],
    [{ baseURL: 'https://app.example.org/auth' }, "set it to the page's origin"],
  ])('for the option %j of Better Auth', async (options, message) => {
    const auth = betterAuth({ ...(await serve()).auth.options, ...options });
    await expect(serve({ auth })).rejects.toThrow(message);
  });
});
