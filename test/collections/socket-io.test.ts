import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Channels } from '@decoraft/collections';
import { type AdapterOptions, createAdapter } from '@decoraft/collections/socket.io';
import { Server } from 'socket.io';
import { io as connectSocket } from 'socket.io-client';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { VirtualCluster } from '../support/virtual-cluster.js';

const MIB = 1 << 20;

let cluster: VirtualCluster;
let servers: Server[];

beforeEach(async () => {
  servers = [];
  cluster = await VirtualCluster.start(undefined, {
    machines: () => ({ sockets: new Channels() }),
  });
});

afterEach(async () => {
  await cluster.during(Promise.all(servers.map((server) => server.close())));
  await cluster.close();
});

/** Starts a Socket.IO server with its own connection to the cluster. */
async function startServer(options?: AdapterOptions, machine = 'sockets') {
  const warnings: string[] = [];
  let isCut = false;
  const connection = await cluster.connect({
    sessionTimeoutMs: 5_000,
    logger: { log: (_level, message) => void (message.startsWith('Socket.IO') && warnings.push(message)) },
    transport: {
      dial: (...args) => (isCut ? Promise.reject(new Error('cut off')) : cluster.network.dial(...args)),
    },
  });
  const http = createServer().listen(0, '127.0.0.1');
  await once(http, 'listening');
  const adapter = createAdapter(connection, machine, options);
  const io = new Server(http, { adapter, cleanupEmptyChildNamespaces: true });
  servers.push(io);
  return {
    io,
    connection,
    warnings,
    setCut(value: boolean): void {
      isCut = value;
      if (isCut) for (const id of cluster.nodes.keys()) cluster.network.sever(cluster.address(id));
    },
    /** Connects a client, which records the name and arguments of each event. */
    async join(namespace = '/') {
      const url = `ws://127.0.0.1:${(http.address() as AddressInfo).port}${namespace}`;
      const socket = connectSocket(url, { forceNew: true, reconnection: false, transports: ['websocket'] });
      const events: unknown[][] = [];
      socket.onAny((...args: unknown[]) => events.push(args));
      await new Promise<void>((resolve) => socket.once('connect', resolve));
      return { socket, events };
    },
  };
}

/** Advances the cluster until a namespace counts so many servers. */
async function untilServers(io: Server, count: number, namespace = '/'): Promise<void> {
  const step = () => cluster.pass(50).then(() => io.of(namespace).adapter.serverCount());
  await expect.poll(step, { interval: 1 }).toBe(count);
}

/** Two servers that have found each other, with one client each. */
async function startPair() {
  const [a, b] = [await startServer(), await startServer()];
  for (const { io } of [a, b]) await untilServers(io, 2);
  return { a, b, ada: await a.join(), bob: await b.join() };
}

const untilEvents = ({ events }: { events: unknown[] }, count: number) =>
  cluster.until(`${count} events have arrived`, () => events.length >= count);

it('a client on another server receives the same values as a local one', { tags: 'slow' }, async () => {
  const { a, ada, bob } = await startPair();
  class User {
    name = 'Ada';
    avatar = Buffer.from('png');
  }
  const hostile: unknown = JSON.parse('{"__proto__":{"a":1},"constructor":1,"toJSON":1,"text":"\\ud800"}');
  const view = new Uint16Array([1, 2, 3]).subarray(1);
  a.io.emit('plain', new Date(0), { toJSON: () => 'json' }, undefined, NaN, { run() {} }, hostile);
  a.io.emit('binary', new User(), [view, new ArrayBuffer(2)], '0', Buffer.alloc(0));
  a.io.emit('large', Buffer.alloc(2 * MIB, 7));
  for (const client of [ada, bob]) await untilEvents(client, 3);
  expect(JSON.stringify(bob.events[0])).toBe(JSON.stringify(ada.events[0]));
  expect(bob.events[1]).toEqual(ada.events[1]);
  expect(Buffer.alloc(2 * MIB, 7).equals(bob.events[2]![1] as Buffer)).toBe(true);
});

