/**
 * `npm run release:examples -- [FOLDER…]`: gives each example and benchmark one release of its current code. They
 * are never deployed, so no log needs their earlier releases, which are discarded. A real project must keep them.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { globSync } from 'tinyglobby';
import { isReleased, listExamples, runDecoraft } from './examples.mjs';
import { ROOT } from './workspace.mjs';

const known = listExamples();
const folders = process.argv.length > 2 ? process.argv.slice(2) : known;
const unknown = folders.find((folder) => !known.includes(folder));
if (unknown !== undefined) {
  console.error(`release:examples: unknown folder '${unknown}'; use ${known.join(', ')}`);
  process.exit(2);
}

for (const folder of folders) {
  const cwd = join(ROOT, folder);
  const releases = globSync('{,src/}releases/*.release.ts', { cwd });
  // A discarded number stays taken, so an unchanged project keeps its release.
  if (releases.length <= 1 && (await isReleased(folder))) continue;
  console.log(`— ${folder}`);
  // The lock and the drafts would demand a migration for each changed field.
  for (const name of ['decoraft.lock.json', '.decoraft'])
    rmSync(join(cwd, name), { recursive: true, force: true });
  await runDecoraft(folder, releases.length > 0 ? ['release', '--discard', ...releases] : ['release']);
}
