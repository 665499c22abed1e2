import { existsSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

/** Converts the name of a script, as a stack trace has it. */
export function toPath(origin: string): string {
  return origin.startsWith('file:') ? fileURLToPath(origin) : resolve(origin);
}

/** Returns the path of `name` in a directory, or in the nearest one above it. */
export function findNearest(directory: string, name: string): string | undefined {
  if (existsSync(join(directory, name))) return join(directory, name);
  return dirname(directory) === directory ? undefined : findNearest(dirname(directory), name);
}
