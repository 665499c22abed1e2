/** Checks the output of `scripts/bundle.mjs`. */
import { DecoraftError as PublicError } from 'decoraft/client';
import { DecoraftError as InternalError } from 'decoraft/internal/base';
import { Files, ShardWeights } from 'decoraft/server';
import { readFileSync } from 'node:fs';
import { SourceMap, type SourceMapPayload } from 'node:module';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { globSync } from 'tinyglobby';
import { expect, it } from 'vitest';
import { DecoraftError } from '../../packages/decoraft/src/toolkit/base/errors.js';
import { runWatchdog } from '../../packages/decoraft/src/toolkit/sandbox/watchdog-thread.js';

const BUILT = fileURLToPath(new URL('../../packages/decoraft/dist/bundled/', import.meta.url));
const STATIC_IMPORT = /^import (?:.* from )?"(\..*)";$/gm;
const DYNAMIC_IMPORT = /\bimport\("(\.[^"]*)"\)/g;

const files = globSync('**/*.js', { cwd: BUILT }).map((path) => join(BUILT, path));
const read = (path: string): string => readFileSync(path, 'utf8');

function listImports(file: string, pattern: RegExp): readonly string[] {
  return Array.from(read(file).matchAll(pattern), ([, path = '']) => resolve(dirname(file), path));
}

function listLoaded(entry: string): readonly string[] {
  const loaded = new Set([join(BUILT, entry)]);
  for (const file of loaded) for (const next of listImports(file, STATIC_IMPORT)) loaded.add(next);
  return [...loaded];
}

it('each module exists once, however it is imported', () => {
  const modules = files.flatMap((file) => read(file).match(/^\/\/ dist\/.*/gm) ?? []);
  expect(modules.length).toBeGreaterThan(500);
  expect(new Set(modules).size).toBe(modules.length);
  expect(PublicError).toBe(DecoraftError);
  expect(InternalError).toBe(DecoraftError);
});

it('the chunks import neither single modules nor files that are not shipped', () => {
  const imported = [STATIC_IMPORT, DYNAMIC_IMPORT].flatMap((pattern) =>
    files.flatMap((file) => listImports(file, pattern)),
  );
  expect(imported.filter((path) => !files.includes(path))).toEqual([
    join(BUILT, '../features/console/bundle.js'),
  ]);
});

it('a node loads few files, and a client loads no server code', () => {
  const server = listLoaded('entries/server.js');
  // Each feature has a chunk, so that a node that is assembled by hand loads only its own.
  expect(server.length).toBeLessThan(25);
  expect(server).toContain(join(BUILT, 'chunks/server.js'));
  expect(server).not.toContain(join(BUILT, 'chunks/testing.js'));
  expect(listLoaded('entries/client.js').filter((path) => /(?:machines|server)\.js$/.test(path))).toEqual([]);
});

it('the scheduler, which is assembled by hand, loads no feature but the membership', () => {
  const entries = ['parts', 'index', 'generated-server'];
  const loaded = entries.flatMap((entry) => listLoaded(`entries/${entry}.js`));
  const features = loaded.flatMap((file) => read(file).match(/(?<=^\/\/ dist\/features\/)\w+/gm) ?? []);
  expect(new Set(features)).toEqual(new Set(['membership']));
});

it('no large file has an import(), for which tsx would rewrite it at every start', () => {
  const large = listLoaded('entries/server.js').filter((file) => read(file).length > 200_000);
  expect(large).toContain(join(BUILT, 'chunks/server.js'));
  expect(large.filter((file) => /\bimport\(/.test(read(file)))).toEqual([]);
});

it('no file uses import.meta, which Jest cannot convert to CommonJS', () => {
  expect(files.filter((file) => read(file).includes('import.meta'))).toEqual([]);
});

it('classes keep their names, although their generated files declare the same ones', () => {
  expect([Files.name, ShardWeights.name]).toEqual(['Files', 'ShardWeights']);
});

it('the watchdog, which its thread runs as text, needs no helper of the bundler', () => {
  expect(runWatchdog.toString()).not.toMatch(/\b__\w+\(/);
});

it('the bundlers of users still find the comments that make them leave out RocksDB', () => {
  const comments = read(join(BUILT, 'chunks/loaders.js')).match(/webpackIgnore|@vite-ignore/g);
  expect(new Set(comments).size).toBe(2);
});

it('source maps lead to the line in the TypeScript file', () => {
  const chunk = join(BUILT, 'chunks/server.js');
  const lines = read(chunk).split('\n');
  const line = lines.findIndex((text) => text.includes('function startNode('));
  const map = new SourceMap(JSON.parse(read(`${chunk}.map`)) as SourceMapPayload);
  const entry = map.findEntry(line, lines[line]!.indexOf('startNode'));
  if (!('originalSource' in entry)) throw new Error('the map has no entry for startNode');
  expect(entry.originalSource).toMatch(/\.ts$/);
  const source = read(resolve(dirname(chunk), entry.originalSource)).split('\n');
  expect(source[entry.originalLine]).toContain('function startNode');
});
