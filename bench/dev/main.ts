/**
 * Measures the daily work on an application: `npm run bench -- dev [page] [classes]`. Without a name, both run.
 *
 * - `page`: the time from a saved file to the new result of a live query in Chromium.
 * - `classes`: the CPU, the heap and the lines in git of an application with 30 classes. It needs Linux.
 *
 * `--before=DIR` also measures another built clone of Decoraft, with its own starter and the same machines.
 * `--rounds=5` sets the number of saves.
 */
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { measureClasses } from './classes.js';
import { measurePage } from './page.js';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: { before: { type: 'string' }, rounds: { type: 'string', default: '5' } },
});
const rounds = Number(values.rounds);
const before = values.before === undefined ? undefined : resolve(values.before);

for (const part of positionals.length > 0 ? positionals : ['page', 'classes']) {
  if (part === 'page') await comparePage();
  else if (part === 'classes') await compareClasses();
  else throw new Error(`unknown part ${part}; use page or classes`);
}

async function comparePage(): Promise<void> {
  const seconds = await measurePage(ROOT, rounds);
  if (before === undefined) return;
  const ratio = (await measurePage(before, rounds)) / seconds;
  console.log(`The build before takes ${ratio.toFixed(1)} times as long.`);
}

async function compareClasses(): Promise<void> {
  const figures = await measureClasses(ROOT, { commandSaves: rounds, schemaSaves: rounds, deployments: 10 });
  if (before === undefined) return;
  // Each step of an older build may take a minute, and its node may never switch after the save of a schema.
  const earlier = await measureClasses(before, { commandSaves: 1, schemaSaves: 0, deployments: 1 });
  console.log('This build, as a share of the build before:');
  for (const [name, value] of earlier) console.log(`  ${name}: ${(figures.get(name)! / value).toFixed(3)}`);
}
