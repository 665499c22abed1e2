import { describe, expect, test } from 'vitest';
import { scaled } from '../../../../../test/support/seeds.js';
import { Chaos, type Reached } from './support/chaos.js';

const STEPS = 3000;
const SEEDS = 400;
/** About ten election timeouts, each four times as long after split votes: see `drawElectionTimeout`. */
const TICKS_TO_HEAL = 4 * 120;

/** To run one seed: `DECORAFT_TEST_CHAOS_SEED=7`; more seeds: `DECORAFT_TEST_SCALE=20`. */
const only = process.env['DECORAFT_TEST_CHAOS_SEED'];

describe('whatever messages are lost, repeated or reordered and whatever is partitioned or crashes', () => {
  test('all facts hold after every step, and progress returns', { tags: 'sampled', timeout: 600_000 }, () => {
    const seeds =
      only === undefined ? Array.from({ length: scaled(SEEDS) }, (_, seed) => seed + 1) : [Number(only)];
    const total: Reached[] = seeds.map((seed) => {
      const chaos = new Chaos(seed);
      try {
        chaos.run(STEPS);
        return chaos.heal(TICKS_TO_HEAL);
      } catch (cause) {
        throw new Error(`seed ${seed}: ${String(cause)}`, { cause });
      }
    });
    const sum = (name: keyof Reached): number => total.reduce((all, reached) => all + reached[name], 0);
    // Make sure that the runs did something.
    expect(sum('committed')).toBeGreaterThan(20 * seeds.length);
    expect(sum('terms')).toBeGreaterThan(5 * seeds.length);
    expect(sum('reads')).toBeGreaterThan(5 * seeds.length);
    expect(sum('crashes')).toBeGreaterThan(5 * seeds.length);
    expect(sum('configurations')).toBeGreaterThan(seeds.length);
    expect(sum('installed')).toBeGreaterThan(seeds.length / 4);
    expect(sum('transfers')).toBeGreaterThan(seeds.length / 10);
  });
});
