import { readFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import { extname, join, normalize } from 'node:path';

/** The page may run its own scripts, and connect to servers on this machine. */
const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; connect-src 'self' ws://127.0.0.1:*; form-action 'none'";

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
};

export interface PageServerOptions {
  readonly port: number;
  /** Directory of the bundled page. */
  readonly directory: string;
  /** Addresses of the cluster. The page loads them from `/cluster.json`. */
  readonly addresses: readonly string[];
}

export function startPageServer({ addresses, directory, port }: PageServerOptions): Promise<Server> {
  const server = createServer((request, response) => {
    // Unlike `new URL`, `URL.parse` does not throw for a path such as `//`.
    const pathname = URL.parse(request.url ?? '/', 'http://localhost')?.pathname ?? '';
    const answer = (status: number, type: string, body: string | Uint8Array): void => {
      response.writeHead(status, {
        'content-type': type,
        'content-security-policy': POLICY,
        'x-content-type-options': 'nosniff',
      });
      response.end(body);
    };
    if (pathname === '/cluster.json') return answer(200, 'application/json', JSON.stringify(addresses));
    const type = TYPES[extname(pathname === '/' ? '/index.html' : pathname)];
    // URL paths contain no `..` segments, so the normalized path stays below the directory.
    const path = join(directory, normalize(pathname === '/' ? '/index.html' : pathname));
    if (type === undefined) return answer(404, 'text/plain', 'not found');
    readFile(path).then(
      (bytes) => answer(200, type, bytes),
      () => answer(404, 'text/plain', 'not found'),
    );
    return undefined;
  });
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen(port, '127.0.0.1', () => resolve(server));
  });
}
