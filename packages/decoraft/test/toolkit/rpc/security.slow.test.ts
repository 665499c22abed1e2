import type { OpenIdOptions } from '../../../src/toolkit/rpc/security/open-id.js';
import { exportJWK, generateKeyPair, type JWTPayload, SignJWT } from 'jose';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { type AddressInfo, connect, createServer as createTcpServer, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls, createServer as createTlsServer } from 'node:tls';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { DecoraftError, VirtualClock } from '../../../src/toolkit/base/index.js';
import {
  callFunction,
  type Channel,
  type ChannelOptions,
  createFunctionService,
  encodeValue,
  openChannel,
  webSocketDialer,
  withContext,
} from '../../../src/toolkit/rpc/index.js';
import { parseAddress } from '../../../src/toolkit/rpc/connection.js';
import { createAuthority } from '../../../src/toolkit/rpc/security/certificates.js';
import { connectTls as connectVerified } from '../../../src/toolkit/rpc/security/client-tls.js';
import { deriveKeys } from '../../../src/toolkit/rpc/security/keys.js';
import { ShortFrames } from '../../../src/toolkit/rpc/short-frames.js';
import {
  createSecret,
  createToken,
  getPin,
  RpcServer,
  type RpcServerOptions,
} from '../../../src/toolkit/rpc/server/index.js';

const [secret, otherSecret] = [createSecret(), createSecret()];
const HOUR_MS = 3_600_000;
const POLL = { timeout: 30_000 };
/** Virtual time passes without pings. */
const limits = { keepAliveIntervalMs: 1e9, keepAliveTimeoutMs: 2e9 };

async function serve(options: Partial<RpcServerOptions> = {}, offsetMs = 0) {
  const lines: string[] = [];
  const clock = new VirtualClock(Date.now() + offsetMs);
  const logger = { log: (...line: unknown[]) => void lines.push(JSON.stringify(line)) };
  const server = new RpcServer({
    address: '127.0.0.1:0',
    secret,
    defaultRoles: ['*'],
    clock,
    logger,
    limits: { ...limits, helloTimeoutMs: 60_000 },
    ...options,
  });
  server.register('me', createFunctionService({ who: withContext((call) => call.principal) }));
  server.register('peers', {
    methods: [{ kind: 'unary', name: 'step', access: 'node', handle: () => encodeValue('stepped') }],
  });
  server.route('/livez', () => ({ status: 200, body: 'ok' }));
  await server.listen();
  onTestFinished(() => server.close());
  return {
    server,
    clock,
    address: server.address,
    pinned: `${server.address}#${getPin(secret)}`,
    log: () => lines.join('\n'),
  };
}

async function open(address: string, options: ChannelOptions = {}): Promise<Channel> {
  const channel = await openChannel(address, {
    transport: webSocketDialer({ shortcut: false }),
    clock: new VirtualClock(),
    limits,
    ...options,
  });
  onTestFinished(() => channel.close());
  return channel;
}

const who = async (channel: Channel | Promise<Channel>, ...args: unknown[]) =>
  callFunction(await channel, 'me', 'who', args);
const step = async (channel: Promise<Channel>) => callFunction(await channel, 'peers', 'step', []);
const tokenFor = (id: string, ...roles: string[]) => createToken({ secret, id, roles });

/** Starts an OpenID Connect provider, and a server that trusts it. `signIn` returns the principal of a token. */
async function serveWithProvider(options: Partial<OpenIdOptions> = {}) {
  const { privateKey, publicKey } = await generateKeyPair('ES256');
  const keys = [await exportJWK(publicKey)];
  const outage = { isOn: false };
  const provider = createServer((_request, response) =>
    response
      .writeHead(outage.isOn ? 500 : 200, { connection: 'close' })
      .end(JSON.stringify({ jwks_uri: `${issuer}/keys`, keys })),
  );
  await once(provider.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void provider.close());
  const issuer: string = `http://127.0.0.1:${(provider.address() as AddressInfo).port}`;
  const ids = options.idPrefix === undefined && { idPattern: /ada/ };
  const { clock, pinned } = await serve({
    auth: { issuer, audience: 'app', rolesClaim: 'realm.roles', ...ids, ...options },
  });
  const exp = Date.now() / 1_000 + 3_600;
  const signIn = async (claims: Record<string, unknown>, key = privateKey, header = {}) => {
    const payload: JWTPayload = {
      iss: issuer,
      aud: 'app',
      sub: 'ada',
      exp,
      realm: { roles: ['editor'] },
      ...claims,
    };
    return who(
      open(pinned, {
        token: await new SignJWT(payload).setProtectedHeader({ alg: 'ES256', ...header }).sign(key),
      }),
    );
  };
  return { clock, exp, outage, pinned, signIn };
}

