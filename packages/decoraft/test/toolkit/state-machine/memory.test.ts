import { expect, it } from 'vitest';
import { weighState } from '../../../src/toolkit/state-machine/fields/memory.js';

it('a hole weighs as much as undefined, also in an array with named properties', () => {
  const properties = { 1: 'text', '-1': 1, '01': 2, includes: 3 };
  const sparse = Object.assign([], properties, { length: 100 });
  const dense = Object.assign(Array.from({ length: 100 }), properties);
  expect(weighState(sparse)).toBe(weighState(dense));
});
