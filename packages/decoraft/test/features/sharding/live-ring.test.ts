import { describe, expect, it } from 'vitest';
import {
  HashRing,
  LiveRing,
  type RingChange,
  type RingState,
  SLOT_COUNT,
  getSlot,
  countSlots,
} from '../../../src/features/sharding/index.js';

/** A ring whose state the test sets. */
class HandRing extends LiveRing {
  next(members: readonly string[], membership: number, weights = 0): RingState {
    this.become(getState(members, membership, weights));
    return this.state;
  }
}

function getState(members: readonly string[], membership: number, weights = 0): RingState {
  return { ring: new HashRing(members), version: { membership, weights } };
}

const start = (...members: string[]): HandRing => new HandRing(getState(members, 1));

describe('a ring that changes', () => {
  it('reports its latest versions, even if they did not change the ring', () => {
    const ring = start('a');
    expect(ring.ownerOf('k')).toEqual({ owner: 'a', version: { membership: 1, weights: 0 } });
    const before = ring.state.ring;
    ring.next(['a'], 2, 1);
    expect(ring.state.ring).toBe(before);
    expect(ring.ownersOf('k', 2)).toEqual({ owners: ['a'], version: { membership: 2, weights: 1 } });
  });

  it('notifies active listeners once per change, with the previous ring', () => {
    const ring = start('a');
    const notifications: RingChange[] = [];
    const stop = ring.onChange((change) => notifications.push(change));
    const first = ring.state;
    ring.next(['a'], 2);
    const second = ring.next(['a', 'b'], 3);
    stop();
    stop();
    ring.next(['b'], 4);
    expect(notifications).toEqual([
      { before: { ...first, version: { membership: 2, weights: 0 } }, after: second },
    ]);
  });

  it('skips a listener that an earlier listener has removed', () => {
    const ring = start('a');
    const notifications: string[] = [];
    const stops = [
      ring.onChange(() => {
        notifications.push('first');
        stops[1]?.();
      }),
      ring.onChange(() => notifications.push('second')),
    ];
    ring.next(['b'], 2);
    expect(notifications).toEqual(['first']);
  });

  it('notifies the watcher of a key only when its owner changes', () => {
    const ring = start('a', 'b');
    const key = 'k';
    const { owner = '' } = ring.ownerOf(key);
    const other = owner === 'a' ? 'b' : 'a';
    const notifications: unknown[] = [];
    ring.watchKey(key, (change) => notifications.push(change));
    ring.next([owner], 2);
    ring.next([other], 3);
    ring.next([], 4);
    expect(notifications).toEqual([
      { key, from: owner, to: other, version: { membership: 3, weights: 0 } },
      { key, from: other, to: undefined, version: { membership: 4, weights: 0 } },
    ]);
  });

  it('notifies the watcher of a range only of moves within that range', () => {
    const ring = start('a', 'b');
    const slot = getSlot('k');
    const { owner = '' } = ring.ownerOf('k');
    const notifications: unknown[] = [];
    let all = 0;
    ring.watchRange({ firstSlot: slot, lastSlot: slot }, ({ ranges }) => notifications.push(ranges));
    ring.watchRange({ firstSlot: 0, lastSlot: SLOT_COUNT - 1 }, ({ ranges }) => (all = countSlots(ranges)));
    ring.next([owner], 2);
    expect(notifications).toEqual([]);
    expect(all / SLOT_COUNT).toBeCloseTo(0.5, 1);
    ring.next(['c'], 3);
    expect(notifications).toEqual([[{ firstSlot: slot, lastSlot: slot, from: owner, to: 'c' }]]);
    expect(all).toBe(SLOT_COUNT);
  });

  it('rejects invalid listeners, keys and ranges', () => {
    const ring = start('a');
    expect(() => ring.onChange(1 as never)).toThrow(
      /^InvalidArgument: ring: listener must be a function, got number/,
    );
    expect(() => ring.watchKey(1 as never, () => undefined)).toThrow(/^InvalidArgument: .*got number/);
    expect(() => ring.watchRange({ firstSlot: 5, lastSlot: 4 }, () => undefined)).toThrow(
      /invalid slots 5 to 4/,
    );
  });
});
