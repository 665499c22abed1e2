/**
 * Compares durable commands over HTTP with a bare `node:http` JSON echo: one server process each, 64 requests
 * in flight, in alternating rounds. `npx tsx bench/http/main.ts`.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { startNode } from 'decoraft/server';
import { Counter } from '../../examples/counter/src/generated/operations.js';
import { freePeers } from '../../test/support/node-process.js';

const IN_FLIGHT = 64;
const ROUNDS = 5;
const ROUND_MS = 1_000;
const BODY = '{"amount":1}';

interface Server {
  readonly child: ChildProcess;
  readonly address: string;
}

async function serve(address: string, dataDir: string | undefined): Promise<void> {
  if (dataDir) {
    await startNode({
      id: 'a',
      dataDir,
      peers: { a: address },
      http: true,
      insecure: true,
      machines: { counter: new Counter() },
    });
  } else {
    const server = createServer((request, response) => {
      const chunks: Buffer[] = [];
      request.on('data', (chunk: Buffer) => chunks.push(chunk));
      request.on('end', () => {
        const body = JSON.stringify(JSON.parse(Buffer.concat(chunks).toString()));
        response
          .writeHead(200, { 'content-type': 'application/json', 'content-length': body.length })
          .end(body);
      });
    });
    await once(server.listen(Number(address.split(':')[1]), '127.0.0.1'), 'listening');
  }
  process.on('message', () => process.send!(process.cpuUsage()));
  process.send!('ready');
}

async function start(address: string, ...args: string[]): Promise<Server> {
  const child = fork(fileURLToPath(import.meta.url), [address, ...args]);
  await once(child, 'message');
  return { child, address };
}

async function readCpuUs({ child }: Server): Promise<number> {
  child.send('cpu');
  const [{ system, user }] = (await once(child, 'message')) as [NodeJS.CpuUsage];
  return system + user;
}

let lastKey = 0;

/** Uses bare sockets: a real HTTP client would be slower than the echo, and hide the difference. */
async function measure(server: Server, hasKeys: boolean): Promise<{ perSecond: number; cpuUs: number }> {
  const head = `POST /api/counter/add HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: ${BODY.length}\r\n`;
  const cpuUs = await readCpuUs(server);
  const startMs = performance.now();
  let count = 0;
  const runLane = async (): Promise<void> => {
    const socket = connect({ host: '127.0.0.1', port: Number(server.address.split(':')[1]), noDelay: true });
    const send = () =>
      socket.write(`${head}${hasKeys ? `idempotency-key: ${++lastKey}\r\n` : ''}\r\n${BODY}`);
    socket.on('data', (response: Buffer) => {
      if (response.toString('latin1', 9, 12) !== '200') throw new Error(String(response));
      count += 1;
      if (performance.now() - startMs < ROUND_MS) send();
      else socket.end();
    });
    send();
    await once(socket, 'close');
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, runLane));
  const perSecond = (1_000 * count) / (performance.now() - startMs);
  return { perSecond, cpuUs: ((await readCpuUs(server)) - cpuUs) / count };
}

const getMedian = (values: readonly number[]): number =>
  values.toSorted((a, b) => a - b)[values.length >> 1]!;

async function compare(): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'decoraft-bench-'));
  const peers = await freePeers(['echo', 'node']);
  const [echo, node] = await Promise.all([start(peers['echo']!), start(peers['node']!, directory)]);
  const cases = [
    { name: 'bare echo', server: echo, hasKeys: false },
    { name: 'command', server: node, hasKeys: false },
    { name: 'command with a key', server: node, hasKeys: true },
  ].map((each) => ({ ...each, rounds: [] as Awaited<ReturnType<typeof measure>>[] }));
  try {
    // The first round warms up.
    for (let round = 0; round <= ROUNDS; round++) {
      for (const { hasKeys, rounds, server } of cases) {
        const result = await measure(server, hasKeys);
        if (round > 0) rounds.push(result);
      }
    }
  } finally {
    for (const { child } of [echo, node]) child.kill('SIGKILL');
    await rm(directory, { recursive: true, force: true, maxRetries: 5 });
  }
  const bare = cases[0]!.rounds;
  console.table(
    cases.map(({ name, rounds }) => ({
      name,
      'requests/s': Math.round(getMedian(rounds.map(({ perSecond }) => perSecond))),
      'of the echo': getMedian(rounds.map(({ perSecond }, at) => perSecond / bare[at]!.perSecond)).toFixed(2),
      'server CPU µs/request': Math.round(getMedian(rounds.map(({ cpuUs }) => cpuUs))),
    })),
  );
}

process.env['NODE_ENV'] ??= 'production';
const [address, dataDir] = process.argv.slice(2);
await (address ? serve(address, dataDir) : compare());
