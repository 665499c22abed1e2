import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';

const SCRIPT = fileURLToPath(new URL('../scripts/crash.mjs', import.meta.url));

it.each([
  [['--rounds', 'many'], "--rounds must be an integer from 1 to 9999999999, got 'many'"],
  [['--rounds', '0'], "--rounds must be an integer from 1 to 9999999999, got '0'"],
  [['--seed', '1.5'], "--seed must be an integer from 0 to 9999999999, got '1.5'"],
  [['--minutes', '5'], '--minutes'],
])('npm run crash rejects %j', (args, message) => {
  const { status, stderr } = spawnSync(process.execPath, [SCRIPT, ...args], { encoding: 'utf8' });
  expect(status).toBe(2);
  expect(stderr).toContain(message);
});