/** Writes a certificate, its key and its authority, as an operator's own tools would. */
async function writeFiles(
  issuer: string,
  request: { uri?: string; nowMs?: number } = {},
  directory = mkdtempSync(join(tmpdir(), 'decoraft-tls-')),
) {
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const authority = await createAuthority(deriveKeys(issuer));
  const pems = {
    ca: authority.ca,
    ...(await authority.issue({ hosts: ['127.0.0.1'], nowMs: Date.now(), ...request })),
  };
  const write = (name: 'ca' | 'cert' | 'key'): string => {
    writeFileSync(join(directory, name), pems[name]);
    return join(directory, name);
  };
  return { ca: write('ca'), cert: write('cert'), key: write('key') };
}

describe('a secret', () => {
  it('derives the same keys in every release', () => {
    expect(getPin('x'.repeat(32))).toMatchInlineSnapshot(`"9deebfeae69f900ddfaaffc645a977f1"`);
  });

  it.each<[Partial<RpcServerOptions>, string]>([
    [{ secret: 'short' }, 'at least 32 bytes, got 5'],
    [{ secret: '' }, 'got 0'],
    [{ secret: [] }, 'got 0'],
    [{ secret: `${'x'.repeat(32)},old` }, 'got 3'],
    [{ authorize: () => false }, 'no effect without authentication'],
    [{ auth: { issuer: 'http://example.org', audience: 'app' } }, 'https:'],
    ...[{}, { idPrefix: '' }, { idPrefix: 'decoraft:' }, { idPrefix: 'sso:', idPattern: /a/ }].map(
      (ids): [Partial<RpcServerOptions>, string] => [
        { auth: { issuer: 'https://login.test', audience: 'app', ...ids } },
        'auth needs either idPrefix or idPattern',
      ],
    ),
    [{ address: '0.0.0.0:0', auth: () => undefined }, 'needs TLS and authentication'],
    [{ address: '0.0.0.0:0', tls: { cert: 'c', key: 'k' } }, 'needs TLS and authentication'],
  ])('rejects the options %j', (options, message) => {
    expect(() => new RpcServer({ address: '127.0.0.1:0', ...options })).toThrow(message);
  });

  it('lets only certificates of nodes call methods of nodes', async () => {
    const { address, log, server } = await serve();
    const transport = server.dialAsNode("ä'/, b");
    expect(await who(open(address, { transport }))).toMatchObject({ id: "decoraft:node:ä'/, b" });
    expect(await step(open(address, { transport }))).toBe('stepped');
    await expect(step(open(address, { secret }))).rejects.toThrow('PermissionDenied');
    await expect(
      step(open(address, { token: await tokenFor('ada', 'decoraft:admin', 'node') })),
    ).rejects.toThrow('PermissionDenied');
    expect(log()).toContain('needs the certificate of a node');
  });

  it('refuses each wrong credential with its own reason, and reveals none', async () => {
    const { address, log, pinned } = await serve();
    const foreign = await createToken({ secret: otherSecret, id: 'eve' });
    const [head, , signature] = (await tokenFor('eve')).split('.');
    const [, claims] = (await tokenFor('eve', 'decoraft:admin')).split('.');
    const unsigned = Buffer.from(
      JSON.stringify({ alg: 'none', typ: 'decoraft+jwt', kid: getPin(secret) }),
    ).toString('base64url');
    const attempts: [string, ChannelOptions, string][] = [
      [address, {}, 'has no token'],
      [pinned, {}, 'has no token'],
      // Resumes the TLS session of the previous attempt.
      [pinned, {}, 'has no token'],
      [address, { secret: otherSecret }, 'secret'],
      [address, { token: foreign }, 'belongs to another secret'],
      [pinned, { token: foreign }, 'another secret or issuer'],
      [address, { token: `${head}.${claims}.${signature}` }, 'signature'],
      [address, { token: `${unsigned}.${claims}.` }, 'signature'],
      [address, { token: await tokenFor('decoraft:node:a') }, 'reserved'],
    ];
    for (const [target, options, reason] of attempts) {
      const error = String(await open(target, options).catch((thrown: unknown) => thrown));
      expect(error).toMatch(new RegExp(`Unauthenticated: .*${reason}`));
      await expect.poll(log, POLL).toContain(reason);
      for (const hidden of [secret, otherSecret, 'eyJ']) expect(error + log()).not.toContain(hidden);
    }
  });

  it('never falls back to plain text or to the rights of the secret', async () => {
    const { address } = await serve({ secret: undefined, defaultRoles: undefined });
    await expect(open(address, { secret })).rejects.toThrow('does not use TLS');
    await expect(open(`ws://${address}`, { secret })).rejects.toThrow('not encrypted');
    await expect(open((await serve()).address, { secret, token: () => '' })).rejects.toThrow('non-empty');
  });

  it('sends no token to a server that only has a copy of the public authority', async () => {
    const keys = deriveKeys(secret);
    const forger = await createAuthority({ ...deriveKeys(otherSecret), pin: keys.pin });
    const { cert, key } = await forger.issue({ hosts: [`${keys.pin}.decoraft.internal`], nowMs: Date.now() });
    for (const { ca } of [forger, await createAuthority(keys)]) {
      const impostor = createTlsServer({ cert: `${cert}\n${ca}`, key }, (socket) =>
        socket.on('error', () => undefined).on('data', () => socket.destroy()),
      );
      await once(impostor.listen(0, '127.0.0.1'), 'listening');
      onTestFinished(() => void impostor.close());
      const address = `127.0.0.1:${(impostor.address() as AddressInfo).port}`;
      await expect(open(address, { token: await tokenFor('ada') })).rejects.toThrow('Unauthenticated');
    }
  });

  it('accepts both secrets and their tokens during a rotation', async () => {
    const both = [otherSecret, secret];
    const { address } = await serve({ secret: both });
    for (const each of both) {
      expect(await who(open(address, { secret: each }))).toMatchObject({ roles: ['decoraft:admin'] });
      expect(await who(open(address, { token: await createToken({ secret: each, id: 'ada' }) }))).toEqual({
        id: 'ada',
        roles: [],
      });
      expect(
        await who(open((await serve({ secret: each })).address, { secret: both.join(',') })),
      ).toMatchObject({ roles: ['decoraft:admin'] });
    }
  });
});

