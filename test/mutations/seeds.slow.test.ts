import { simulate } from 'decoraft/testing';
import { describe, expect, test } from 'vitest';
import { SEED, seeds } from '../support/seeds.js';
import { type Theme, THEMES } from './world/themes.js';
import { createWorld } from './world/world.js';

/** Themes with placed groups cost more: one runs below, and `test/split/` runs those with splits. */
const PLAIN_THEMES = (Object.keys(THEMES) as Theme[]).filter((theme) => !THEMES[theme].placed);

// These seeds guard no particular fix. If one fails, write a scenario and a mutation for its bug.
describe.each(seeds(1, SEED))('seed %i', (seed) => {
  test.each(PLAIN_THEMES)('passes all checks of the theme %s', async (theme) => {
    const world = createWorld(theme, seed + 1_000 * PLAIN_THEMES.indexOf(theme));
    const { operations } = await simulate({ ...world, durationMs: 2_000 });
    expect(operations.returned).toBeGreaterThan(0);
  });
});

test('a group moves under faults, and clients behind one node lose nothing', async () => {
  const { moves } = await simulate({ ...createWorld('relays', 6), durationMs: 8_000 });
  expect(moves).toBeGreaterThan(0);
});
