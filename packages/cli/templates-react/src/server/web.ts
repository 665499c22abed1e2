import { createLoginToken } from '@decoraft/better-auth/server';
import { fromNodeHeaders, toNodeHandler } from 'better-auth/node';
import express from 'express';
import { proxyUpgrade } from 'httpxy';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { fileURLToPath } from 'node:url';
import type { Auth } from './auth.js';

/** The output of `vite build`. In development, Vite serves the page instead. */
const PAGE_FOLDER = fileURLToPath(new URL('../public', import.meta.url));

interface Options {
  auth: Auth;
  nodeAddress: string;
  /** The secret of the cluster, which signs the tokens. */
  secret: string;
}

/** Serves all that a browser needs on one port: the page, the login, and the connection to the node. */
export async function startWebServer({ auth, nodeAddress, secret }: Options): Promise<void> {
  const app = express();
  // Better Auth limits the attempts of the address in this header, which only a proxy may choose.
  app.set('trust proxy', process.env['TRUSTED_PROXIES'] ?? 'loopback, uniquelocal');
  app.use((request, _response, next) => {
    request.headers['x-forwarded-for'] = request.ip;
    next();
  });
  // Better Auth would read a body of any size, and store a name of any length.
  app.all('/api/auth/*path', express.text({ type: () => true, limit: '4kb' }), toNodeHandler(auth));
  app.post('/api/token', async (request, response) => {
    const token = await createLoginToken(auth, { headers: fromNodeHeaders(request.headers), secret });
    if (token) response.type('text').send(token);
    else response.sendStatus(401);
  });
  app.use(express.static(PAGE_FOLDER));

  // A proxy reuses an idle connection for up to ten minutes, and its request would fail if that closed earlier.
  const server = createServer({ keepAliveTimeout: 620_000 }, app);
  // The node checks the origin and the token of each WebSocket. Without TLS, it only accepts them from 127.0.0.1.
  server.on('upgrade', (request, socket, head) => {
    // With its own path, a malformed upgrade could read the node's other routes, such as /metrics.
    const options = { localAddress: '127.0.0.1', ignorePath: true };
    proxyUpgrade(`ws://${nodeAddress}`, request, socket, head, options).catch(() => socket.destroy());
  });
  const host = process.env['NODE_ENV'] === 'production' ? undefined : '127.0.0.1';
  server.listen(Number(process.env['PORT'] ?? 3000), host);
  await once(server, 'listening');
}