describe('certificates', () => {
  it('reports a clock that is off', async () => {
    await expect(open((await serve({}, 2 * HOUR_MS)).address, { secret })).rejects.toThrow('a clock is off');
  });

  it('reports an expired certificate, and renews it at half its life', async () => {
    const { address, clock, server } = await serve({}, -25 * HOUR_MS);
    await expect(open(address, { secret })).rejects.toThrow('has expired');
    clock.advance(12 * HOUR_MS);
    await expect
      .poll(() => {
        clock.advance(1_000);
        return server.certificateExpiresAtMs;
      }, POLL)
      .toBeGreaterThan(Date.now());
    await who(open(address, { secret }));
  });

  it('identifies nodes by own certificates, and refuses foreign and expired ones', async () => {
    const uri = 'decoraft://cluster/a';
    const tls = await writeFiles(secret, { uri });
    const { address } = await serve({ secret: undefined, tls });
    expect(await step(open(address, { tls }))).toBe('stepped');
    await expect(
      step(open(address, { tls: await writeFiles(secret, { uri: `x://y, URI:${uri}, z` }) })),
    ).rejects.toThrow('PermissionDenied');
    await expect(
      open(address, { tls: await writeFiles(secret, { uri, nowMs: Date.now() - 25 * HOUR_MS }) }),
    ).rejects.toThrow("client's certificate has expired");
    const foreign = { ...(await writeFiles(otherSecret, { uri })), ca: tls.ca };
    // The second attempt resumes the session.
    for (let attempt = 0; attempt < 2; attempt++)
      await expect(open(address, { tls: foreign })).rejects.toThrow("client's certificate is not trusted");
  });

  it('reloads changed files, including the authority, and survives broken ones', async () => {
    const tls = await writeFiles(secret);
    const { address, clock, log } = await serve({ secret: undefined, tls });
    const [old, next] = [await writeFiles(secret), await writeFiles(otherSecret)];
    const later = <Result>(read: () => Result) =>
      expect.poll(() => {
        clock.advance(1_000);
        return read();
      }, POLL);
    writeFileSync(tls.ca, '');
    await later(log).toContain('kept the previous certificate');
    await who(open(address, { tls: old }));
    await writeFiles(otherSecret, {}, join(tls.ca, '..'));
    await later(() => who(open(address, { tls: next }))).toEqual({ id: 'decoraft', roles: [] });
    await expect(open(address, { tls: { ...old, ca: next.ca } })).rejects.toThrow('not trusted');
  });

  it('serves a public certificate, the internal one and plain probes on one port', async () => {
    const { ca, ...tls } = await writeFiles(otherSecret);
    const { address } = await serve({ tls });
    expect(await who(open(`wss://${address}`, { tls: { ca }, token: await tokenFor('ada') }))).toMatchObject({
      id: 'ada',
    });
    expect(await who(open(address, { secret }))).toMatchObject({ roles: ['decoraft:admin'] });
    expect(await (await fetch(`http://${address}/livez`)).text()).toBe('ok');
    const outdated = connectTls({
      ...parseAddress(address),
      maxVersion: 'TLSv1.2',
      rejectUnauthorized: false,
    });
    await expect(once(outdated, 'secureConnect')).rejects.toBeInstanceOf(Error);
  });

  it('closes the socket of a cancelled handshake', async () => {
    const silent = createTcpServer();
    await once(silent.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void silent.close());
    const attempt = new AbortController();
    const target = {
      host: '127.0.0.1',
      port: (silent.address() as AddressInfo).port,
      signal: attempt.signal,
    };
    const connecting = connectVerified(target, { secret }, false);
    const [socket] = (await once(silent, 'connection')) as [Socket];
    await once(socket, 'data');
    attempt.abort();
    await Promise.all([expect(connecting).rejects.toThrow('cancelled'), once(socket, 'close')]);
  });

  it('resumes TLS sessions', async () => {
    const target = { ...parseAddress((await serve()).address), signal: new AbortController().signal };
    await expect
      .poll(async () => {
        const socket = await connectVerified(target, { secret }, false);
        onTestFinished(() => void socket.destroy());
        return socket.isSessionReused();
      }, POLL)
      .toBe(true);
  });
});

