import { createToken } from 'decoraft/server';
import { join } from 'node:path';
import { createServer, type Plugin, type ViteDevServer } from 'vite';
import type { Processes } from './processes.js';

/** Serves the page, and issues a token for any name. In production, your backend knows the user. */
export async function servePage(port: number, { nodes, secret }: Processes): Promise<ViteDevServer> {
  const login: Plugin = {
    name: 'login',
    configureServer:
      ({ middlewares }) =>
      () =>
        void middlewares.use('/login', (request, response, next) => {
          const id = new URLSearchParams(request.originalUrl?.split('?')[1]).get('user') ?? '';
          createToken({ secret, id }).then((token) => response.end(JSON.stringify({ nodes, token })), next);
        }),
  };
  const server = await createServer({
    root: join(import.meta.dirname, '..'),
    appType: 'mpa',
    plugins: [login],
    server: { host: '127.0.0.1', port, strictPort: true, cors: false, watch: { ignored: ['**/data/**'] } },
  });
  return server.listen();
}
