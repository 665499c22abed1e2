import { randomBytes } from 'node:crypto';
import { connect, type Socket } from 'node:net';
import { onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { ByteWriter } from '../../../../src/toolkit/base/index.js';
import { defaultLimits } from '../../../../src/toolkit/rpc/index.js';
import { type Frame, type FrameSink, readFrames, writeHello } from '../../../../src/toolkit/rpc/frames.js';
import { isPart, PartJoiner } from '../../../../src/toolkit/rpc/parts.js';
import { until } from './rig.js';

/** A message with the frames that `write` produces. */
export function message(write: (sink: FrameSink) => void): Uint8Array {
  const writer = new ByteWriter();
  write({ reserve: () => writer });
  return writer.finish();
}

/** A WebSocket client that sends only what the test sends, valid or not. */
export class RawClient {
  readonly frames: Frame[] = [];
  end: string | undefined;

  private constructor(readonly socket: WebSocket) {
    socket.binaryType = 'nodebuffer';
    socket.on('error', () => undefined);
    socket.on('close', (code, reason) => void (this.end = `${code} ${reason.toString()}`));
    const parts = new PartJoiner();
    socket.on('message', (data: Buffer) => {
      const bytes = new Uint8Array(data);
      const whole = isPart(bytes) ? parts.add(bytes, Infinity) : bytes;
      if (!whole) return;
      readFrames(whole, (frame) => {
        this.frames.push(frame);
        return true;
      });
    });
  }

  static async connect(address: string, { greet = true } = {}): Promise<RawClient> {
    const client = new RawClient(new WebSocket(`ws://${address}`));
    onTestFinished(() => client.socket.terminate());
    await new Promise((resolve) => client.socket.once('open', resolve));
    if (!greet) return client;
    client.send((sink) => writeHello(sink, defaultLimits));
    await until(() => client.frames.length === 1, 'the hello');
    return client;
  }

  send(write: (sink: FrameSink) => void): void {
    this.socket.send(message(write));
  }

  /** Resolves with the close code and reason of the server. */
  async ended(): Promise<string> {
    await until(() => this.end !== undefined, 'the close');
    return this.end ?? '';
  }
}

/** A TCP connection after the WebSocket handshake. */
export async function handshake(address: string): Promise<Socket> {
  const [host = '', port] = address.split(':');
  const socket = connect({ host, port: Number(port) });
  onTestFinished(() => void socket.destroy());
  socket.on('error', () => undefined);
  const lines = [
    'GET / HTTP/1.1',
    `Host: ${address}`,
    'Upgrade: websocket',
    'Connection: Upgrade',
    'Sec-WebSocket-Version: 13',
    `Sec-WebSocket-Key: ${randomBytes(16).toString('base64')}`,
    '',
    '',
  ];
  socket.write(lines.join('\r\n'));
  await new Promise((resolve) => socket.once('data', resolve));
  return socket;
}
