import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { VirtualClock } from '../../../src/toolkit/base/index.js';
import {
  ClientHandshakeQueue,
  ServerHandshakeQueue,
} from '../../../src/toolkit/rpc/security/handshake-queues.js';

it('a server starts one handshake per turn, the newest first, and none that was removed', async () => {
  const queue = new ServerHandshakeQueue(new VirtualClock());
  const started: number[] = [];
  const removers = [0, 1, 2, 3].map((id) => queue.add(() => started.push(id)));
  await nextTurn();
  expect(started).toEqual([3]);
  for (const id of [1, 3]) removers[id]?.();
  for (let turn = 0; turn < 3; turn++) await nextTurn();
  expect(started).toEqual([3, 2, 0]);
});

it('a server accepts connections first, but a flood of them cannot stop handshakes', async () => {
  const clock = new VirtualClock();
  const queue = new ServerHandshakeQueue(clock);
  const start = vi.fn();
  queue.add(start);
  for (let turn = 0; turn < 10; turn++) {
    expect(start).not.toHaveBeenCalled();
    queue.noteAccepted();
    clock.advance(10);
    await nextTurn();
  }
  expect(start).toHaveBeenCalledOnce();
});

it('a client runs 16 handshakes per address, then the newest first, and none that was cancelled', async () => {
  const queue = new ClientHandshakeQueue();
  const response = Promise.withResolvers<void>();
  const started: number[] = [];
  const controllers = Array.from({ length: 20 }, () => new AbortController());
  const attempts = controllers.map(({ signal }, id) =>
    queue.run('hangs:1', signal, () => {
      started.push(id);
      return response.promise;
    }),
  );
  controllers[17]?.abort(new Error('timed out'));
  await expect(attempts[17]).rejects.toThrow('timed out');
  await queue.run('other:1', new AbortController().signal, async () => undefined);
  expect(started).toHaveLength(16);
  response.reject(new Error('reset'));
  await Promise.allSettled(attempts);
  expect(started.slice(16)).toEqual([19, 18, 16]);
});