it('operations keep their order, on the own server and on others', async () => {
  const { a, ada, bob } = await startPair();
  a.io.socketsJoin('room');
  a.io.to('room').emit('first');
  a.io.sockets.sockets.get(ada.socket.id!)!.emit('direct');
  a.io.local.emit('local');
  a.io.except(ada.socket.id!).emit('others');
  a.io.socketsLeave('room');
  a.io.to('room').emit('never');
  a.io.emit('last');
  a.io.disconnectSockets();
  await cluster.until('both are disconnected', () => !ada.socket.connected && !bob.socket.connected);
  expect(ada.events.flat()).toEqual(['first', 'direct', 'local', 'last']);
  expect(bob.events.flat()).toEqual(['first', 'others', 'last']);
});

it('servers respond to each other, but not across channels', async () => {
  const other = await startServer({ channel: 'other' });
  const { a, b } = await startPair();
  for (const { io } of [b, other]) io.on('ping', (reply: (value: Buffer) => void) => reply(Buffer.from('b')));
  expect(await cluster.during(a.io.serverSideEmitWithAck('ping'))).toEqual([Buffer.from('b')]);
});

it('dynamic namespaces are separate, and no server waits for one that has closed', async () => {
  const { a, b, bob } = await startPair();
  for (const { io } of [a, b]) {
    io.of(/^\/team-/).on('connection', (socket) => socket.on('disconnect', () => socket.nsp.emit('left')));
  }
  const [leaving, staying, apart] = [
    await a.join('/team-1'),
    await b.join('/team-1'),
    await b.join('/team-2'),
  ];
  await untilServers(b.io, 2, '/team-1');
  leaving.socket.close();
  await untilEvents(staying, 1);
  expect(await b.io.of('/team-1').adapter.serverCount()).toBe(1);
  a.io.emit('main');
  await untilEvents(bob, 1);
  expect([staying.events, apart.events, bob.events]).toEqual([[['left']], [], [['main']]]);
});

it('close sends the last messages, and the other servers stop waiting at once', async () => {
  const { a, b, bob } = await startPair();
  a.io.emit('bye');
  await cluster.during(a.io.close().then(() => a.connection.close()));
  await untilEvents(bob, 1);
  expect(await cluster.during(b.io.fetchSockets())).toMatchObject([{ id: bob.socket.id }]);
  expect(a.warnings).toEqual([]);
});

it('a server that is cut off serves its own clients, and returns after its session has ended', async () => {
  const { a, b, ada, bob } = await startPair();
  a.setCut(true);
  a.io.emit('alone');
  await expect.poll(() => ada.events).toEqual([['alone']]);
  await cluster.pass(15_000, 50);
  a.setCut(false);
  await cluster.until('the gap is reported', () => a.warnings.join().includes('has missed messages'));
  await cluster.pass(1_000);
  b.io.emit('from b');
  await untilEvents(ada, 2);
  a.io.emit('from a');
  await untilEvents(bob, 2);
  expect(bob.events.flat()).toEqual(['from b', 'from a']);
  expect(a.warnings[0]).toContain('other servers may miss messages: no leader has responded');
});

it('a server that exceeds the event buffer reports the gap, and subscribes again', async () => {
  const { a, b, bob } = await startPair();
  await cluster.during(cluster.node(await cluster.leader()).configure({ pendingEventBytes: MIB }));
  a.io.to('nobody').emit('large', Buffer.alloc(MIB));
  await cluster.until('the gap is reported', () => b.warnings.join().includes('SubscriptionOverflow'));
  await cluster.pass(1_000);
  a.io.emit('after');
  await untilEvents(bob, 1);
});

it('messages above the limit cause one warning, and later ones arrive', { tags: 'slow' }, async () => {
  const { a, bob } = await startPair();
  for (let count = 0; count < 2; count++) a.io.to('nobody').emit('large', Buffer.alloc(16 * MIB));
  a.io.emit('after');
  await untilEvents(bob, 1);
  expect(a.warnings).toEqual([expect.stringContaining('InvalidArgument')]);
});

it('a wrong machine and unsupported options are reported', async () => {
  const { connection, warnings } = await startServer({}, 'typo');
  await cluster.until('there is a warning', () => warnings.length > 0);
  expect(warnings[0]).toMatch(/receives no messages.*typo/);
  const adapter = createAdapter(connection, 'sockets');
  expect(() => new Server({ adapter, connectionStateRecovery: {} })).toThrow('is not supported');
  expect(() => createAdapter(connection, 'sockets', { key: 'a' } as never)).toThrow('unknown option key');
});
