import { expect, it } from 'vitest';
import { VirtualClock } from '../../../src/toolkit/base/index.js';
import { BootClock } from '../../../src/toolkit/host/common/boot-clock.js';

const HOUR_MS = 3_600_000;

class Host extends VirtualClock {
  sleptMs = 0;
  errorMs = 0;
  readCount = 0;
  readonly boot: BootClock = new BootClock(this, () => {
    this.readCount += 1;
    return 77_000 + this.monotonicMs() + this.sleptMs;
  });

  override now(): number {
    return 100 * HOUR_MS + super.now() + this.sleptMs + this.errorMs;
  }
}

it('counts each sleep once, and reads the uptime only then', () => {
  const host = new Host();
  for (const hours of [8, 16]) {
    host.sleptMs += 8 * HOUR_MS;
    expect([host.boot.monotonicMs(), host.boot.monotonicMs()]).toEqual([hours * HOUR_MS, hours * HOUR_MS]);
  }
  host.advance(5);
  expect([host.boot.monotonicMs(), host.readCount]).toEqual([16 * HOUR_MS + 5, 3]);
});

it.each([HOUR_MS, -HOUR_MS])('ignores a wall clock that is set by %i ms, also around a sleep', (errorMs) => {
  const host = new Host();
  host.errorMs = errorMs;
  expect(host.boot.monotonicMs()).toBe(0);
  host.sleptMs = 2 * HOUR_MS;
  expect(host.boot.monotonicMs()).toBe(2 * HOUR_MS);
  host.errorMs = 0;
  expect(host.boot.monotonicMs()).toBe(2 * HOUR_MS);
});

it('never counts more than the sleep, if the wall clock is wrong after it', () => {
  const host = new Host();
  host.sleptMs = HOUR_MS;
  host.errorMs = 50 * HOUR_MS;
  expect(host.boot.monotonicMs()).toBe(HOUR_MS);
});
