import { beforeEach, describe, expect, it } from 'vitest';
import { noopLogger, VirtualClock } from '../../../src/toolkit/base/index.js';
import { LogTimeAdvancer } from '../../../src/toolkit/host/node/log-time-advancer.js';
import type { Proposal } from '../../../src/toolkit/protocol/index.js';

class Node {
  isLeader = true;
  readonly replica = { nextDueMs: Infinity, time: 0 };
  readonly proposed: { readonly proposal: Proposal; readonly applied: PromiseWithResolvers<void> }[] = [];

  proposeOwn(proposal: Proposal): Promise<void> {
    const applied = Promise.withResolvers<void>();
    this.proposed.push({ proposal, applied });
    return applied.promise;
  }
}

const turn = () => new Promise((resolve) => setImmediate(resolve));

let clock: VirtualClock;
let node: Node;
let advancer: LogTimeAdvancer;

beforeEach(() => {
  clock = new VirtualClock(1_000);
  node = new Node();
  advancer = new LogTimeAdvancer({
    node,
    proposeOwn: (proposal) => node.proposeOwn(proposal),
    logClock: clock,
    logger: noopLogger,
  });
});

describe('a leader', () => {
  it('proposes an entry when a timer is due, and not before', () => {
    node.replica.nextDueMs = 1_050;
    advancer.maybeAdvance();
    clock.advance(49);
    advancer.maybeAdvance();
    expect(node.proposed).toEqual([]);
    clock.advance(1);
    advancer.maybeAdvance();
    expect(node.proposed.map(({ proposal }) => proposal)).toEqual([{ kind: 'advance-time' }]);
  });

  it('proposes nothing without a pending timer', () => {
    clock.advance(1e9);
    advancer.maybeAdvance();
    expect(node.proposed).toEqual([]);
  });

  it('proposes one entry at a time, and the next after it was applied or lost', async () => {
    node.replica.nextDueMs = 0;
    for (let tick = 0; tick < 5; tick++) advancer.maybeAdvance();
    expect(node.proposed.length).toBe(1);
    node.proposed[0]?.applied.resolve();
    await turn();
    advancer.maybeAdvance();
    expect(node.proposed.length).toBe(2);
    node.proposed[1]?.applied.reject(new Error('leadership was lost'));
    await turn();
    advancer.maybeAdvance();
    expect(node.proposed.length).toBe(3);
  });

  it('proposes the next entry immediately while timers are overdue', async () => {
    node.replica.nextDueMs = 900;
    node.replica.time = 1_000;
    advancer.maybeAdvance();
    node.proposed[0]?.applied.resolve();
    await turn();
    expect(node.proposed.length).toBe(2);
    // Scheduled by the last entry: it waits for the next tick, so that a repeating timer does not spin.
    node.replica.nextDueMs = 1_000;
    node.proposed[1]?.applied.resolve();
    await turn();
    expect(node.proposed.length).toBe(2);
  });
});

it('a follower proposes nothing', () => {
  node.isLeader = false;
  node.replica.nextDueMs = 0;
  advancer.maybeAdvance();
  expect(node.proposed).toEqual([]);
});
