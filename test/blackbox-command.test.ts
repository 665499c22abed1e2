import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';

const SCRIPT = fileURLToPath(new URL('../scripts/blackbox.mjs', import.meta.url));

it.each([
  [['--minutes', 'many'], "--minutes must be a number above 0 and up to 1440, got 'many'"],
  [['--minutes', '0'], "--minutes must be a number above 0 and up to 1440, got '0'"],
  [['--seed', '1.5'], "--seed must be an integer of at most 10 digits, got '1.5'"],
  [['--rounds', '5'], '--rounds'],
])('npm run blackbox rejects %j', (args, message) => {
  const { status, stderr } = spawnSync(process.execPath, [SCRIPT, ...args], { encoding: 'utf8' });
  expect(status).toBe(2);
  expect(stderr).toContain(message);
});
