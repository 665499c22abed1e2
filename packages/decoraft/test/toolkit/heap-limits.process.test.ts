import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';

const SOURCE = new URL('../../src/toolkit/heap/index.ts', import.meta.url).href;
const MEBIBYTE = 2 ** 20;
const PRINT_LIMITS = `import('${SOURCE}').then((heap) => console.log(JSON.stringify(heap.getHeapLimits())))`;

function run(program: string, flags: readonly string[], options = ''): unknown {
  const env = { ...process.env, NODE_OPTIONS: options };
  return JSON.parse(execFileSync(process.execPath, [...flags, '-e', program], { env, encoding: 'utf8' }));
}

const inThread = (program: string, options: object = {}): string =>
  `new worker_threads.Worker(${JSON.stringify(program)}, ${JSON.stringify({ eval: true, ...options })})`;

/** Only in a thread does the engine report its default sizes. It leaves the flags out there. */
const PRINT_DEFAULTS = `console.log(JSON.stringify(require('node:worker_threads').resourceLimits))`;
const defaults = run(inThread(PRINT_DEFAULTS), []) as {
  readonly maxOldGenerationSizeMb: number;
  readonly maxYoungGenerationSizeMb: number;
};
const oldBytes = defaults.maxOldGenerationSizeMb * MEBIBYTE;
const youngBytes = defaults.maxYoungGenerationSizeMb * MEBIBYTE;

// The two results add up to the engine's total, so one right result proves the other.
it.each([
  [[], '', { oldBytes, youngBytes }],
  [['--max-semi-space-size=64'], '', { oldBytes }],
  [['--min-semi-space-size=32'], '', { oldBytes, youngBytes }],
  // A small container lowers the maximum in the same way. The images rely on the maximum to win.
  [['--min-semi-space-size=32', '--max-semi-space-size=4'], '', { oldBytes, youngBytes: 12 * MEBIBYTE }],
  [[], '--max_semi_space_size=5', { oldBytes }],
  [['--max-old-space-size=64'], '--max-old-space-size=200', { oldBytes: 64 * MEBIBYTE, youngBytes }],
  [['--max-old-space-size-percentage', '2.5'], '', { youngBytes }],
  [['--max-old-space-size=64'], '--max-old-space-size-percentage=10', { youngBytes }],
  [['--max-old-space-size-percentage=10'], '--max-semi-space-size=64', { youngBytes: 192 * MEBIBYTE }],
])('divides the heap as the engine does with %j and NODE_OPTIONS=%j', (flags, options, expected) => {
  expect(run(PRINT_LIMITS, flags, options)).toMatchObject(expected);
});

it('takes the limits of a worker thread', () => {
  const resourceLimits = { maxOldGenerationSizeMb: 100, maxYoungGenerationSizeMb: 24 };
  expect(run(inThread(PRINT_LIMITS, { resourceLimits }), [])).toEqual({
    oldBytes: 100 * MEBIBYTE,
    youngBytes: 24 * MEBIBYTE,
  });
});
