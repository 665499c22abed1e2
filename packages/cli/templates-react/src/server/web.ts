import { createLoginToken, queueByAddress, queueByUser } from '@decoraft/better-auth/server';
import { servePage } from '@decoraft/collections/pages';
import { fromNodeHeaders, toNodeHandler } from 'better-auth/node';
import type { Cluster } from 'decoraft/client';
import express, { type NextFunction, type Request, type Response } from 'express';
import { proxyUpgrade } from 'httpxy';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { fileURLToPath } from 'node:url';
import type { Auth } from './auth.js';

/** The output of `vite build`. In development, Vite serves the page instead. */
const PAGE_FOLDER = fileURLToPath(new URL('../public', import.meta.url));

/** Only these proxies may report the address of a caller, by which the login and the node limit visitors. */
export const TRUSTED_PROXIES = (
  process.env['TRUSTED_PROXIES'] ?? '127.0.0.0/8,10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,::1,fc00::/7'
)
  .split(',')
  .map((proxy) => proxy.trim())
  .filter((proxy) => proxy !== '');

/** The routes of Better Auth that need no login, or check a password. All routes that no list names are closed. */
const VISITOR_ROUTES = [
  'sign-up/email',
  'sign-in/email',
  'request-password-reset',
  'reset-password',
  'links/reset',
  'links/invitation',
];

/**
 * This application does not verify addresses, so a user can sign up with that of another person. Only the random ID
 * in the link proves that a user was invited. Routes such as `list-user-invitations` show that ID. Before you open
 * them, verify addresses, and set `requireEmailVerificationOnInvitation` in `auth.ts`.
 */
const USER_ROUTES = [
  'get-session',
  'sign-out',
  'organization/create',
  'organization/invite-member',
  'organization/accept-invitation',
  'organization/remove-member',
  'organization/update-member-role',
];

interface Options {
  auth: Auth;
  cluster: Cluster;
  nodeAddress: string;
  origin: string;
  /** The secret of the cluster, which signs the tokens. */
  secret: string;
}

/** Serves all that a browser needs on one port: the page, the login, and the connection to the node. */
export async function startWebServer(options: Options): Promise<void> {
  const { cluster, nodeAddress } = options;
  const app = express();
  app.set('trust proxy', TRUSTED_PROXIES);
  app.use('/api', createApi(options));
  // A proxy then avoids a node that is cut off from the others.
  app.get('/readyz', async (_request, response) => {
    response.sendStatus((await fetch(`http://${nodeAddress}/readyz`, { method: 'HEAD' })).status);
  });
  app.use(await servePage(cluster, 'pages', PAGE_FOLDER));
  app.use(handleError);

  // A proxy reuses an idle connection for up to ten minutes, and its request would fail if that closed earlier.
  const server = createServer({ keepAliveTimeout: 620_000, maxHeaderSize: 8_192 }, app);
  // The node needs file descriptors too.
  server.maxConnections = 20_000;
  // The node checks the origin and the token of each WebSocket. Without TLS, it only accepts them from 127.0.0.1.
  server.on('upgrade', (request, socket, head) => {
    // With its own path, a malformed upgrade could read the node's other routes, such as /metrics.
    // `xfwd` adds the caller to X-Forwarded-For, so that the node can limit each visitor.
    const proxy = { localAddress: '127.0.0.1', ignorePath: true, xfwd: true };
    proxyUpgrade(`ws://${nodeAddress}`, request, socket, head, proxy).catch(() => socket.destroy());
  });
  const host = process.env['NODE_ENV'] === 'production' ? undefined : '127.0.0.1';
  server.listen(Number(process.env['PORT'] ?? 3000), host);
  await once(server, 'listening');
}

function createApi({ auth, origin, secret }: Options): express.Router {
  const api = express.Router();
  const { host, protocol } = new URL(origin);
  // Better Auth takes the caller's address and the route from these headers, so no caller may choose them.
  api.use((request, _response, next) => {
    const trusted = { host, 'x-forwarded-proto': protocol.slice(0, -1), 'x-forwarded-for': request.ip };
    Object.assign(request.headers, trusted);
    next();
  });
  // Better Auth would read a body of any size, and store a name of any length.
  const readBody = express.text({ type: () => true, limit: '4kb' });
  const handleAuth = toNodeHandler(auth);
  // Each of these has a queue of its own, so a flood of sign-ups does not delay the logins.
  for (const route of VISITOR_ROUTES) api.post(`/auth/${route}`, readBody, queueByAddress(auth, handleAuth));
  const userPaths = USER_ROUTES.map((route) => `/auth/${route}`);
  const handleUser = queueByUser(auth, handleAuth);
  api.get(userPaths, handleUser).post(userPaths, readBody, handleUser);

  async function sendToken(request: Request, response: Response): Promise<void> {
    const token = await createLoginToken(auth, { headers: fromNodeHeaders(request.headers), secret });
    if (token) response.type('text').send(token);
    else response.sendStatus(401);
  }
  api.post('/token', queueByUser(auth, sendToken));
  // Add your own routes here.
  api.use((_request, response) => response.sendStatus(404));
  return api;
}

/** Express would also log each malformed request, with which any visitor could fill the disk. */
function handleError(error: { status?: number }, _request: Request, response: Response, next: NextFunction) {
  if (error.status && error.status < 500) response.sendStatus(error.status);
  else next(error);
}
