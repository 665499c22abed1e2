/** `startNode({ machines: false })`, on real ports. */
import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { createFunctionService, createSecret, createToken, startNode } from 'decoraft/server';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { run } from '../../../packages/cli/src/run.js';
import { createRequest, EventReader, STREAM } from '../../features/http/support.js';
import { freePeers } from '../../support/node-process.js';
import { createAppClient } from './generated/client.js';
import { Rooms } from './generated/operations.js';
import { RoomsClient } from './generated/rooms.client.js';
import { getCode } from './support.js';

const secret = createSecret();
const COMMON = { listen: '127.0.0.1:0', logger: noopLogger, handleSignals: false };

afterEach(() => void vi.unstubAllEnvs());

async function start(options = {}) {
  const rooms = new Rooms();
  const services = { rooms, plain: createFunctionService({ add: (a: number, b: number) => a + b }) };
  const server = await startNode({ ...COMMON, machines: false, services, ...options });
  onTestFinished(() => server.close());
  const get = async (path: string) => {
    const response = await fetch(`http://${server.address}${path}`);
    return `${response.status} ${await response.text()}`;
  };
  return { rooms, server, get };
}

function decoraft(line: string) {
  const lines: string[] = [];
  const interrupted = Promise.withResolvers<void>();
  const print = (text: string) => void lines.push(text);
  const terminal = {
    cwd: import.meta.dirname,
    print,
    printError: print,
    untilInterrupted: () => interrupted.promise,
  };
  const finished = run(line.split(' '), { ...terminal, printOver: undefined }).then((code) =>
    [code, ...lines].join('\n'),
  );
  return Object.assign(finished, { lines, interrupt: interrupted.resolve });
}

it('serves with the secret of its environment, and a connection to a node reaches it', async () => {
  vi.stubEnv('DECORAFT_SECRET', secret);
  const { server } = await start();
  const peers = await freePeers(['a']);
  await using node = await startNode({
    ...COMMON,
    listen: peers['a']!,
    id: 'a',
    peers,
    dataDir: ':memory:',
    machines: {},
  });
  await using cluster = await connect([node.address], { token: await createToken({ secret, id: 'ada' }) });
  expect(await createAppClient(cluster.node(server.address)).rooms.move('a', 1)).toBe('ada');
  expect(await getCode(connect([server.address]))).toBe('Unauthenticated');
  expect([node.raft.group, 'raft' in server]).toEqual(['main', false]);
});

it.each(['peers', 'join', 'dataDir', 'backup', 'membership', 'groups', 'placement', 'id'])(
  'refuses the option %s',
  async (name) => {
    await expect(start({ [name]: {} })).rejects.toThrow(
      `no Raft group and no data, but the option ${name} is set`,
    );
  },
);

it.each(['DECORAFT_PEERS', 'DECORAFT_DATA', 'DECORAFT_BACKUP', 'DECORAFT_BACKUP_KEY'])(
  'refuses %s',
  async (name) => {
    vi.stubEnv(name, 'x');
    await expect(start()).rejects.toThrow(new RegExp(`but the variable ${name} is set; .*\`${name}=\``));
    vi.stubEnv(name, '');
    await start();
  },
);

it('refuses what a node refuses', async () => {
  await expect(startNode({ ...COMMON, services: {} } as never)).rejects.toThrow('machines must be');
  await expect(start({ listen: '0.0.0.0:0', advertise: 'host:1' })).rejects.toThrow(
    'needs TLS and authentication',
  );
  await expect(start({ lisen: 'x' })).rejects.toThrow('unknown option lisen');
  await expect(start({ listen: (await start()).server.address })).rejects.toThrow('cannot listen on');
  vi.stubEnv('NODE_ENV', 'production');
  await expect(start()).rejects.toThrow('has no secret');
});

it('has the address that it advertises', async () => {
  expect((await start({ advertise: 'shard-1:80' })).server.address).toBe('shard-1:80');
});

it('has probes, and metrics of its streams', async () => {
  const { get, server } = await start();
  await using cluster = await connect([server.address]);
  const { rooms } = createAppClient(cluster);
  await rooms.onMoved('a').ready;
  expect(await rooms.sum(rooms.count(3))).toBe(6);
  const metrics = await get('/metrics');
  const read = (name: string, method: string, more = '') =>
    new RegExp(`^decoraft_${name}\\{.*rpc_method="rooms/${method}"${more}\\} (\\d+)`, 'm').exec(metrics)?.[1];
  expect([
    read('streams_open', 'onMoved'),
    read('streams_open', 'count'),
    read('streams_total', 'count'),
  ]).toEqual(['1', '0', '1']);
  expect(read('stream_items_total', 'count', ',direction="sent"')).toBe('3');
  expect(read('stream_items_total', 'sum', ',direction="received"')).toBe('3');
  expect(metrics).not.toMatch(/^decoraft_(failure_tolerance|problems)/m);
  expect([await get('/livez'), await get('/readyz')]).toEqual(['200 ok\n', '200 ok\n']);
  server.health!.set('', 'not-serving');
  expect(await get('/readyz')).toMatch(/^503 .*\[not-serving\]/);
  expect(await get('/metrics')).toContain('decoraft_problems{code="not-serving"');
});

