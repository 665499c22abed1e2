import { describe, expect, it } from 'vitest';
import { VirtualClock } from '../../../src/toolkit/base/index.js';
import { Ticker } from '../../../src/toolkit/host/common/ticker.js';

/** A clock whose timers can be delayed while time passes, as in a busy process. */
class LateClock extends VirtualClock {
  lateMs = 0;

  override monotonicMs(): number {
    return super.monotonicMs() + this.lateMs;
  }
}

function start() {
  const clock = new LateClock();
  const ticks: number[] = [];
  const pauses: number[] = [];
  const ticker = new Ticker({
    clock,
    tickMs: 50,
    maxGapMs: 500,
    tick: (count) => ticks.push(count),
    paused: (durationMs) => pauses.push(durationMs),
  });
  ticker.start();
  return { clock, ticker, ticks, pauses };
}

describe('the ticker', () => {
  it('ticks once per interval', () => {
    const { clock, ticks } = start();
    clock.advance(500);
    expect(ticks).toEqual(Array.from({ length: 10 }, () => 1));
  });

  it('catches up after late timers', () => {
    const { clock, ticks } = start();
    clock.lateMs = 120;
    clock.advance(50);
    expect(ticks).toEqual([3]);
    clock.advance(480);
    expect(ticks.reduce((sum, count) => sum + count, 0)).toBe(13);
  });

  it('reports a pause and drops its ticks', () => {
    const { clock, pauses, ticks } = start();
    clock.lateMs = 10_000;
    clock.advance(50);
    expect(pauses).toEqual([10_050]);
    expect(ticks).toEqual([]);
    clock.advance(50);
    expect(ticks).toEqual([1]);
  });

  it('counts elapsed ticks on request, before its timer fires', () => {
    const { clock, pauses, ticker, ticks } = start();
    clock.lateMs = 100;
    ticker.catchUp();
    expect(ticks).toEqual([2]);
    clock.lateMs = 1_000;
    ticker.catchUp();
    expect(pauses).toEqual([900]);
  });

  it('stops', () => {
    const { clock, ticker, ticks } = start();
    ticker.stop();
    clock.advance(1_000);
    expect(ticks).toEqual([]);
  });
});
