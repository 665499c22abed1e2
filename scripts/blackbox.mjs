/**
 * `npm run drill -- blackbox --minutes 10 [--seed N]`: runs `test/rigs/blackbox/blackbox.process.test.ts` longer and
 * with more clients than `npm test -- faults`. It starts real processes, connects each pair through a faulty proxy,
 * and kills or pauses processes every few seconds. Prints a summary; after a violation, exits with 1 and
 * keeps disks and histories.
 */
import { spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';

const MAX_MINUTES = 24 * 60;
const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const { minutes, seed = String(randomInt(2 ** 31)) } = parseOrExit();
const env = {
  ...process.env,
  DECORAFT_TEST_BLACKBOX_MINUTES: minutes,
  DECORAFT_TEST_SEED: seed,
};
const command = 'npx vitest run test/rigs/blackbox/blackbox.process.test.ts';
const { status } = spawnSync(command, { cwd: root, env, shell: true, stdio: 'inherit' });
process.exitCode = status ?? 1;

function parseOrExit() {
  try {
    const { values } = parseArgs({
      options: { minutes: { type: 'string', default: '10' }, seed: { type: 'string' } },
    });
    const minuteCount = Number(values.minutes);
    if (!(minuteCount > 0 && minuteCount <= MAX_MINUTES)) {
      throw new Error(`--minutes must be a number above 0 and up to ${MAX_MINUTES}, got '${values.minutes}'`);
    }
    if (values.seed !== undefined && !/^\d{1,10}$/.test(values.seed)) {
      throw new Error(`--seed must be an integer of at most 10 digits, got '${values.seed}'`);
    }
    return values;
  } catch (error) {
    console.error(`blackbox: ${error.message}`);
    return process.exit(2);
  }
}
