import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { hash32, sleep, seededRandom, stableHash, VirtualClock } from '../../../src/toolkit/base/index.js';

describe('stable ids', () => {
  it.each([
    ['', 2_872_998_923],
    ['set', 2_594_095_023],
    ['onKeyInserted', 2_630_008_502],
  ])('the id of %j never changes between releases', (name, id) => {
    expect(stableHash(name)).toBe(id);
  });

  it('are computed from the UTF-8 bytes of any text', async () => {
    const naive = (name: string): number => {
      let hash = hash32(new TextEncoder().encode(name));
      hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
      hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
      return (hash ^ (hash >>> 16)) >>> 0;
    };
    const names = fc.oneof(fc.string(), fc.string({ unit: 'binary' }));
    await fc.assert(fc.property(names, (name) => stableHash(name) === naive(name)));
  });
});

describe('a virtual clock', () => {
  it('fires timers in order, each at its due time', () => {
    const clock = new VirtualClock(100);
    const fired: [string, number][] = [];
    const note = (name: string) => () => fired.push([name, clock.now()]);
    clock.after(20, note('second'));
    clock.after(10, note('first'));
    clock.after(30, note('never')).cancel();
    clock.after(50, note('later'));
    clock.advance(40);
    expect(fired).toEqual([
      ['first', 110],
      ['second', 120],
    ]);
    expect(clock.now()).toBe(140);
  });

  it('fires a timer that another timer set', () => {
    const clock = new VirtualClock();
    let fired = 0;
    clock.after(10, () => clock.after(10, () => fired++));
    clock.advance(20);
    expect(fired).toBe(1);
  });

  it('ends a pause at its due time, not earlier', async () => {
    const clock = new VirtualClock();
    let isEnded = false;
    const paused = sleep(clock, 20).then(() => (isEnded = true));
    clock.advance(19);
    await Promise.resolve();
    expect(isEnded).toBe(false);
    clock.advance(1);
    await paused;
    expect(isEnded).toBe(true);
  });
});

describe('seeded randomness', () => {
  it('repeats for the same seed, differs for another seed, and stays in [0, 1)', () => {
    const draw = (seed: number): readonly number[] => {
      const random = seededRandom(seed);
      return Array.from({ length: 1_000 }, () => random());
    };
    expect(draw(1)).toEqual(draw(1));
    expect(draw(1)).not.toEqual(draw(2));
    expect(draw(3).every((value) => value >= 0 && value < 1)).toBe(true);
  });
});
