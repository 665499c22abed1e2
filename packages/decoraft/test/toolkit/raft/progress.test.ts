import { describe, expect, test } from 'vitest';
import { toIndex } from '../../../src/toolkit/raft/index.js';
import { Progress } from '../../../src/toolkit/raft/progress.js';

const LIMITS = { maxMessages: 2, maxBytes: 10 };
const at = toIndex;

/** A peer in `replicate` that matches up to 5. */
function replicating(): Progress {
  const progress = new Progress(at(6), LIMITS);
  progress.acknowledge(at(5), at(1));
  return progress;
}

describe('in probe', () => {
  test('one request is in flight at a time', () => {
    const progress = new Progress(at(1), LIMITS);
    expect(progress.needsAppend(at(3), at(0))).toBe(true);
    progress.recordSent(3, 3, at(0));
    expect(progress.needsAppend(at(9), at(0))).toBe(false);
    expect(progress.next).toBe(1);
  });

  test('a rejection moves next back to just after the hint, never to match or below', () => {
    const progress = new Progress(at(10), LIMITS);
    expect(progress.reject(at(9), at(4))).toBe(true);
    expect(progress.next).toBe(5);
    expect(progress.reject(at(4), at(9))).toBe(true);
    expect(progress.next).toBe(4);
    progress.acknowledge(at(3), at(1));
    progress.becomeProbe();
    expect(progress.reject(at(3), at(0))).toBe(false);
    expect(progress.next).toBe(4);
  });

  test('every rejection moves further back, so that the search ends (C20)', () => {
    const progress = new Progress(at(10), LIMITS);
    for (let next = 10; next > 1; next--) {
      expect(progress.next).toBe(next);
      // The worst hint, which skips nothing.
      expect(progress.reject(at(next - 1), at(next - 1))).toBe(true);
    }
    expect(progress.next).toBe(1);
  });

  test('the rejection of an old request is ignored', () => {
    const progress = new Progress(at(10), LIMITS);
    expect(progress.reject(at(8), at(2))).toBe(false);
    expect(progress.next).toBe(10);
  });

  test('an acknowledgement starts pipelining, even if it only repeats the match', () => {
    const progress = new Progress(at(10), LIMITS);
    expect(progress.acknowledge(at(4), at(1))).toBe(true);
    expect([progress.state, progress.match, progress.next]).toEqual(['replicate', 4, 5]);
    progress.becomeProbe();
    expect(progress.acknowledge(at(4), at(1))).toBe(false);
    expect(progress.state).toBe('replicate');
  });
});

describe('in replicate', () => {
  test('next runs ahead of the responses, until the window is full by messages', () => {
    const progress = replicating();
    progress.recordSent(2, 1, at(0));
    expect(progress.next).toBe(8);
    expect(progress.needsAppend(at(20), at(0))).toBe(true);
    progress.recordSent(3, 1, at(0));
    expect(progress.next).toBe(11);
    expect(progress.needsAppend(at(20), at(0))).toBe(false);
    progress.acknowledge(at(7), at(1));
    expect(progress.needsAppend(at(20), at(0))).toBe(true);
  });

  test('with a full window, not even a new commit index is sent', () => {
    const progress = replicating();
    progress.recordSent(1, 10, at(0));
    expect(progress.needsAppend(at(20), at(5))).toBe(false);
  });

  test('a response to the first of many requests does not change next', () => {
    const progress = replicating();
    progress.recordSent(2, 1, at(0));
    progress.recordSent(3, 1, at(0));
    progress.acknowledge(at(7), at(1));
    expect([progress.match, progress.next]).toEqual([7, 11]);
  });

  test('or by bytes', () => {
    const progress = replicating();
    progress.recordSent(1, 10, at(0));
    expect(progress.needsAppend(at(20), at(0))).toBe(false);
    progress.acknowledge(at(6), at(1));
    expect(progress.needsAppend(at(20), at(0))).toBe(true);
  });

  test('with a full window, a heartbeat response allows one empty request (C19)', () => {
    const progress = replicating();
    progress.recordSent(1, 10, at(0));
    progress.resume();
    progress.probeIsDue = true;
    expect(progress.needsAppend(at(20), at(0))).toBe(true);
    expect(progress.canSendEntries).toBe(false);
    progress.recordSent(0, 0, at(0));
    expect(progress.needsAppend(at(20), at(0))).toBe(false);
  });

  test('a rejection leads back to probe, just after the match', () => {
    const progress = replicating();
    progress.recordSent(4, 1, at(0));
    expect(progress.reject(at(9), at(9))).toBe(true);
    expect([progress.state, progress.next]).toEqual(['probe', 6]);
    expect(progress.inflights.count).toBe(0);
  });

  test('a rejection below the match is ignored', () => {
    const progress = replicating();
    expect(progress.reject(at(5), at(0))).toBe(false);
    expect(progress.state).toBe('replicate');
  });

  test('a new commit index is sent once in its own request, and never above the entries sent', () => {
    const progress = replicating();
    expect(progress.needsAppend(at(5), at(3))).toBe(true);
    progress.recordSent(0, 0, at(3));
    expect(progress.needsAppend(at(5), at(3))).toBe(false);
    expect(progress.needsAppend(at(5), at(4))).toBe(true);
    progress.recordSent(0, 0, at(5));
    expect(progress.needsAppend(at(5), at(9))).toBe(false);
  });

  test('reordered acknowledgements never decrease match or next', () => {
    const progress = replicating();
    progress.recordSent(5, 1, at(0));
    expect(progress.acknowledge(at(10), at(1))).toBe(true);
    expect(progress.acknowledge(at(7), at(1))).toBe(false);
    expect([progress.match, progress.next]).toEqual([10, 11]);
  });
});
