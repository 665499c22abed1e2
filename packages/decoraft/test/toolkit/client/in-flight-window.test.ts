import { describe, expect, it } from 'vitest';
import { parseOptions } from '../../../src/toolkit/base/index.js';
import { InFlightWindow, WINDOW } from '../../../src/toolkit/client/commands/in-flight-window.js';

const LIMITS = {
  maxInFlight: 8,
  maxInFlightBytes: 100,
  maxOpen: 10,
  maxOpenBytes: 1_000,
};

it('a window halves the commands in flight on overload and grows by eight per window of replies', () => {
  const window = new InFlightWindow(LIMITS);
  const widths: number[] = [];
  for (const inFlight of [8, 4, 2, 1, 0]) {
    window.shrink(inFlight);
    widths.push(window.width);
  }
  expect(widths).toEqual([4, 2, 1, 1, 1]);
  for (let replies = 0; replies < 20; replies++) window.grow();
  expect(window.width).toBe(8);
  window.shrink(6);
  expect(window.width).toBe(3);
  const wide = new InFlightWindow({ ...LIMITS, maxInFlight: 1_000 });
  wide.shrink(1_000);
  for (let replies = 0; replies < 500; replies++) wide.grow();
  expect(wide.width).toBe(507);
});

it.each([
  ['nothing is in flight', 0, 0, true],
  ['one command fewer than its width is in flight', 7, 0, true],
  ['as many commands as its width are in flight', 8, 0, false],
  ['fewer bytes than the limit are in flight', 1, 99, true],
  ['as many bytes as the limit are in flight', 1, 100, false],
])('has room for another command if %s', (_, inFlight, bytes, hasRoom) => {
  expect(new InFlightWindow(LIMITS).hasRoom(inFlight, bytes)).toBe(hasRoom);
});

describe('a window admits', () => {
  it('as many commands as its limit, and another for each settled one', () => {
    const window = new InFlightWindow(LIMITS);
    for (let count = 0; count < 10; count++) expect(window.tryOpen(1)).toBe(true);
    expect(window.tryOpen(1)).toBe(false);
    window.close(1);
    expect([window.tryOpen(1), window.tryOpen(1)]).toEqual([true, false]);
  });

  it('as many bytes as its limit, and a command of any size if no other is pending', () => {
    const window = new InFlightWindow(LIMITS);
    expect([window.tryOpen(900), window.tryOpen(101), window.tryOpen(100)]).toEqual([true, false, true]);
    for (const bytes of [900, 100]) window.close(bytes);
    expect([window.tryOpen(5_000), window.tryOpen(1)]).toEqual([true, false]);
  });
});

it.each<[Record<string, unknown>, string]>([
  [{ maxOpen: 0 }, 'window: maxOpen must be an integer of at least 1, got 0'],
  [{ maxOpenBytes: Infinity }, 'window: maxOpenBytes must be an integer of at least 1, got Infinity'],
  [{ limit: 5 }, 'window: unknown option limit; use maxOpen'],
])('invalid limits are rejected: %o', (given, message) => {
  expect(() => parseOptions('window', WINDOW, given)).toThrow(message);
});
