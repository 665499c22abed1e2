/**
 * `npm run drill -- crash --rounds 500 [--seed N]`: runs `test/toolkit/storage/crash.process.test.ts` longer than
 * `npm test -- faults`. It kills real processes at random moments under load and checks their disks. Prints progress
 * every ten rounds and stops at the first violation.
 */
import { spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const { rounds, seed = String(randomInt(2 ** 31)) } = parseOrExit();
const env = { ...process.env, DECORAFT_TEST_CRASH_ROUNDS: rounds, DECORAFT_TEST_SEED: seed };
const command = 'npx vitest run test/toolkit/storage/crash.process.test.ts';
const { status } = spawnSync(command, { cwd: root, env, shell: true, stdio: 'inherit' });
process.exitCode = status ?? 1;

function parseOrExit() {
  try {
    const { values } = parseArgs({
      options: { rounds: { type: 'string', default: '500' }, seed: { type: 'string' } },
    });
    for (const [name, text] of Object.entries(values)) {
      if (!/^\d{1,10}$/.test(text) || (name === 'rounds' && Number(text) === 0)) {
        throw new Error(
          `--${name} must be an integer from ${name === 'rounds' ? 1 : 0} to 9999999999, got '${text}'`,
        );
      }
    }
    return values;
  } catch (error) {
    console.error(`crash: ${error.message}`);
    return process.exit(2);
  }
}
