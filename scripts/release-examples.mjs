/**
 * `npm run release:examples -- [FOLDER…]`: replaces the releases of each example and benchmark with one new
 * release. They are never deployed, so no log needs their earlier code. A real project must keep its releases.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { listExamples, runDecoraft } from './examples.mjs';
import { ROOT } from './workspace.mjs';

const HISTORY = ['decoraft.lock.json', '.decoraft', 'releases', 'src/releases', 'dist/releases'];

const known = listExamples();
const folders = process.argv.length > 2 ? process.argv.slice(2) : known;
const unknown = folders.find((folder) => !known.includes(folder));
if (unknown !== undefined) {
  console.error(`release:examples: unknown folder '${unknown}'; use ${known.join(', ')}`);
  process.exit(2);
}

for (const folder of folders) {
  console.log(folder);
  for (const path of HISTORY) rmSync(join(ROOT, folder, path), { recursive: true, force: true });
  await runDecoraft(folder, ['release']);
}