describe('tokens', () => {
  it('authenticates once per connection', async () => {
    const auth = vi.fn(() => ({ id: 'ada', roles: [] }));
    const channel = await open((await serve({ auth })).pinned, { token: 'password' });
    await Promise.all(Array.from({ length: 100 }, () => who(channel)));
    expect(auth).toHaveBeenCalledOnce();
  });

  it('explains why a foreign or damaged token cannot verify the server', async () => {
    const token = `Bearer ${await tokenFor('ada')}`;
    await expect(open((await serve()).address, { token })).rejects.toThrow('the token is not from');
  });

  it('hides the token in errors of auth', async () => {
    const { log, pinned } = await serve({
      auth: ({ token }) => Promise.reject(new DecoraftError('Internal', `no row for ${token}`)),
    });
    await expect(open(pinned, { token: 'password' })).rejects.toThrow(
      "Unavailable: auth() failed; see the server's log",
    );
    expect(log()).toContain('no row for <token>');
  });

  it('refuses clients and survives if isRevoked is asynchronous', async () => {
    const { address, log, server } = await serve({
      isRevoked: () => Promise.reject(new Error('down')) as never,
    });
    await expect(open(address, { secret })).rejects.toThrow('isRevoked() failed');
    expect(log()).toContain('must be synchronous');
    expect(server.isRevoked({ id: 'ada', roles: [] })).toBe(false);
  });

  it.each(['expired', 'revoked'])(
    'ends %s connections over TLS, plain WebSocket and shortcut alike',
    async (reason) => {
      let isRevoked = false;
      const { address, clock } = await serve({ isRevoked: () => isRevoked });
      const token = await tokenFor('ada');
      const ways = [
        () => open(address, { token }),
        () => open(`ws://${address}`, { token }),
        () => open(address, { token, transport: webSocketDialer() }),
      ];
      const channels = await Promise.all(ways.map((way) => way()));
      isRevoked = reason === 'revoked';
      clock.advance(isRevoked ? 1_000 : 2 * HOUR_MS);
      for (const channel of channels) await expect(who(channel)).rejects.toThrow('Unavailable');
      for (const way of ways) await expect(way()).rejects.toThrow(reason);
    },
  );

  it('refuses a revoked user whose request reaches a frozen server before its next review', async () => {
    const revoked = new Set<string>();
    const { address, clock } = await serve({ isRevoked: ({ id }) => revoked.has(id) });
    const [ada, bob] = [
      await open(address, { token: await tokenFor('ada') }),
      await open(address, { token: await tokenFor('bob') }),
    ];
    revoked.add('ada');
    // Time passes, but no timer fires.
    vi.spyOn(clock, 'monotonicMs').mockReturnValue(clock.monotonicMs() + 15_000);
    await expect(who(ada)).rejects.toThrow('is revoked');
    await expect(who(ada)).rejects.toThrow('is revoked');
    expect(await who(bob)).toMatchObject({ id: 'bob' });
  });

  it('renews a token on the open connection, unless its roles have changed', async () => {
    let roles = ['editor'];
    const auth = vi.fn((): { id: string; roles: string[]; expiresAtMs: number } => ({
      id: 'ada',
      roles,
      expiresAtMs: clock.now() + 8_000,
    }));
    const { clock, pinned } = await serve({ auth });
    const channel = await open(pinned, { clock, token: () => 'fresh' });
    for (let calls = 2; calls < 6; calls++) {
      clock.advance(4_000);
      await expect.poll(() => auth.mock.calls.length, POLL).toBe(calls);
      await who(channel);
    }
    roles = [];
    clock.advance(4_000);
    expect((await channel.closed).message).toContain('other roles');
  });

  it('sends its hello with the upgrade to a verified node, and not again', async () => {
    const { address } = await serve();
    const send = vi.spyOn(ShortFrames.prototype, 'trySend');
    onTestFinished(() => send.mockRestore());
    const token = await tokenFor('ada');
    expect(await who(open(address, { token }))).toMatchObject({ id: 'ada' });
    const messages = send.mock.calls.map(([message]) => Buffer.from(message));
    expect(messages).not.toEqual([]);
    expect(messages.filter((message) => message.includes(token))).toEqual([]);
  });

  it('accepts OpenID Connect tokens of its issuer and audience only', async () => {
    const { clock, exp, signIn, outage } = await serveWithProvider();
    outage.isOn = true;
    await expect(signIn({})).rejects.toThrow('Unavailable: cannot fetch the keys');
    outage.isOn = false;
    clock.advance(2_000);
    await expect.poll(() => signIn({}), POLL).toEqual({ id: 'ada', roles: ['editor'] });
    await expect(signIn({ aud: 'other' })).rejects.toThrow('claim aud');
    await expect(signIn({ iss: 'https://other' })).rejects.toThrow('claim iss');
    await expect(signIn({ exp: undefined })).rejects.toThrow('claim exp');
    await expect(signIn({ nbf: exp })).rejects.toThrow('a clock is off');
    await expect(signIn({ realm: { roles: { editor: true } } })).rejects.toThrow('list of names');
    await expect(signIn({}, (await generateKeyPair('ES256')).privateKey)).rejects.toThrow('signature');
  });
});

