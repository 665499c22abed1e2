/** The work of a process at SIGTERM. The test listens for the signal too, so the node does not end the process. */
import { startWebServer } from '@decoraft/better-auth/express';
import { authMachines } from '@decoraft/better-auth/server';
import { connect } from 'decoraft/client';
import { createSecret, createToken, startNode } from 'decoraft/server';
import { once } from 'node:events';
import { type AddressInfo, createConnection } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { createRequest, readReply, STREAM } from '../features/http/support.js';
import { createAuth } from '../login/support.js';
import { Rooms } from './plain-servers/generated/operations.js';
import { RoomsClient } from './plain-servers/generated/rooms.client.js';
import { getCode } from './plain-servers/support.js';

const secret = createSecret();
const keepProcess = (): void => undefined;

async function start(shutdownTimeoutMs: number) {
  const rooms = new Rooms();
  const lines: string[] = [];
  const logger = { log: (_level: string, message: string) => void lines.push(message) };
  const common = { id: 'a', dataDir: ':memory:', listen: '127.0.0.1:0', logger, secret, shutdownTimeoutMs };
  const node = await startNode({ ...common, machines: authMachines, services: { rooms } });
  const [handleSignal] = process.listeners('SIGTERM');
  process.on('SIGTERM', keepProcess);
  const cluster = await connect([node.address], { secret });
  const web = await startWebServer({
    auth: createAuth(cluster),
    node,
    secret,
    port: 0,
    routes: node.http.listener,
  });
  onTestFinished(async () => {
    process.off('SIGTERM', keepProcess);
    web.close().closeAllConnections();
    await Promise.all([cluster.close(), node.close()]);
  });
  const { port } = web.address() as AddressInfo;
  const authorization = `Bearer ${await createToken({ secret, id: 'ops', roles: ['decoraft:admin'] })}`;
  const send = (path: string, body?: object) =>
    fetch(createRequest(`http://127.0.0.1:${port}/api/rooms/${path}`, body, { ...STREAM, authorization }));
  /** Resolves when the web server has the request, whose client then neither writes nor reads. */
  const stall = async (line: string, headers: string): Promise<void> => {
    const socket = createConnection(port, '127.0.0.1').on('error', () => undefined);
    onTestFinished(() => void socket.destroy());
    socket.write(`${line} HTTP/1.1\r\nHost: a\r\nAuthorization: ${authorization}\r\n${headers}\r\n\r\n`);
    await once(web, 'request');
  };
  /** Resolves when the node has closed. */
  const signal = async (): Promise<void> => {
    handleSignal!('SIGTERM');
    const isClosed = () => !process.listeners('SIGTERM').includes(handleSignal!);
    await expect.poll(isClosed, { timeout: 20_000 }).toBe(true);
  };
  return { client: new RoomsClient(cluster, 'rooms'), cluster, lines, node, rooms, send, signal, stall };
}

it('unfinished bodies and streams on the API and the login delay nothing', async () => {
  const { node, rooms, send, signal, stall } = await start(600_000);
  const events = (await send('onMoved?room=a')).text();
  for (const path of ['rooms/wait', 'auth/sign-in/email', 'auth/unknown'])
    await stall(`POST /api/${path}`, 'Content-Type: application/json\r\nContent-Length: 9');
  await stall('GET /api/rooms/onMoved?room=b', 'Accept: text/event-stream');
  await expect.poll(() => node.server.statistics().streams.get('rooms/onMoved')?.open).toBe(2);
  rooms.onMoved('b').notify({ user: 'ada', x: 1, note: 'x'.repeat(8e6) });
  await expect
    .poll(() => node.server.statistics().streams.get('rooms/onMoved')?.sentItems)
    .toBeGreaterThan(2);
  await send('move', { room: 'c', x: 1 });
  await signal();
  expect(await events).toContain('event: problem');
});

it('a job and a method share one limit, and other processes start no method in its second half', async () => {
  const { client, cluster, lines, rooms, send, signal } = await start(3_000);
  const [begun, job] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  rooms.work = () => (begun.resolve(), new Promise(() => undefined));
  const waiting = getCode(client.wait());
  const moves = client.onMoved('a');
  await Promise.all([begun.promise, moves.ready]);
  void cluster.workers.run('a job', () => job.promise);
  onTestFinished(() => job.resolve());

  const closed = signal();
  const move = async () => (await readReply(send('move', { room: 'b', x: 1 }))).status;
  expect([await getCode(Array.fromAsync(moves)), await move()]).toEqual(['Unavailable', 200]);
  await expect.poll(move, { timeout: 3_000 }).toBe(503);
  expect(await getCode(client.move('b', 1))).toBe('ok');
  await expect.poll(() => lines.join('\n'), { timeout: 3_000 }).toContain('without waiting for a job');
  await expect.poll(() => lines.join('\n'), { timeout: 1_000 }).toContain('in the middle of 1 method(s)');
  expect(await waiting).toBe('Indeterminate');
  await closed;
});
