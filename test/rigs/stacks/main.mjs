/**
 * `npm run stacks [-- NAME…]`: runs the tests in `NAME/check.mjs`, or in all
 * folders. They install frameworks and runtimes in temporary folders, which takes minutes, so they are not
 * part of `test:all`.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe } from 'node:test';

const known = readdirSync(import.meta.dirname).filter((name) =>
  existsSync(join(import.meta.dirname, name, 'check.mjs')),
);
const names = process.argv.length > 2 ? process.argv.slice(2) : known;
const unknown = names.find((name) => !known.includes(name));
if (unknown !== undefined) {
  console.error(`stacks: unknown stack '${unknown}'; use ${known.join(', ')}`);
  process.exit(2);
}

// Ctrl+C would skip the listeners of `exit`, which also stop the servers of the projects.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

for (const name of names) await describe(name, () => import(`./${name}/check.mjs`));