describe('the token of a provider', () => {
  it('is no login if it reports a logout, is bound to a key, or has another purpose', async () => {
    const { signIn } = await serveWithProvider();
    const events = { 'http://schemas.openid.net/event/backchannel-logout': {} };
    await expect(signIn({ events })).rejects.toThrow('Unauthenticated: the token is not a login');
    await expect(signIn({ cnf: { jkt: 'thumbprint' } })).rejects.toThrow('not a login');
    for (const typ of ['logout+jwt', 'secevent+jwt', 'application/token-introspection+jwt', 'dpop+jwt'])
      await expect(signIn({}, undefined, { typ })).rejects.toThrow('not a login');
    for (const typ of ['JWT', 'at+jwt', 'application/at+JWT'])
      expect(await signIn({}, undefined, { typ })).toMatchObject({ id: 'ada' });
  });

  it("shares no ID with the application's own tokens", async () => {
    const { pinned, signIn } = await serveWithProvider({ idPrefix: 'sso:' });
    expect(await signIn({ sub: 'ada' })).toMatchObject({ id: 'sso:ada' });
    expect(await who(open(pinned, { token: await tokenFor('ada') }))).toMatchObject({ id: 'ada' });
    await expect(open(pinned, { token: await tokenFor('sso:ada') })).rejects.toThrow('auth.idPrefix');
    for (const sub of ['', 7, ['ada']]) await expect(signIn({ sub })).rejects.toThrow('claim sub');
  });

  it('keeps its ID in an existing cluster, but only if the whole ID matches the pattern', async () => {
    const { signIn } = await serveWithProvider({ idPattern: /auth0\|\d+|\d+/g });
    for (const sub of ['auth0|1', 'auth0|1', '42']) expect(await signIn({ sub })).toMatchObject({ id: sub });
    for (const sub of ['mailer', 'agent-7', 'auth0|1x'])
      await expect(signIn({ sub })).rejects.toThrow('does not match auth.idPattern');
  });
});

