import { expect, it } from 'vitest';
import { runBlackBox } from './black-box.js';
import { SEED } from '../../support/seeds.js';

const MINUTES = Number(process.env['DECORAFT_TEST_BLACKBOX_MINUTES'] ?? 0.25);
const IS_LONG = process.env['DECORAFT_TEST_BLACKBOX_MINUTES'] !== undefined;
const MINUTE_MS = 60_000;

// The seed determines only the plan. The timing of processes varies.
it(
  `loses nothing, repeats nothing and returns no stale reads during ${MINUTES} minutes of killed and paused processes and network faults`,
  { tags: 'long', timeout: MINUTES * MINUTE_MS + 10 * MINUTE_MS },
  async () => {
    const report = await runBlackBox({
      seed: SEED,
      forMs: MINUTES * MINUTE_MS,
      clients: IS_LONG ? 16 : 6,
      clientProcesses: 2,
      isKept: IS_LONG,
    });
    console.log(report.lines.join('\n'));
    if (process.env['DECORAFT_TEST_BLACKBOX_LOG'] !== undefined) console.log(report.output);
    if (report.violations.length > 0) {
      throw new Error(
        [`seed ${SEED}:`, ...report.violations, 'What happened:', ...report.faultLog, report.output].join(
          '\n',
        ),
      );
    }
    expect(report.commandsDone).toBeGreaterThan(30);
  },
);
