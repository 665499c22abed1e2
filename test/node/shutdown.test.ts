/** `close()` of a node and of a plain server, with the generated client and with HTTP, on real ports. */
import { connect } from 'decoraft/client';
import { type NodeOptions, startNode } from 'decoraft/server';
import { createConnection } from 'node:net';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createRequest, readReply, STREAM } from '../features/http/support.js';
import { Rooms } from './plain-servers/generated/operations.js';
import { RoomsClient } from './plain-servers/generated/rooms.client.js';
import { getCode } from './plain-servers/support.js';

describe.each([
  ['a plain server', { machines: false }],
  ['a node', { id: 'a', dataDir: ':memory:', machines: {} }],
] as const)('%s that closes', (_, host) => {
  async function start(shutdownTimeoutMs = 600_000) {
    const rooms = new Rooms();
    const [begun, work] = [Promise.withResolvers<AbortSignal>(), Promise.withResolvers<void>()];
    rooms.work = () => (begun.resolve(Reflect.get(rooms, 'context').signal), work.promise);
    const lines: string[] = [];
    const logger = { log: (_level: string, message: string) => void lines.push(message) };
    const common = { listen: '127.0.0.1:0', handleSignals: false, http: true, logger, shutdownTimeoutMs };
    const server = await startNode({ ...host, ...common, services: { rooms } } as NodeOptions);
    const cluster = await connect([server.address]);
    onTestFinished(async () => {
      work.resolve();
      await Promise.all([cluster.close(), server.close()]);
    });
    const client = new RoomsClient(cluster, 'rooms');
    const send = (path: string, body?: object) =>
      fetch(createRequest(`http://${server.address}/api/rooms/${path}`, body, STREAM));
    /** Each resolves with the result of the method, or with the code of its error. */
    const wait = {
      client: () => client.wait().catch(({ code }) => code),
      HTTP: async () => {
        const { body } = await readReply(send('wait', {}));
        return Object(body).code ?? body;
      },
    };
    return { begun: begun.promise, client, finish: work.resolve, lines, send, server, wait };
  }

  it.each(['client', 'HTTP'] as const)('ends its streams at once, and finishes a method: %s', async (via) => {
    const { begun, client, finish, send, server, wait } = await start();
    const moves = client.onMoved('a');
    await moves.ready;
    const numbers = client.count(1e9)[Symbol.asyncIterator]();
    await numbers.next();
    const uploading = Promise.withResolvers<void>();
    async function* upload(): AsyncGenerator<number> {
      yield 1;
      uploading.resolve();
      await new Promise(() => undefined);
    }
    const summing = getCode(client.sum(upload()));
    const events = (await send('onMoved?room=a')).text();
    const waiting = wait[via]();
    await Promise.all([begun, uploading.promise]);

    const closing = server.close();
    expect(await getCode(Array.fromAsync(moves))).toBe('Unavailable');
    expect(await getCode(Array.fromAsync({ [Symbol.asyncIterator]: () => numbers }))).toBe('Indeterminate');
    expect([await summing, await events]).toEqual([
      'Indeterminate',
      expect.stringContaining('event: problem'),
    ]);
    expect([await wait.HTTP(), await getCode(client.onMoved('a').ready)]).toEqual([
      'Unavailable',
      'Unavailable',
    ]);
    expect((await fetch(`http://${server.address}/readyz`)).status).toBe(503);
    finish();
    expect(await waiting).toBe('done');
    await closing;
  });

  it.each(['client', 'HTTP'] as const)('cancels and logs a method at the limit: %s', async (via) => {
    const { begun, lines, server, wait } = await start(50);
    const waiting = wait[via]();
    const signal = await begun;
    await server.close();
    expect([await waiting, signal.aborted]).toEqual(['Indeterminate', true]);
    expect(lines.join('\n')).toMatch(/after 50 ms in the middle of 1 method.*raise shutdownTimeoutMs/);
  });

  it('waits for a method whose caller has left', async () => {
    const { begun, client, finish, server, wait } = await start();
    const leaving = new AbortController();
    const waiting = getCode(client.with({ signal: leaving.signal }).wait());
    const signal = await begun;
    leaving.abort();
    await Promise.all([waiting, expect.poll(() => signal.aborted).toBe(true)]);
    const closing = server.close();
    expect([await wait.client(), await wait.HTTP()]).toEqual(['Unavailable', 'Unavailable']);
    finish();
    await closing;
  });

  it('lets a method call another service of its server', async () => {
    const { begun, client, finish, server, wait } = await start();
    const waiting = wait.HTTP();
    await begun;
    const closing = server.close();
    expect(await getCode(client.move('a', 1))).toBe('ok');
    finish();
    await Promise.all([waiting, closing]);
  });

  it('refuses a request whose body is unfinished', async () => {
    const { send, server } = await start();
    const socket = createConnection(Number(server.address.split(':')[1]), '127.0.0.1');
    const headers = `Host: ${server.address}\r\nContent-Type: application/json\r\nContent-Length: 9`;
    await new Promise((resolve) =>
      socket.write(`POST /api/rooms/wait HTTP/1.1\r\n${headers}\r\n\r\n{`, resolve),
    );
    await send('move', { room: 'a', x: 1 });
    const response = text(socket);
    await server.close();
    expect(await response).toMatch(/^HTTP\/1.1 503/);
  });
});
