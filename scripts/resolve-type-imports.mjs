/**
 * Replaces `#layer` by a relative path in the declarations of the package in the current directory. `npm
 * pack` runs it: with `"module": "commonjs"`, TypeScript 5 ignores the `imports` of a package, as it does
 * `exports`, for which the manifests have `typesVersions`.
 */
import { readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { readJson } from './workspace.mjs';

const { imports } = readJson('package.json');

for (const name of readdirSync('dist', { recursive: true }).filter((each) => each.endsWith('.d.ts'))) {
  const path = join('dist', name);
  const text = readFileSync(path, 'utf8');
  const resolved = text.replaceAll(/(?<=(?:from |import |import\()["'])#[\w/-]+/g, (layer) => {
    const target = imports[layer].default ?? imports[layer];
    return relative(dirname(path), target)
      .replaceAll(sep, '/')
      .replace(/^(?!\.)/, './');
  });
  if (resolved === text) continue;
  // Tests read these files while another test packs.
  writeFileSync(`${process.pid}.tmp`, resolved);
  renameSync(`${process.pid}.tmp`, path);
}
