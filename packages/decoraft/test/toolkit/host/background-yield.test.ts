import { expect, it } from 'vitest';
import { createBackgroundYield } from '../../../src/toolkit/host/common/background-yield.js';

it.each([
  { pieceMs: 10, turnMs: 0, turns: 1 },
  { pieceMs: 10, turnMs: 5, turns: 6 },
  { pieceMs: 1, turnMs: 5, turns: 1 },
  { pieceMs: 1_000, turnMs: 5, turns: 20 },
])('after a piece of $pieceMs ms, background work leaves $turns turns of $turnMs ms', async (row) => {
  let [nowMs, turns] = [0, 0];
  const pause = createBackgroundYield({ monotonicMs: () => nowMs }, async () => {
    nowMs += row.turnMs;
    turns += 1;
  });
  for (const pieces of [1, 2]) {
    nowMs += row.pieceMs;
    await pause();
    expect(turns).toBe(pieces * row.turns);
  }
});
