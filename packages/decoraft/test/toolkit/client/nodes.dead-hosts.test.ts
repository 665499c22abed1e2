import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { VirtualClock } from '../../../src/toolkit/base/index.js';
import { NodeRouter, type Route } from '../../../src/toolkit/client/connection/nodes.js';
import type { ChannelPool } from '../../../src/toolkit/rpc/index.js';

/** A dead host neither accepts nor refuses a connection. */
function createRouter(hosts: Record<string, 'connected' | 'up' | 'refusing' | 'dead'>) {
  const clock = new VirtualClock();
  const pool = {
    peek: (address: string) => (hosts[address] === 'connected' ? {} : undefined),
    lastError: () => undefined,
    async channel(address: string) {
      if (hosts[address] === 'refusing') throw new Error('refused');
      return hosts[address] === 'dead' ? new Promise(() => undefined) : {};
    },
  };
  const afterHalfASecond = (routing: Promise<Route>) => {
    clock.advance(500);
    return Promise.race([routing, nextTurn('still connecting')]);
  };
  const nodes = new NodeRouter(Object.keys(hosts), pool as unknown as ChannelPool, clock);
  return { afterHalfASecond, hosts, nodes };
}

it('calls go through a follower while the connection to the leader hangs, and return when it opens', async () => {
  const { afterHalfASecond, hosts, nodes } = createRouter({ a: 'connected', b: 'dead' });
  nodes.noteLeader('b');
  expect(await afterHalfASecond(nodes.toLeader())).toMatchObject({ address: 'a', insteadOf: 'b' });

  hosts['b'] = 'connected';
  nodes.noteLeader('b');
  expect(await nodes.toLeader()).toEqual({ address: 'b', channel: {} });
});

it('a call reaches a restarted node while the connection to another one hangs', async () => {
  const { afterHalfASecond, hosts, nodes } = createRouter({ a: 'refusing', b: 'dead' });
  const routing = nodes.toAny();
  expect(await afterHalfASecond(routing)).toBe('still connecting');

  hosts['a'] = 'up';
  expect(await afterHalfASecond(routing)).toMatchObject({ address: 'a' });
});
