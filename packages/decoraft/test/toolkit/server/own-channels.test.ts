import { randomBytes } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { afterEventLoopTurn, NO_BYTES, noopLogger, systemClock } from '../../../src/toolkit/base/index.js';
import { methodId, serviceId, webSocketDialer, WHOLE_PAYLOAD_BYTES } from '../../../src/toolkit/rpc/index.js';
import { RpcServer } from '../../../src/toolkit/rpc/server/index.js';
import { GroupPeerLinks } from '../../../src/toolkit/server/group/server-links.js';

const ITEMS = 600;
const { signal } = new AbortController();
const getItem = (at: number): Buffer => Buffer.alloc(WHOLE_PAYLOAD_BYTES, `${at},`);

async function* handle(): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < ITEMS; at++) yield getItem(at);
}

async function start(secret?: string) {
  const server = new RpcServer({ address: '127.0.0.1:0', secret });
  server.register('files', { methods: [{ kind: 'stream', name: 'read', access: 'node', handle }] });
  await server.listen();
  const ports = { clock: systemClock, random: Math.random, logger: noopLogger, soon: afterEventLoopTurn };
  const links = new GroupPeerLinks(
    { ...ports, server, node: 'a', transport: webSocketDialer({ shortcut: false }) },
    2,
  );
  links.open(() => undefined);
  onTestFinished(() => server.close().then(() => links.close()));
  return { address: server.address, links };
}

it.each([
  ['without TLS', undefined],
  ['with TLS', randomBytes(32).toString('base64url')],
])('a download %s reuses its buffers, but never one that a slow reader still needs', async (_, secret) => {
  const { address, links } = await start(secret);
  const buffers: ArrayBufferLike[] = [];
  await links.withOwnChannel(address, signal, async (channel) => {
    for await (const item of channel.stream(serviceId('files'), methodId('read'), NO_BYTES)) {
      for (let turn = 0; turn < 5; turn++) await setImmediate();
      expect(getItem(buffers.length).equals(item)).toBe(true);
      buffers.push(item.buffer);
    }
  });
  expect(buffers).toHaveLength(ITEMS);
  expect(buffers.slice(-200).some((buffer) => buffers.indexOf(buffer) < 200)).toBe(true);
});

it('many groups download from one server a few at a time', async () => {
  const { address, links } = await start();
  let [running, most] = [0, 0];
  const download = async (): Promise<void> => {
    most = Math.max(most, ++running);
    for (let turn = 0; turn < 50; turn++) await setImmediate();
    running--;
  };
  await Promise.all(Array.from({ length: 12 }, () => links.withOwnChannel(address, signal, download)));
  expect(most).toBeLessThanOrEqual(4);
});
