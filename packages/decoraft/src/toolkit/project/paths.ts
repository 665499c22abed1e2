import { existsSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { ClassDefinition } from '../state-machine/index.js';

/** Converts the name of a script, as a stack trace has it. */
export function toPath(origin: string): string {
  return origin.startsWith('file:') ? fileURLToPath(origin) : resolve(origin);
}

/** Returns the path of `name` in a directory, or in the nearest one above it. */
export function findNearest(directory: string, name: string): string | undefined {
  if (existsSync(join(directory, name))) return join(directory, name);
  return dirname(directory) === directory ? undefined : findNearest(dirname(directory), name);
}

/** Finds a file by its path from the lock. The generated files of a class, or its build, may lie elsewhere. */
export function findProjectFile(
  { origin = '', sources = {} }: Pick<ClassDefinition, 'origin' | 'sources'>,
  name: string,
): string | undefined {
  const generated = dirname(toPath(origin));
  const ofSources = Object.keys(sources).map((source) => dirname(join(generated, source)));
  for (const directory of new Set([generated, ...ofSources, process.cwd()])) {
    const path = findNearest(directory, name);
    if (path !== undefined) return path;
  }
  return undefined;
}

/** Whether a class comes from a package of machines, which the user cannot generate. */
export function isInstalled({ origin = '' }: Pick<ClassDefinition, 'origin'>): boolean {
  return /[/\\]node_modules[/\\]/.test(origin);
}
