import { expect, it } from 'vitest';
import {
  createRefusal,
  DecoraftError,
  NO_BYTES,
  noopLogger,
  PendingWaits,
  VirtualClock,
} from '../../../src/toolkit/base/index.js';
import type { Channels } from '../../../src/toolkit/host/index.js';
import { LeaderClient } from '../../../src/toolkit/server/group/leader-client.js';

it('tries the second address although the first names an unreachable leader', async () => {
  const clock = new VirtualClock();
  const called: string[] = [];
  const call = async (address: string): Promise<Uint8Array> => {
    called.push(address);
    if (address === 'first') throw createRefusal('NotLeader', 'not here', { leaderAddress: 'unreachable' });
    if (address === 'unreachable') throw new DecoraftError('Unavailable', 'connection refused');
    return NO_BYTES;
  };
  const channels = {
    channel: async (address: string) => ({ call: () => call(address) }),
  } as unknown as Channels;
  const client = new LeaderClient({
    channels,
    clock,
    service: 2,
    waits: new PendingWaits(clock, noopLogger),
  });
  const response = client.call('join', NO_BYTES, { addresses: ['first', 'second'], timeoutMs: 1_000 });
  await expect.poll(() => (clock.advance(100), called.length)).toBeGreaterThanOrEqual(3);
  expect(called).toEqual(['first', 'unreachable', 'second']);
  await response;
});
