import { describe, expect, it } from 'vitest';
import { parseEntries, lostGuards, read, unguarded } from './support/guards.js';

const upTo = (last: number): readonly number[] => Array.from({ length: last }, (_, at) => at + 1);

/** Promises that are implemented. */
const BUILT = [...upTo(15), 17, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31, 32, 36, 37];

const entries = parseEntries(read('test/PROMISES.md'));

describe('the list of promises', () => {
  it('has every promise once, in order', () => {
    expect(entries.map(({ point }) => point)).toEqual(BUILT.map((point) => `P${point}`));
  });

  it('has only valid lines', () => {
    expect(entries.flatMap(({ odd }) => odd)).toEqual([]);
  });

  it('names a test for every promise', () => {
    expect(unguarded(entries)).toEqual([]);
  });

  it('names only tests that exist', () => {
    expect(lostGuards(entries)).toEqual([]);
  });
});
