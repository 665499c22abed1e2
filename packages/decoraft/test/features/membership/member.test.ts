import { describe, expect, it } from 'vitest';
import { type Clock, VirtualClock } from '../../../src/toolkit/base/index.js';
import { MemberLease } from '../../../src/features/membership/lease.js';

/** Creates a clock whose monotonic and wall time advance independently. */
function createClocks(): {
  readonly clock: Clock;
  readonly monotonic: VirtualClock;
  readonly wall: VirtualClock;
} {
  const [monotonic, wall] = [new VirtualClock(50), new VirtualClock(1_000_000)];
  const clock: Clock = {
    now: () => wall.now(),
    monotonicMs: () => monotonic.monotonicMs(),
    after: (delayMs, callback) => monotonic.after(delayMs, callback),
  };
  return { clock, monotonic, wall };
}

describe('a member lease', () => {
  it('starts when the heartbeat was sent, and is shorter than the timeout', () => {
    const { clock, monotonic, wall } = createClocks();
    const lease = new MemberLease(clock, 1_000);
    expect(lease.isValid).toBe(false);
    const sentAt = lease.now();
    for (const each of [monotonic, wall]) each.advance(600);
    lease.renew(sentAt);
    expect(lease.remainingMs).toBe(150);
    for (const each of [monotonic, wall]) each.advance(150);
    expect(lease.isValid).toBe(false);
  });

  it('is not shortened by a late acknowledgement', () => {
    const { clock, monotonic, wall } = createClocks();
    const lease = new MemberLease(clock, 1_000);
    const first = lease.now();
    for (const each of [monotonic, wall]) each.advance(100);
    lease.renew(lease.now());
    lease.renew(first);
    expect(lease.remainingMs).toBe(750);
  });

  it.each([
    ['the machine was suspended, so only the wall clock advanced', 0, 750],
    ['the wall clock was set back', 750, -10_000],
  ])('expires when %s', (_title, monotonicMs, wallMs) => {
    const { clock, monotonic, wall } = createClocks();
    const lease = new MemberLease(clock, 1_000);
    lease.renew(lease.now());
    monotonic.advance(monotonicMs);
    wall.advance(wallMs);
    expect(lease.isValid).toBe(false);
  });

  it('ends at once with end()', () => {
    const lease = new MemberLease(createClocks().clock, 1_000);
    lease.renew(lease.now());
    lease.end();
    expect(lease.isValid).toBe(false);
  });
});