it('lets a running call finish when it closes, and ends the subscriptions', async () => {
  const { rooms, server } = await start();
  await using cluster = await connect([server.address]);
  const client = createAppClient(cluster).rooms;
  const [begun, work] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  rooms.work = () => (begun.resolve(), work.promise);
  const moves = client.onMoved('a');
  const waiting = client.wait();
  await Promise.all([begun.promise, moves.ready]);
  const closing = server.close();
  expect(await getCode(Array.fromAsync(moves))).toBe('Unavailable');
  work.resolve();
  expect(await waiting).toBe('done');
  await closing;
});

it('names a service or method that it lacks', async () => {
  const { server } = await start();
  await using cluster = await connect([server.address]);
  await expect(new RoomsClient(cluster, 'halls').move('a', 1)).rejects.toThrow(
    /^Unimplemented: halls.move: the server has no service 'halls'; \D*$/,
  );
  await expect(new RoomsClient(cluster, 'plain').onMoved('a').ready).rejects.toThrow(
    /the service 'plain' of the server has no method onMoved; \D*$/,
  );
});

it('serves methods and events over HTTP', async () => {
  const { server } = await start({ http: true });
  const base = `http://${server.address}/api/rooms`;
  const reader = new EventReader(await fetch(createRequest(`${base}/onMoved?room=a`, undefined, STREAM)));
  await fetch(createRequest(`${base}/move`, { room: 'a', x: 2 }));
  await expect.poll(() => reader.values).toEqual([{ user: 'decoraft:anonymous', x: 2 }]);
});

it('ends a stream over HTTP with a problem when it closes', async () => {
  const { server } = await start({ http: true });
  const url = `http://${server.address}/api/rooms/onMoved?room=a`;
  const reading = (await fetch(createRequest(url, undefined, STREAM))).text();
  await server.close();
  expect(await reading).toContain('event: problem');
});

it('keeps a connection whose events together exceed its buffer', async () => {
  const { rooms, server } = await start();
  await using cluster = await connect([server.address]);
  const keys = Array.from({ length: 800 }, (_, at) => `${at}`);
  const streams = keys.map((key) => createAppClient(cluster).rooms.onMoved(key));
  await Promise.all(streams.map(({ ready }) => ready));
  for (const key of keys) rooms.onMoved(key).notify({ user: 'ada', x: 1, note: 'x'.repeat(65_536) });
  const codes = await Promise.all(streams.map((events) => getCode(events[Symbol.asyncIterator]().next())));
  // On a very busy host, the last events may be late.
  expect(codes.filter((code) => code !== 'SubscriptionOverflow')).toEqual(
    codes.filter((code) => code === 'ok'),
  );
  expect(codes[0]).toBe('ok');
});

it('refuses to advertise a wildcard', async () => {
  await expect(start({ advertise: '0.0.0.0:2301' })).rejects.toThrow('use a wildcard only in listen');
});

it('decoraft status checks plain servers', async () => {
  const [one, two] = [await start(), await start()];
  const addresses = `--addresses ${one.server.address},${two.server.address}`;
  expect(await decoraft(`status ${addresses}`)).toMatch(
    /^0\n.*\n.* serving +rooms, plain\n.* serving .*\n\nHealthy/,
  );
  two.server.health!.set('', 'not-serving');
  expect(await decoraft(`status ${addresses}`)).toMatch(
    /^0\n[^]*\[not-serving\]\nNeeds attention: 1 problem/,
  );
  await two.server.close();
  const [code, json] = (await decoraft(`status --json ${addresses}`)).split('\n');
  expect([code, JSON.parse(json!)]).toMatchObject([
    '1',
    { healthy: false, servers: [{}, { state: 'unreachable' }] },
  ]);

  await using node = await startNode({ ...COMMON, id: 'a', dataDir: ':memory:', machines: {} });
  expect(await decoraft(`status --addresses ${node.address},${one.server.address}`)).toContain(
    'check the nodes separately',
  );
});

it('decoraft call reaches methods, streams, events and functions', async () => {
  const { rooms, server } = await start();
  const call = (words: string) =>
    decoraft(`call ${words} --addresses 127.0.0.1:1,${server.address}`.replace('  ', ' '));
  expect(await call('rooms.move a 1')).toBe('0\ndecoraft:anonymous');
  expect(await call('rooms.count 2')).toBe('0\n1\n2');
  expect(await call('plain.add 1 2')).toBe('0\n3');
  expect(await call('decoraft.health.check')).toBe('0\nserving');
  expect(await call('')).toContain('rooms.onMoved(room: string): Move  (an event)\n');
  expect(await call('rooms.move a x')).toMatch(
    /^2\n.*rooms.move.*\n {2}rooms.move\(room: string, x: number\)/,
  );
  expect(await call('halls.move')).toContain('there is no @cmd or @rpc halls.move; choose one of:\n  rooms.');
  expect(await decoraft(`get rooms.move --addresses ${server.address}`)).toContain(
    'run `decoraft call rooms.move`',
  );

  const watching = call('rooms.onClosed');
  await expect.poll(() => watching.lines).toEqual(['Watching rooms.onClosed. Stop with Ctrl+C.']);
  rooms.onClosed().notify('hall');
  await expect.poll(() => watching.lines.at(-1)).toBe('hall');
  watching.interrupt();
  expect(await watching).toMatch(/^0\n/);
});
