import { configureGlobal } from 'fast-check';

/** How much more than usual random tests do: `DECORAFT_TEST_SCALE=20 npx vitest run packages/collections`. */
const SCALE = Number(process.env['DECORAFT_TEST_SCALE'] ?? 1);

// A normal run gives the same result every time. Larger runs search with new seeds.
if (SCALE === 1) configureGlobal({ seed: 1 });

/** The number of random cases to run. */
export function scaled(count: number): number {
  return Math.ceil(count * SCALE);
}

/** Seeds for a randomized test, from `first` on. */
export function seeds(count: number, first = 1): readonly number[] {
  return Array.from({ length: scaled(count) }, (_, at) => first + at);
}
