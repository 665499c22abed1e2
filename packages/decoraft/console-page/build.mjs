/**
 * Bundles this folder into one HTML document, and writes it as the module `dist/features/console/bundle.js`. Runs
 * after the compiler.
 */
import { transform } from 'esbuild';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { build } from 'rolldown';

const TARGET = new URL('../dist/features/console/bundle.js', import.meta.url);

const read = (path, base = import.meta.url) => readFileSync(new URL(path, base), 'utf8');
const toSource = (text) => `'sha256-${createHash('sha256').update(text).digest('base64')}'`;

/** The page imports the sources of layers, and bundles what the compiler has made of them. */
const builtLayers = {
  name: 'built-layers',
  resolveId(source, importer) {
    return source.includes('../src/') ? this.resolve(source.replace('/src/', '/dist/'), importer) : null;
  },
};

const { output } = await build({
  cwd: import.meta.dirname,
  input: 'main.tsx',
  write: false,
  tsconfig: false,
  plugins: [builtLayers],
  transform: { jsx: { runtime: 'automatic', importSource: 'preact' } },
  output: { minify: true },
});
const [{ code: script }] = output;
const { code: style } = await transform(read('style.css'), { loader: 'css', minify: true });
const html = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Decoraft console</title>
<link rel="icon" href="data:image/svg+xml,${encodeURIComponent(read('icon.svg'))}">
<script type="module">${script}</script>
<style>${style}</style>
<body><noscript>The console needs JavaScript.</noscript><div id="app"></div>`;

const policy = [
  "default-src 'none'",
  `script-src ${toSource(script)}`,
  `style-src ${toSource(style)}`,
  "connect-src 'self'",
  'img-src data:',
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
].join('; ');

const text = `/*! Contains Preact.\n${read('LICENSE', import.meta.resolve('preact/package.json'))}*/
export const policy = ${JSON.stringify(policy)};
export const html = ${JSON.stringify(html)};
export const compressed = Buffer.from('${gzipSync(html).toString('base64')}', 'base64');
`;
// The `npm pack` of npm 10 always builds, while other tests may load this file.
if (!existsSync(TARGET) || read(TARGET) !== text) writeFileSync(TARGET, text);
