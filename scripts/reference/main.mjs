/**
 * Writes the pages of `docs/reference/` that follow from docstrings, tables of defaults and help texts. It reads
 * the build, so build first. With `--check`, it writes nothing, and fails if a page is stale.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../workspace.mjs';
import { emitCommandLine } from './command-line.mjs';
import { emitEntryPoints } from './entry-points.mjs';
import { emitErrors } from './errors.mjs';
import { emitMetrics } from './metrics.mjs';
import { emitOptions } from './options.mjs';

const COMMAND = 'npm run build && node scripts/reference/main.mjs';
const HEADER = `<!-- Generated from the source by \`${COMMAND}\`. Do not edit. -->`;

/** Each function returns the headings, paragraphs and tables of its page. */
const PAGES = {
  'command-line': emitCommandLine,
  'entry-points': emitEntryPoints,
  errors: emitErrors,
  metrics: emitMetrics,
  options: emitOptions,
};

for (const [name, emit] of Object.entries(PAGES)) {
  const path = `docs/reference/${name}.md`;
  const text = `${[HEADER, ...(await emit())].filter(Boolean).join('\n\n')}\n`;
  if (!process.argv.includes('--check')) writeFileSync(join(ROOT, path), text);
  else if (readFileSync(join(ROOT, path), 'utf8') !== text) {
    console.error(`${path} is stale; run \`${COMMAND}\``);
    process.exitCode = 1;
  }
}
