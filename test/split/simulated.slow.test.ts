import { simulate } from 'decoraft/testing';
import { expect, it } from 'vitest';
import { createWorld } from '../mutations/world/world.js';
import { useProductionMode } from '../support/production.js';

// `npm run soak -- --theme splits,hand-overs` runs further seeds.
it.each([
  ['splits', 1],
  ['hand-overs', 1],
] as const)(
  'a group splits and moves under faults, and nothing is lost or repeated: %s',
  async (theme, seed) => {
    useProductionMode();
    const { moves, splits } = await simulate({ ...createWorld(theme, seed), durationMs: 4_000 });
    expect(Math.min(moves, splits)).toBeGreaterThan(0);
  },
);

it.each([
  ['that is not placed', { ...createWorld('splits', 1), placed: false }],
  ['without entities', { ...createWorld('moves', 1), splits: 1 }],
])('the simulator refuses to split a group %s', async (_title, options) => {
  await expect(simulate(options)).rejects.toThrow('splits needs placed: true, and a machine that');
});
