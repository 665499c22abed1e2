import { randomInt } from 'node:crypto';
import { type Random, seededRandom } from 'decoraft/internal/base';

/** How much more than usual random tests do: `DECORAFT_TEST_SCALE=20 npx vitest run packages/collections`. */
const SCALE = Number(process.env['DECORAFT_TEST_SCALE'] ?? 1);

/** The seed of tests that run once: `DECORAFT_TEST_SEED`, otherwise 1, or a new one in larger runs. */
export const SEED = Number(process.env['DECORAFT_TEST_SEED'] ?? (SCALE === 1 ? 1 : randomInt(2 ** 31)));

/** Returns a new random source that starts at {@link SEED}. */
export function createRandom(): Random {
  return seededRandom(SEED);
}

/** The share of its cases that a test with the tag `sampled` runs outside of the tier `long`. */
const SAMPLE = 1 / 10;
let share = 1;

/** Makes {@link scaled} and {@link seeds} return a sample, or all cases again. */
export function setSampling(isSampling: boolean): void {
  share = isSampling ? SAMPLE : 1;
}

/** The number of random cases to run. Only a call inside a test is sampled. */
export function scaled(count: number): number {
  return Math.ceil(count * SCALE * share);
}

/** Seeds for a randomized test, from `first` on. */
export function seeds(count: number, first = 1): readonly number[] {
  return Array.from({ length: scaled(count) }, (_, at) => first + at);
}
