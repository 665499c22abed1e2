import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { seededRandom } from 'decoraft/internal/base';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { until } from '../../support/node-process.js';
import { FaultyNetwork } from './network/faulty-network.js';

/** Echoes every message. */
let echo: Server;
let network: FaultyNetwork;
const sockets: Socket[] = [];

beforeEach(async () => {
  echo = createServer((socket) => {
    sockets.push(socket);
    socket.on('error', () => undefined).pipe(socket);
  });
  await once(echo.listen(0, '127.0.0.1'), 'listening');
  const nodes = { a: `127.0.0.1:${(echo.address() as AddressInfo).port}`, b: '127.0.0.1:9' };
  network = await FaultyNetwork.open({ nodes, clients: ['client', 'other'], random: seededRandom(1) });
});

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await network.close();
  echo.close();
});

/** A connection of one party to `a`, with everything received. */
class Caller {
  readonly socket: Socket;
  received = '';
  isEnded = false;

  constructor(from: string) {
    const [route = ''] = Object.values(network.getRoutes(from));
    this.socket = connect(Number(route.split(':')[1]), '127.0.0.1');
    this.socket.on('data', (chunk) => void (this.received += chunk.toString()));
    this.socket.on('error', () => undefined);
    this.socket.on('close', () => void (this.isEnded = true));
    sockets.push(this.socket);
  }

  async waitForText(text: string): Promise<void> {
    await until(`${text} is received`, () => this.received === text);
  }

  async ends(): Promise<void> {
    await until('the connection is closed', () => this.isEnded);
  }
}

it('the faulty network gives every party its own route to each node', () => {
  const routes = ['client', 'other', 'b'].flatMap((from) => Object.values(network.getRoutes(from))[0] ?? []);
  expect(new Set(routes).size).toBe(3);
  expect(Object.keys(network.getRoutes('a'))).toEqual(['127.0.0.1:9']);
});

it.each([
  ['to the node', 'client', 'a'],
  ['from the node', 'a', 'client'],
])(
  'delays traffic that goes %s, then delivers it in order, without affecting others',
  async (_, from, to) => {
    const [stalled, free] = [new Caller('client'), new Caller('other')];
    stalled.socket.write('1');
    await stalled.waitForText('1');
    network.wire(from, to).set({ kind: 'stall' });
    stalled.socket.write('2');
    stalled.socket.write('3');
    free.socket.write('free');
    await free.waitForText('free');
    expect(stalled.received).toBe('1');
    network.wire(from, to).set({ kind: 'pass' });
    await stalled.waitForText('123');
  },
);

it('delays the end of a connection while the link is stalled', async () => {
  const caller = new Caller('client');
  caller.socket.write('1');
  await caller.waitForText('1');
  network.wire('a', 'client').set({ kind: 'stall' });
  for (const socket of sockets.filter((each) => each !== caller.socket)) socket.resetAndDestroy();
  const free = new Caller('other');
  free.socket.write('free');
  await free.waitForText('free');
  expect(caller.isEnded).toBe(false);
  network.wire('a', 'client').set({ kind: 'pass' });
  await caller.ends();
});

it('keeps the order of randomly delayed messages', async () => {
  network.wire('client', 'a').set({ kind: 'delay', maxMs: 30 });
  const caller = new Caller('client');
  const text = Array.from({ length: 20 }, (_, number) => `${number} `);
  for (const word of text) caller.socket.write(word);
  await caller.waitForText(text.join(''));
});

it('breaks a connection after a given number of bytes, in the middle of a message', async () => {
  network.wire('client', 'a').set({ kind: 'drop', afterBytes: 5 });
  const caller = new Caller('client');
  caller.socket.write('123');
  await caller.waitForText('123');
  caller.socket.write('4567');
  await caller.ends();
  expect(caller.received.length).toBeLessThanOrEqual(5);
});

it('reconnects parties after a partition or disconnect', async () => {
  const caller = new Caller('client');
  caller.socket.write('1');
  await caller.waitForText('1');
  network.refuse('client', 'a', true);
  await caller.ends();
  await new Caller('client').ends();
  network.refuse('client', 'a', false);
  const again = new Caller('client');
  again.socket.write('2');
  await again.waitForText('2');
  network.reset('a', 'client');
  await again.ends();
});

it('rejects a party without connections', async () => {
  const [, route = ''] = Object.values(network.getRoutes('client'));
  const socket = connect(Number(route.split(':')[1]), '127.0.0.1').resume();
  socket.on('error', () => undefined);
  await once(socket, 'close');
});
