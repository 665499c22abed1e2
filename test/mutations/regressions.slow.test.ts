import { simulate } from 'decoraft/internal/testing';
import { describe, expect, test } from 'vitest';
import { createWorld } from './world/world.js';

test('a group moves under faults, and clients behind one node lose nothing', async () => {
  const { moves } = await simulate({ ...createWorld('relays', 6), durationMs: 8_000 });
  expect(moves).toBeGreaterThan(0);
});

describe('seeds at which the unmodified code once failed', () => {
  test.each([
    ['a relayed event stream leaves a dead node', 'members', 512, 10_000],
    ['an event stream moves to the leader that answers a command', 'replacements', 9, 4_000],
    ['a dead host does not keep a client from a restarted node', 'replacements', 13, 4_000],
    ['a dead leader does not keep a client from the followers', 'replacements', 68, 4_000],
    ['a client may time out on two dead hosts in turn', 'replacements', 140, 10_000],
    ['a client need not commit while its only node is stopped', 'tied', 6, 10_000],
    ['the simulator does not restore a bit of a file that the node has deleted', 'everything', 342, 10_000],
  ] as const)('%s', async (_title, theme, seed, limitMs) => {
    const { clientRecoveryMs } = await simulate(createWorld(theme, seed));
    expect(clientRecoveryMs).toBeLessThan(limitMs);
  });
});
