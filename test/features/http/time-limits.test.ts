import { expect, it, onTestFinished } from 'vitest';
import { Rooms } from '../../node/plain-servers/generated/operations.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { createRequest, readReply } from './support.js';

async function start() {
  const cluster = new VirtualCluster();
  onTestFinished(() => cluster.close());
  const rooms = new Rooms();
  await cluster.startNode('a', { peers: { a: 'a:1' }, services: { rooms } });
  const send = (signal: AbortSignal | null = null) =>
    cluster
      .assembled('a')
      .http.fetch(new Request(createRequest('http://localhost/api/rooms/wait', {}), { signal }));
  return { cluster, rooms, send };
}

it('a method of a service has no deadline', async () => {
  const { cluster, rooms, send } = await start();
  let remainingMs: unknown = 'not called';
  rooms.work = () => {
    ({ remainingMs } = Reflect.get(rooms, 'context'));
    return new Promise((resolve) => cluster.clock.after(45_000, resolve));
  };
  expect(await cluster.during(readReply(send()))).toMatchObject({ status: 200, body: 'done' });
  expect(remainingMs).toBeUndefined();
});

it('a method of a service is cancelled when its client disconnects', async () => {
  const { cluster, rooms, send } = await start();
  const leaving = new AbortController();
  const cancelled = Promise.withResolvers<void>();
  rooms.work = () => {
    Reflect.get(rooms, 'context').signal.addEventListener('abort', () => cancelled.resolve());
    leaving.abort();
    return cancelled.promise;
  };
  await cluster.during(Promise.all([send(leaving.signal), cancelled.promise]));
});
