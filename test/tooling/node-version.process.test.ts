import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';

const ROOT = new URL('../..', import.meta.url);
const LAUNCHER = 'packages/decoraft/dist/entries/bin.js';
const REFUSAL = /Decoraft needs Node\.js 26 or later, but .* is 24\.11\.0; install Node\.js 26/;

/** Runs Node.js with other values in `process.versions`. */
function runWith(versions: Readonly<Record<string, string>>, ...args: readonly string[]) {
  const setup = `Object.defineProperty(process, 'versions', { value: { ...process.versions, ...${JSON.stringify(versions)} } })`;
  const flag = `--import=data:text/javascript,${encodeURIComponent(setup)}`;
  return spawnSync(process.execPath, [flag, ...args], { cwd: ROOT, encoding: 'utf8' });
}

it('the command refuses an older Node.js in one line', () => {
  const { status, stderr } = runWith({ node: '24.11.0' }, LAUNCHER, '--version');
  expect([status, stderr.trim().split('\n')]).toEqual([1, [expect.stringMatching(REFUSAL)]]);
});

it.each(['decoraft', 'decoraft/client', 'decoraft/server'])('%s refuses an older Node.js', (entry) => {
  expect(runWith({ node: '24.11.0' }, '--eval', `import('${entry}')`).stderr).toMatch(REFUSAL);
});

it.each(['bun', 'deno'])('%s may report any version of Node.js', (runtime) => {
  const { status, stderr } = runWith(
    { node: '24.11.0', [runtime]: '2.0.0' },
    '--eval',
    `import('decoraft/client')`,
  );
  expect([status, stderr]).toEqual([0, '']);
});
