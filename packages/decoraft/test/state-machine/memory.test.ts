import { expect, it } from 'vitest';
import { weighCached, weighState } from '../../src/state-machine/fields/memory.js';

it('caches and quotas only differ in the holes of arrays', () => {
  const state = { list: ['text', new Map([[1n, new Uint8Array(9)]])] };
  const bytes = weighState(state);
  expect(weighCached(state)).toBe(bytes);
  state.list.length += 100_000;
  expect(weighState(state)).toBe(bytes);
  expect(weighCached(state)).toBeGreaterThan(800_000);
});
