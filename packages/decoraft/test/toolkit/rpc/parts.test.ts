import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { ByteWriter } from '../../../src/toolkit/base/index.js';
import { methodId, serviceId } from '../../../src/toolkit/rpc/index.js';
import { HAS_NUMBER, PART_KIND, writeRequest } from '../../../src/toolkit/rpc/frames.js';
import { isPart, PartJoiner, PartSender } from '../../../src/toolkit/rpc/parts.js';
import { RpcServer } from '../../../src/toolkit/rpc/server/index.js';
import { RawClient } from './support/raw-client.js';
import { unary, until } from './support/rig.js';

/** A message whose first frame has a number. */
function createMessage(bytes: number): Uint8Array {
  const message = Uint8Array.from({ length: bytes }, (_, at) => at % 251);
  message[4] = HAS_NUMBER;
  return message;
}

function createSender(windowBytes = Infinity) {
  const sent: Uint8Array[] = [];
  const connection = {
    bufferedBytes: 0,
    send: (message: Uint8Array) => void (sent.push(message), (connection.bufferedBytes += message.length)),
    close: () => undefined,
  };
  return { connection, sender: new PartSender(connection, windowBytes), sent };
}

test('messages arrive whole and in order, and parts wait for the window', async () => {
  const size = fc.oneof(fc.integer({ min: 5, max: 150_000 }), fc.constantFrom(32_768, 32_769, 2 * 32_755));
  const property = fc.property(fc.array(size, { maxLength: 5 }), (sizes) => {
    const { connection, sender, sent } = createSender(50_000);
    const messages = sizes.map(createMessage);
    const wholeBytes = sizes.filter((bytes) => bytes <= 32_768).reduce((sum, bytes) => sum + bytes, 0);
    for (const message of messages) sender.send(message);
    while (sender.queuedBytes > 0) {
      expect(connection.bufferedBytes).toBeLessThanOrEqual(50_000 + 32_768 + wholeBytes);
      connection.bufferedBytes = 0;
      sender.sendQueued();
    }
    const joiner = new PartJoiner();
    const received = sent.flatMap((one) => (isPart(one) ? (joiner.add(one, 150_000) ?? []) : [one]));
    expect(received.map((one, at) => Buffer.compare(one, messages.at(at)!))).toEqual(sizes.map(() => 0));
  });
  await fc.assert(property, { numRuns: 30 });
});

test.each([4_001, 32_757, 32_758, 2 * 32_755 - 11, 2 * 32_755 - 10, 150_000])(
  'a shared payload of %d bytes is sent like a message of its own, but is not copied',
  (bytes) => {
    const message = createMessage(11 + bytes);
    const [copying, sharing] = [createSender(), createSender(0)];
    const sendJoined = (head: Uint8Array, body: Uint8Array) => {
      expect(body.buffer).toBe(message.buffer);
      sharing.connection.send(new Uint8Array(Buffer.concat([head, body])));
    };
    Object.assign(sharing.connection, { sendJoined });
    copying.sender.send(message);
    sharing.sender.sendShared(message.slice(0, 11), message.subarray(11));
    for (const { sender } of [copying, sharing]) sender.send(createMessage(9));
    sharing.sender.sendQueued(Infinity);
    expect(sharing.sender.queuedBytes).toBe(0);
    expect(sharing.sent.map((one, at) => Buffer.compare(one, copying.sent[at]!))).toEqual(
      copying.sent.map(() => 0),
    );
  },
);

test('a lost part is noticed', () => {
  const { sender, sent } = createSender();
  sender.send(createMessage(100_000));
  const joiner = new PartJoiner();
  joiner.add(sent.at(0)!, Infinity);
  expect(() => joiner.add(sent.at(2)!, Infinity)).toThrow('check for a proxy that loses messages');
});

async function serve(): Promise<string> {
  const server = new RpcServer({ address: '127.0.0.1:0' });
  server.register('bytes', { methods: [unary('large', () => new Uint8Array(100_000))] });
  await server.listen();
  onTestFinished(() => server.close({ drainMs: 1 }));
  return server.address;
}

test.each([
  [0xffff_ffff, 'a message of 4294967295 bytes exceeds the limit of 16777216'],
  [1_000_000, 'the part at 0 of 1000000 must have 32755 bytes'],
])('a part of one byte that announces %d closes the connection', async (totalBytes, reason) => {
  const client = await RawClient.connect(await serve());
  client.socket.send(new ByteWriter().u32(10).u8(PART_KIND).u32(totalBytes).u32(0).u8(1).finish());
  expect(await client.ended()).toBe(`1002 ${reason}`);
});

test('a large reply arrives in parts', async () => {
  const client = await RawClient.connect(await serve());
  let parts = 0;
  client.socket.on('message', (data: Buffer) => void (parts += Number(isPart(data))));
  client.send((sink) =>
    writeRequest(sink, {
      kind: 'call',
      requestId: 1,
      service: serviceId('bytes'),
      method: methodId('large'),
      remainingMs: undefined,
      metadata: undefined,
      creditBytes: 0,
      payload: new Uint8Array(),
    }),
  );
  await until(() => client.frames.length === 2, 'the reply');
  expect(client.frames[1]).toMatchObject({ kind: 'reply', payload: { length: 100_000 } });
  expect(parts).toBe(4);
});
