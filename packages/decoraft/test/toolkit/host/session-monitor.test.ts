import { describe, expect, it } from 'vitest';
import { SessionMonitor } from '../../../src/toolkit/host/duties/session-monitor.js';
import type { SessionId } from '../../../src/toolkit/protocol/index.js';

const one = { id: 1 as SessionId, timeoutMs: 100 };
const two = { id: 2 as SessionId, timeoutMs: 500 };

describe('a leader', () => {
  it('allows sessions without a heartbeat a full timeout', () => {
    const monitor = new SessionMonitor();
    expect(monitor.expired([one, two], 10_000)).toEqual([]);
    expect(monitor.expired([one, two], 10_100)).toEqual([]);
    expect(monitor.expired([one, two], 10_101)).toEqual([1]);
  });

  it('measures the timeout from the last heartbeat', () => {
    const monitor = new SessionMonitor();
    monitor.touch(one.id, 0);
    monitor.touch(one.id, 90);
    expect(monitor.expired([one], 190)).toEqual([]);
    expect(monitor.expired([one], 191)).toEqual([1]);
  });

  it('that was elected again starts without heartbeats', () => {
    const monitor = new SessionMonitor();
    monitor.touch(one.id, 0);
    monitor.forgetAll();
    expect(monitor.expired([one], 1_000)).toEqual([]);
  });

  it('drops the heartbeats of ended and unknown sessions', () => {
    const monitor = new SessionMonitor();
    monitor.touch(99 as SessionId, 0);
    expect(monitor.expired([], 1_000)).toEqual([]);
    expect(monitor.expired([{ id: 99 as SessionId, timeoutMs: 1 }], 1_001)).toEqual([]);
  });
});