describe('the roles in the token of a provider', () => {
  it('are never those of the cluster, without a mapping', async () => {
    const { signIn } = await serveWithProvider();
    const roles = ['decoraft:admin', 'editor', 'decoraft:backend', 'admin'];
    expect(await signIn({ realm: { roles } })).toEqual({ id: 'ada', roles: ['admin', 'editor'] });
    expect(await signIn({ realm: { roles: 'decoraft:admin' } })).toEqual({ id: 'ada', roles: [] });
  });

  it('may be one name, which only a scope splits at its spaces', async () => {
    const ofRole = await serveWithProvider({ rolesClaim: 'role' });
    expect(await ofRole.signIn({ role: 'not admin' })).toMatchObject({ roles: ['not admin'] });
    const ofScope = await serveWithProvider({ rolesClaim: 'scope' });
    expect(await ofScope.signIn({ scope: 'read  write' })).toMatchObject({ roles: ['read', 'write'] });
  });

  it('are selected from hundreds of groups by a mapping', async () => {
    const others = Array.from({ length: 400 }, () => crypto.randomUUID());
    const groups = [...others, 'constructor', 'decoraft:backend', 'support', 'platform'];
    const unmapped = await serveWithProvider({ rolesClaim: 'groups' });
    await expect(unmapped.signIn({ groups })).rejects.toThrow('auth.roleMapping');

    const roleMapping = { platform: ['decoraft:admin', 'staff'], support: ['staff'] };
    const { signIn } = await serveWithProvider({ rolesClaim: 'groups', roleMapping });
    expect(await signIn({ groups })).toEqual({ id: 'ada', roles: ['decoraft:admin', 'staff'] });
  });

  it('cannot be mapped to a misspelt role of the cluster', async () => {
    await expect(serveWithProvider({ roleMapping: { platform: ['decoraft:root'] } })).rejects.toThrow(
      "auth.roleMapping['platform']: the cluster has no role decoraft:root",
    );
  });
});

