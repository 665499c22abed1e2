import { resolve } from 'node:path';
import { normalize } from 'pathe';

/**
 * Returns the absolute path, with slashes, for a path that the user has typed. The `resolve` of pathe would turn
 * the network share `\\server\backups` into the local folder `/server/backups`.
 */
export function resolveArgument(cwd: string, path: string): string {
  return normalize(resolve(cwd, path));
}
