/** SIGTERM for one server after the other, while slow methods run on all of them. */
import { connect, type DecoraftError } from 'decoraft/client';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { createRequest, readReply } from '../features/http/support.js';
import { freePeers, NodeProcess, until } from '../support/node-process.js';
import { RoomsClient } from './plain-servers/generated/rooms.client.js';

const PROGRAM = ['--import', 'tsx', fileURLToPath(new URL('restarted-program.ts', import.meta.url))];
/** Each server receives a call through each interface this often. */
const CALL_EVERY_MS = 500;

it(
  'a rolling restart of three nodes and two plain servers interrupts no method',
  { tags: 'long' },
  async () => {
    const servers = await startServers(['a', 'b', 'c', 'plain1', 'plain2'], 5_000);
    await restartUnderLoad(servers);
  },
);

it('a restart of the only node interrupts no method', async () => {
  await restartUnderLoad(await startServers(['a'], 3_000));
});

async function startServers(ids: readonly string[], methodMs: number): Promise<NodeProcess[]> {
  const directory = mkdtempSync(join(tmpdir(), 'decoraft-restart-'));
  const addresses = await freePeers(ids);
  const options = { program: PROGRAM, more: { methodMs } };
  const servers = ids.map((id) => new NodeProcess(id, join(directory, id), addresses, options));
  onTestFinished(async () => {
    await Promise.all(servers.map((server) => server.kill()));
    rmSync(directory, { recursive: true });
  });
  for (const server of servers) server.start();
  await Promise.all(servers.map((server) => server.whenReady()));
  return servers;
}

async function restartUnderLoad(servers: readonly NodeProcess[]): Promise<void> {
  const count = (line: string, among = servers) =>
    among.reduce((sum, { output }) => sum + output.split(line).length - 1, 0);
  const connections = await Promise.all(servers.map(({ address }) => connect([address])));
  onTestFinished(async () => void (await Promise.all(connections.map((each) => each.close()))));
  const calls: Promise<string>[] = [];
  const timer = setInterval(() => {
    for (const [at, { address }] of servers.entries()) {
      const rooms = new RoomsClient(connections[at]!.node(address), 'rooms', { timeoutMs: 30_000 });
      calls.push(
        rooms.wait().catch(({ code }: DecoraftError) => code),
        callOverHttp(address),
      );
    }
  }, CALL_EVERY_MS);
  onTestFinished(() => clearInterval(timer));

  const stopsMs: number[] = [];
  for (const server of servers) {
    await until('methods run', () => count('method began', [server]) >= count('method ended', [server]) + 2);
    const startMs = performance.now();
    await server.kill('SIGTERM');
    stopsMs.push(Math.round(performance.now() - startMs));
    if (servers.length === 1) break;
    server.start();
    await server.whenReady();
  }
  clearInterval(timer);

  const outcomes = Object.groupBy(await Promise.all(calls), (outcome) => outcome);
  const { done = [], Unavailable: refused = [], unreachable = [], ...others } = outcomes;
  console.log({ done: done.length, refused: refused.length, unreachable: unreachable.length, stopsMs });
  expect(others).toEqual({});
  // So no method has started for a caller that was refused, or that has lost its connection.
  await expect.poll(() => [count('method began'), count('method ended')]).toEqual([done.length, done.length]);
}

function callOverHttp(address: string): Promise<string> {
  return readReply(fetch(createRequest(`http://${address}/api/rooms/wait`, {}))).then(
    ({ body }) => Object(body).code ?? body,
    () => 'unreachable',
  );
}
