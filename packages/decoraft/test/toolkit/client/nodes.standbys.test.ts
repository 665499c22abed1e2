import { expect, it, vi } from 'vitest';
import { VirtualClock } from '../../../src/toolkit/base/index.js';
import { NodeRouter } from '../../../src/toolkit/client/connection/nodes.js';
import type { ChannelPool } from '../../../src/toolkit/rpc/index.js';

function createRouter(configured: string, ...connected: string[]) {
  const open = new Set([configured, ...connected]);
  const dial = vi.fn(() => Promise.reject(new Error('refused')));
  const peek = (address: string) =>
    open.has(address) ? { closeWhenIdle: () => open.delete(address) } : undefined;
  const nodes = new NodeRouter(
    [configured],
    { peek, channel: dial } as unknown as ChannelPool,
    new VirtualClock(),
  );
  nodes.noteMembers(['a:1', 'b:1']);
  nodes.connectStandbys(['a:1', 'b:1']);
  return { dial, nodes, open };
}

it('a timeout moves calls to a standby and causes no handshake', async () => {
  const { nodes, open } = createRouter('a:1', 'b:1');
  nodes.doubtConnection(await nodes.toAny());
  nodes.noteSilent('a:1');
  expect(open).toContain('a:1');
  expect(await nodes.toAny()).toMatchObject({ address: 'b:1' });
});

it('a timeout dials the standbys that are not connected', async () => {
  const { dial, nodes } = createRouter('a:1');
  dial.mockClear();
  nodes.doubtConnection(await nodes.toAny());
  expect(dial.mock.calls).toEqual([['b:1', {}]]);
});

it('a timeout closes the only connection', async () => {
  const { nodes, open } = createRouter('a:1');
  nodes.doubtConnection(await nodes.toAny());
  expect(open.size).toBe(0);
});

it('calls do not dial a failed member while a standby is connected', async () => {
  const { dial, nodes, open } = createRouter('a:1', 'b:1');
  open.delete('a:1');
  expect(await nodes.toAny()).toMatchObject({ address: 'b:1' });
  expect(dial).not.toHaveBeenCalled();
});

it('a client that only reaches a proxy dials no member', () => {
  expect(createRouter('proxy:1').dial).not.toHaveBeenCalled();
});