describe('hostile clients', () => {
  it('cannot name another principal', async () => {
    const metadata = { 'decoraft-principal': JSON.stringify({ id: 'ada', roles: ['decoraft:admin'] }) };
    await expect(
      who(open((await serve()).address, { token: await tokenFor('eve'), metadata })),
    ).rejects.toThrow('may not act as another user');
  });

  it('need a default role, and exactly true from authorize', async () => {
    const verdicts = [
      () => true,
      () => false,
      () => 'yes',
      () => Promise.reject(new Error('late')),
      undefined,
    ];
    const { address } = await serve({
      defaultRoles: ['user'],
      authorize: (_, { args }) => (verdicts[args[0] as number] as () => boolean)(),
    });
    await expect(who(open(address, { token: await tokenFor('eve') }), 0)).rejects.toThrow(
      'needs the role user',
    );
    const channel = await open(address, { token: await tokenFor('ada', 'user') });
    await who(channel, 0);
    for (const verdict of [1, 2, 3, 4])
      await expect(who(channel, verdict)).rejects.toThrow('PermissionDenied');
  });

  it('need TLS beyond loopback, unless the server is insecure', async () => {
    const spy = vi.spyOn(Socket.prototype as unknown as { _getpeername(): object }, '_getpeername');
    spy.mockReturnValue({ address: '203.0.113.1', port: 1 });
    onTestFinished(() => spy.mockRestore());
    const token = await tokenFor('ada');
    const [strict, proxied] = [await serve(), await serve({ insecure: true })];
    await expect(open(`ws://${strict.address}`, { token })).rejects.toThrow('requires TLS');
    expect(strict.log()).toContain('refused a connection without TLS');
    await who(open(`ws://${proxied.address}`, { token }));
    await expect(open(proxied.address)).rejects.toThrow('has no token');
  });

  it('cannot send large messages before their hello', async () => {
    const { address } = await serve();
    const socket = new WebSocket(`wss://${address}`, { rejectUnauthorized: false }).on(
      'error',
      () => undefined,
    );
    onTestFinished(() => socket.terminate());
    await once(socket, 'open');
    socket.send(new Uint8Array(200_000), { fin: false });
    await expect.poll(() => socket.readyState, POLL).toBe(WebSocket.CLOSED);
    await who(open(address, { secret }), new Uint8Array(200_000));
  });

  it('cannot fill the log with invalid WebSocket frames', async () => {
    const { address, log } = await serve();
    for (let count = 0; count < 3; count++) {
      const socket = new WebSocket(`ws://${address}`);
      await once(socket, 'open');
      socket.send('text', { mask: false });
      await once(socket, 'close');
    }
    expect(log().match(/MASK must be set/g)).toHaveLength(1);
  });

  it('cannot block the listener with 1,000 half-open handshakes', async () => {
    const { address, clock } = await serve({
      limits: { ...limits, helloTimeoutMs: 60_000, maxConnections: 200 },
    });
    const channel = await open(address, { secret });
    // Nothing, part of a record, and a whole record with part of a ClientHello.
    const beginnings = [[], [0x16, 3, 1, 2, 0, 1], [0x16, 3, 1, 0, 4, 1, 0, 2, 0]];
    let closed = 0;
    for (let count = 1; count <= 1_000; count++) {
      const socket = connect(parseAddress(address))
        .on('error', () => undefined)
        .on('close', () => closed++)
        .resume();
      await once(socket, 'connect');
      socket.write(Uint8Array.from(beginnings[count % 3] ?? []));
      if (count % 100 === 0) await Promise.all([who(channel), who(open(address, { secret }))]);
    }
    clock.advance(60_000);
    await expect.poll(() => closed, POLL).toBe(1_000);
    await who(channel);
  });
});
