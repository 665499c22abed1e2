/**
 * `@decoraft/better-auth/express`: the web server of a page with a login. It needs Express 5.
 *
 * @module
 */
import { isAPIError } from 'better-auth/api';
import { fromNodeHeaders, toNodeHandler } from 'better-auth/node';
import { DecoraftError } from 'decoraft/client';
import { markBodyDispensable, VisitorAddresses } from 'decoraft/generated/server';
import express, { type NextFunction, type Request, type RequestHandler, type Response } from 'express';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import { checkWebServerOptions, createError, getBaseUrl, type WebServerOptions } from './express-options.js';
import { queueByAddress, queueByUser } from './queues.js';
import { createLoginToken, type Login, resumeLogin } from './tokens.js';

export type { WebServerOptions } from './express-options.js';

/** The routes of Better Auth that need no login. Their requests are queued by the caller's address. */
const VISITOR_ROUTES = ['sign-up/email', 'sign-in/email', 'request-password-reset', 'reset-password'];

/**
 * The routes for users with a login. Never add a route that shows the ID of an invitation, such as
 * `list-user-invitations`. Unless email addresses are verified, a user can sign up with another person's
 * address, and then only that random ID proves that she was invited.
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

/**
 * Serves all that a browser needs on one port, without TLS: the login below `/api`, WebSockets to the node, `/readyz`,
 * and your `routes`.
 *
 * `POST /api/login` responds with `{ user, token }` for the cookie of a login, and extends that login. `POST /api/token`
 * responds with only a token. Only Better Auth's routes for passwords, sessions and members are open, with
 * fair queues and bodies of up to 4 kB.
 *
 * @returns The server, which listens. A node that handles SIGTERM also finishes its requests.
 * @throws DecoraftError `InvalidArgument` for an invalid option, also of Better Auth, and if the port is in use.
 */
export async function startWebServer<Found extends Login>(options: WebServerOptions<Found>): Promise<Server> {
  await checkWebServerOptions(options);
  const { node, port, routes, trustedProxies = [] } = options;
  const app = express();
  trustProxies(app, trustedProxies);
  app.use('/api', createLoginApi(options), handleOutage);
  // Lets a proxy avoid a node that is cut off from the others.
  app.get('/readyz', async (_request, response) => {
    const problems = await node.monitor.checkReadiness();
    response.sendStatus(problems.length === 0 ? 200 : 503);
  });
  app.use(routes);
  app.use(handleError);

  // A proxy reuses an idle connection for up to ten minutes. Keep it open longer, or such a request may fail.
  const server = createServer({ keepAliveTimeout: 620_000, shouldUpgradeCallback }, app);
  // Leave file descriptors for the node, which runs in the same process.
  server.maxConnections = 20_000;
  server.on('upgrade', (request, socket, head) => node.server.upgrade(request, socket, head));
  server.listen(port, process.env['NODE_ENV'] === 'production' ? undefined : '127.0.0.1');
  await once(server, 'listening').catch((thrown: unknown) => {
    throw createError(
      `${(thrown as Error).message}; stop the program that has port ${port}, or choose another port`,
    );
  });
  return server;
}

/** Replaces `request.ip` of Express, which takes an entry with a port for an address, and never for a proxy. */
function trustProxies(app: express.Express, trustedProxies: readonly string[]): void {
  app.set('trust proxy', trustedProxies);
  const addresses = new VisitorAddresses(trustedProxies);
  Object.defineProperty(app.request, 'ip', {
    configurable: true,
    get(this: Request): string {
      const { remoteAddress = '' } = this.socket;
      return addresses.findHost({ remoteAddress, forwardedFor: this.get('x-forwarded-for') });
    },
  });
}

function createLoginApi<Found extends Login>(options: WebServerOptions<Found>): express.Router {
  const { auth, userRoutes = [], visitorRoutes = [] } = options;
  const api = express.Router();
  const { host, protocol } = getBaseUrl(auth.options);
  // Better Auth takes the caller's address and the route from these headers, so no caller may choose them.
  // Only the routes of the login use this function: the user's routes below `/api` need the original headers.
  const replaceHeaders: RequestHandler = (request, _response, next) => {
    const trusted = { host, 'x-forwarded-proto': protocol.slice(0, -1), 'x-forwarded-for': request.ip };
    Object.assign(request.headers, trusted);
    next();
  };

  // Express also waits for the body of a request that no route takes.
  api.use(['/auth', '/login', '/token'], (request, _response, next) => {
    markBodyDispensable(request);
    next();
  });

  // Better Auth would read a body of any size, and store a name of any length.
  const readBody = express.text({ type: () => true, limit: '4kb' });
  const open = (paths: string[], handle: RequestHandler): void => {
    api.get(paths, replaceHeaders, handle).post(paths, replaceHeaders, readBody, handle);
  };
  const handleAuth = toNodeHandler(auth);
  // Each visitor route has its own queue, so a flood of sign-ups does not delay the logins.
  for (const path of toPaths([...VISITOR_ROUTES, ...visitorRoutes]))
    open([path], queueByAddress(auth, handleAuth));
  open(toPaths([...USER_ROUTES, ...userRoutes]), queueByUser(auth, handleAuth));

  async function sendLogin(request: Request, response: Response): Promise<void> {
    const { cookies, login } = await resumeLogin(auth, {
      ...options,
      headers: fromNodeHeaders(request.headers),
    });
    response.append('set-cookie', cookies);
    if (login) response.json(login);
    else response.sendStatus(401);
  }
  async function sendToken(request: Request, response: Response): Promise<void> {
    const token = await createLoginToken(auth, { ...options, headers: fromNodeHeaders(request.headers) });
    if (token) response.type('text').send(token);
    else response.sendStatus(401);
  }
  return api
    .post('/login', replaceHeaders, queueByUser(auth, sendLogin))
    .post('/token', replaceHeaders, queueByUser(auth, sendToken));
}

const toPaths = (routes: readonly string[]): string[] => routes.map((route) => `/auth/${route}`);

/** Upgrades only to WebSockets: some clients offer an upgrade to HTTP/2 with each ordinary request. */
function shouldUpgradeCallback({ headers }: IncomingMessage): boolean {
  return headers.upgrade?.toLowerCase() === 'websocket';
}

/** Responds to an outage with 503. The node logs it already; Express would log a stack trace per request. */
function handleOutage(error: unknown, _request: Request, response: Response, next: NextFunction): void {
  // A 5xx error of Better Auth needs no log here: Better Auth has passed the cause to its own logger.
  const isOutage =
    error instanceof DecoraftError
      ? error.nextStep === 'try later'
      : isAPIError(error) && error.statusCode >= 500;
  if (isOutage) response.sendStatus(503);
  else next(error);
}

/** Responds to a malformed request without the log line of Express, so that no visitor can fill the disk. */
function handleError(
  error: { readonly statusCode?: number },
  _request: Request,
  response: Response,
  next: NextFunction,
): void {
  if (error.statusCode && error.statusCode < 500 && !response.headersSent)
    response.sendStatus(error.statusCode);
  else next(error);
}
