import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { type ClientOptions, WebSocket } from 'ws';
import { noopLogger } from '../../../src/toolkit/base/index.js';
import {
  callFunction,
  createFunctionService,
  openChannel,
  webSocketDialer,
  withContext,
} from '../../../src/toolkit/rpc/index.js';
import { createAuthority } from '../../../src/toolkit/rpc/security/certificates.js';
import { deriveKeys } from '../../../src/toolkit/rpc/security/keys.js';
import {
  createSecret,
  createToken,
  RpcServer,
  type RpcServerOptions,
} from '../../../src/toolkit/rpc/server/index.js';

const secret = createSecret();
const PAGE = 'https://app.example.org';

interface Site {
  readonly web?: Server;
  /** The address that the node sees for each socket. */
  readonly peer?: string;
}

/** Starts a server, and a web server that hands its sockets over. Returns the address of the web server. */
async function serve(options: Partial<RpcServerOptions>, { peer, web = createServer() }: Site = {}) {
  const defaults = { address: '127.0.0.1:0', origins: [PAGE], logger: noopLogger };
  const server = new RpcServer({ ...defaults, ...options });
  server.register('me', createFunctionService({ who: withContext((call) => call.principal?.id) }));
  await server.listen();
  web.on('upgrade', (request, socket, head) => {
    if (peer) Object.defineProperty(socket, 'remoteAddress', { value: peer });
    server.upgrade(request, socket, head);
  });
  await once(web.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().then(() => void web.close()));
  return { server, address: `127.0.0.1:${(web.address() as AddressInfo).port}` };
}

/** Returns the status of the response to a request for a WebSocket. */
function knock(url: string, options: ClientOptions = {}): Promise<number | undefined> {
  const socket = new WebSocket(url, options).on('error', () => undefined);
  onTestFinished(() => socket.terminate());
  return new Promise((resolve) => {
    const report = ({ statusCode }: IncomingMessage) => resolve(statusCode);
    socket.on('upgrade', report).on('unexpected-response', (_, response) => report(response));
  });
}

async function who(url: string, token?: string, socketOptions: ClientOptions = {}): Promise<unknown> {
  class ConfiguredWebSocket extends WebSocket {
    constructor(address: string) {
      super(address, socketOptions);
    }
  }
  const transport = webSocketDialer({ WebSocket: ConfiguredWebSocket });
  const channel = await openChannel(url, { transport, ...(token && { token }) });
  onTestFinished(() => channel.close());
  return callFunction(channel, 'me', 'who', []);
}

it('takes a socket of another computer without TLS, and still requires a token', async () => {
  const { address } = await serve({ secret, defaultRoles: ['*'] }, { peer: '192.0.2.1' });
  expect(await who(`ws://${address}/db`, await createToken({ secret, id: 'ada' }))).toBe('ada');
  await expect(who(`ws://${address}/db`)).rejects.toMatchObject({ code: 'Unauthenticated' });
});

it('accepts only the listed origins, and not those that its own pages have', async () => {
  const { address, server } = await serve({ secret });
  server.acceptOwnPages(() => true);
  const origins = [PAGE, 'https://evil.example.org', `http://${address}`];
  const statuses = await Promise.all(origins.map((origin) => knock(`ws://${address}`, { origin })));
  expect(statuses).toEqual([101, 403, 403]);
});

it.each([
  [{}, '127.0.0.1', 101],
  [{}, '192.0.2.1', 403],
  [{ insecure: true }, '192.0.2.1', 101],
])('without authentication and with %o, responds to %s with %i', async (options, peer, status) => {
  const { address } = await serve(options, { peer });
  expect(await knock(`ws://${address}`)).toBe(status);
});

it('takes no identity from a certificate that the web server has accepted', async () => {
  const authority = await createAuthority(deriveKeys(createSecret()));
  const request = { hosts: ['127.0.0.1'], nowMs: Date.now(), uri: 'decoraft://cluster/a' };
  const tls = { ca: authority.ca, ...(await authority.issue(request)) };
  const web = createHttpsServer({ ...tls, requestCert: true });
  const { address } = await serve({ secret, defaultRoles: ['*'] }, { web });
  await expect(who(`wss://${address}`, undefined, tls)).rejects.toMatchObject({ code: 'Unauthenticated' });
});

it('counts the sockets towards its limit of connections', async () => {
  const { address, server } = await serve({ secret, limits: { maxConnections: 2 } });
  for (let left = 3; left > 0; left--) await knock(`ws://${address}`);
  expect(server.statistics().displacedConnections).toBe(1);
});

it('closes its sockets before its own close resolves, and refuses later ones', async () => {
  const web = createServer();
  const { address, server } = await serve({ secret }, { web });
  const [[accepted]] = await Promise.all([once(web, 'connection'), knock(`ws://${address}`)]);
  await server.close();
  expect(accepted.destroyed).toBe(true);
  expect(await knock(`ws://${address}`)).toBe(503);
});
