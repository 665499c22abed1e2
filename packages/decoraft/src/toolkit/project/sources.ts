import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { DecoraftError } from '../base/index.js';
import { hashSource } from '../protocol/index.js';
import type { ClassDefinition } from '../state-machine/index.js';
import { findNearest, isInstalled, toPath } from './paths.js';
import { isProduction } from './production.js';

/** Later edits do not reach a class that is loaded already. */
const checked = new WeakSet<ClassDefinition>();

/** @throws DecoraftError `SchemaMismatch` if a source of the class has changed since the generator read it. */
export function assertGenerated(definition: ClassDefinition): void {
  const { origin, sources = {}, table } = definition;
  if (origin === undefined || isInstalled(definition) || checked.has(definition)) return;
  const path = toPath(origin);
  // A bundle brings its packages along, and any compiled build may be older than the sources next to it.
  const language = /\.operations\.[cm]?([jt]s)$/.exec(path)?.[1];
  const read = (source: string): string | undefined => {
    if (!source.startsWith('.')) return language && readVersion(dirname(path), source);
    const file = join(dirname(path), source);
    return language === 'ts' && existsSync(file) ? hashSource(readFileSync(file, 'utf8')) : undefined;
  };
  const stale = Object.keys(sources).find((source) => (read(source) ?? sources[source]) !== sources[source]);
  if (stale === undefined) return void checked.add(definition);
  const subject = stale.startsWith('.') ? join(dirname(path), stale) : `the package ${stale}`;
  const command = isProduction() ? 'release' : 'generate';
  const message = `${subject} has changed since ${table.machine} was generated; run \`npx decoraft ${command}\``;
  throw new DecoraftError('SchemaMismatch', message, { data: { stale } });
}

function readVersion(directory: string, name: string): string | undefined {
  const manifest = findNearest(directory, `node_modules/${name}/package.json`);
  return manifest && (JSON.parse(readFileSync(manifest, 'utf8')) as { version?: string }).version;
}
