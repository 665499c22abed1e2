import { startWebServer } from '@decoraft/better-auth/express';
import { servePage } from '@decoraft/collections/pages';
import type { Cluster } from 'decoraft/client';
import type { DecoraftNode } from 'decoraft/server';
import express from 'express';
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

interface Options {
  auth: Auth;
  cluster: Cluster;
  node: DecoraftNode;
  /** The secret of the cluster, which signs the tokens. */
  secret: string;
}

/** Serves all that a browser needs on one port: the page, the login, and the connection to the node. */
export async function serveSite({ auth, cluster, node, secret }: Options): Promise<void> {
  const routes = express.Router();
  // Add your own routes here.
  routes.use('/api', (_request, response) => response.sendStatus(404));
  routes.use(await servePage(cluster, 'pages', PAGE_FOLDER));

  await startWebServer({
    auth,
    node,
    secret,
    routes,
    port: Number(process.env['PORT'] ?? 3000),
    trustedProxies: TRUSTED_PROXIES,
    // Most routes of Better Auth are closed. Read web/login-in-production.md before you open another one.
    visitorRoutes: ['links/reset', 'links/invitation'],
    userRoutes: [],
  });
}
