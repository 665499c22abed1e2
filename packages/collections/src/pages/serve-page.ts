/**
 * # The page of the active release
 *
 * A page contains the generated clients of one release, but a cluster may run another than its servers were built with:
 * during a deployment, a hold or the build of an index, and after a rollback. So each server adds its page to the
 * cluster, and all servers serve the one that fits.
 *
 * @module
 */
import type { Cluster } from 'decoraft/client';
import { existsSync } from 'node:fs';
import { extname } from 'node:path';
import { packFolder, type PageFile } from './archive.js';
import { PageCopies } from './page-copies.js';

/** Vite puts a hash of the content into the names of these files. */
const ASSETS = '/assets/';

/** The parts of Express that the middleware uses. */
interface Request {
  readonly method: string;
  readonly path: string;
  acceptsEncodings(encoding: string): string | false;
}

interface Response {
  set(headers: Record<string, string>): unknown;
  type(extension: string): unknown;
  send(body: Buffer): unknown;
}

type Middleware = (request: Request, response: Response, next: () => void) => Promise<void>;

/**
 * Returns middleware for Express 5 that serves the newest page which was built for the active release. A path without
 * an extension, such as `/reset`, receives `index.html`, so add it after your own routes. Files are compressed. Browsers
 * keep those in `/assets/` for a year, and check the others at each use.
 *
 * The cluster keeps the newest three builds, and the newest one of the active release and of each of the last five.
 *
 * @param cluster A connection with the secret, or with the role `decoraft:backend`.
 * @param machine The name of a `Pages` machine, which belongs to this page alone.
 * @param folder The output of `vite build` with the plugin of `@decoraft/cli/vite`, up to about 12 MiB when compressed.
 *   If it does not exist, as in development, the server adds no page.
 * @throws DecoraftError `InvalidArgument` for a folder that is too large or was built without the plugin; `NotFound` if
 *   the nodes lack the machine; `PermissionDenied`. Other failures are logged, and the server tries again.
 */
export async function servePage(cluster: Cluster, machine: string, folder: string): Promise<Middleware> {
  const copies = new PageCopies(cluster, machine, existsSync(folder) ? packFolder(folder) : undefined);
  await copies.start();
  return async (request, response, next) => {
    if (request.method !== 'GET' && request.method !== 'HEAD') return next();
    const path = extname(request.path) === '' ? '/index.html' : decodePath(request.path);
    const isAsset = path.startsWith(ASSETS);
    // The browser may have its page from a server that has received a new build a moment before this one.
    if (isAsset && !copies.findAsset(path)) await copies.refreshed;
    const file = isAsset ? copies.findAsset(path) : copies.served.get(path);
    if (!file) return next();
    response.type(extname(path));
    response.set({ 'cache-control': isAsset ? 'public, max-age=31536000, immutable' : 'no-cache' });
    send(file, request, response);
  };
}

/** Express responds with 304 if the browser already has a file with this tag. */
function send({ bytes, gzipped, hash }: PageFile, request: Request, response: Response): void {
  const isCompressed = gzipped.length < bytes.length && request.acceptsEncodings('gzip') !== false;
  response.set({ etag: `W/"${hash}"`, vary: 'accept-encoding' });
  if (isCompressed) response.set({ 'content-encoding': 'gzip' });
  response.send(isCompressed ? gzipped : bytes);
}

function decodePath(path: string): string {
  try {
    return decodeURIComponent(path);
  } catch {
    return path;
  }
}
