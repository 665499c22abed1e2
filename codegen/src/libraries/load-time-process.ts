/**
 * The program that `load-time.ts` starts. It loads one bundle many times, as the calls of a node would, and prints the
 * milliseconds for each. The bundle gets no module that does I/O, and its callbacks never run.
 */
import { readFileSync, writeSync } from 'node:fs';
import { createRequire } from 'node:module';

const ROUNDS = 3;
const LOADS_PER_ROUND = 12;
const PURE_MODULES = /^(?:node:)?(?:assert|buffer|crypto|events|path|stream|string_decoder|url|util)$/;

const code = readFileSync(0, 'utf8');
// oxlint-disable-next-line typescript/no-implied-eval -- Running the bundle is the purpose of this process.
const run = new Function('$$exports', '$$meta', 'require', code);
const requireBuiltIn = createRequire(import.meta.url);
const requirePure = (name: string): unknown => (PURE_MODULES.test(name) ? requireBuiltIn(name) : {});

/** Counts CPU time, which includes the collection of garbage, and hardly depends on other work of the computer. */
function measureLoadMs(): number {
  const start = process.cpuUsage();
  for (let count = 0; count < LOADS_PER_ROUND; count++) run({}, import.meta, requirePure);
  const { system, user } = process.cpuUsage(start);
  return (system + user) / 1_000 / LOADS_PER_ROUND;
}

// The first round includes the compilation of the bundle.
const loadMs = Math.min(...Array.from({ length: ROUNDS }, measureLoadMs));
writeSync(1, `\n${loadMs}`);
process.exit();
