import { connect } from 'decoraft/client';
import { createSecret, createToken } from 'decoraft/server';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createConnection } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFailed, onTestFinished } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { freePeers } from '../../support/node-process.js';

/** Nothing, a part of a TLS handshake, a part of a request, and a request whose connection stays open. */
const GREETINGS = [
  '',
  '\x16\x03\x01\x02\x00',
  'GET / HTTP/1.1\r\n',
  'GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n',
];
/** A program that waits forever for its storage fails its test after this time. */
const HANG_MS = 90_000;
const POLL = { timeout: 30_000 };

describe.runIf(process.platform === 'linux')('with a low limit of open files', () => {
  it('a node serves during a flood of sockets, and while its application leaks descriptors', async () => {
    const address = (await freePeers(['a']))['a']!;
    const secret = createSecret();
    const { child, ended } = launch('node', 512, address, secret);
    const receive = () =>
      Promise.race([once(child, 'message').then(([[result]]) => result as unknown), ended]);
    const request = (...message: unknown[]) => {
      child.send(message);
      return receive();
    };
    const connectCounter = async () => {
      const token = await createToken({ secret, id: 'backend', roles: ['decoraft:admin'] });
      const cluster = await connect([address], { token });
      onTestFinished(() => cluster.close());
      return CounterClient.entities(cluster, 'counters', { timeoutMs: 30_000 }).get('key');
    };
    expect(await receive()).toBeUndefined();

    // The application leaves less than the share of connections.
    await request('leak');
    await request('free', 200);
    await flood(address, 600);
    const counter = await connectCounter();
    expect(await counter.add(1)).toBe(1);
    expect((await fetch(`http://${address}/livez`)).status).toBe(200);
    expect(await request('snapshot')).toBe('saved');

    await request('leak');
    for (let value = 2; value <= 30; value++) expect(await counter.add(1)).toBe(value);
    const addAndSave = () => counter.add(0).then(() => request('snapshot'));
    await expect.poll(addAndSave, POLL).toContain('Overloaded');
    await request('free');
    await expect.poll(addAndSave, POLL).toBe('saved');
    expect(await (await connectCounter()).add(1)).toBe(31);
  });

  it('reads continue, and RocksDB loses no row when its flush cannot open a file', async () => {
    expect(await launch('storage', 512).ended).toEqual({ code: 0, output: '' });
  });

  it('storage refuses a limit that is too low', async () => {
    expect((await launch('storage', 500).ended).output).toContain('may open 500 files, but a node needs');
  });

  it('storage names the operation that its file system lacks', async () => {
    const { output } = await launch('probe', 512).ended;
    expect(output.trim().split('\n')).toEqual([
      expect.stringMatching(/^Unimplemented: .* cannot flush a directory: EINVAL/),
      expect.stringMatching(/^Unimplemented: .* cannot flush a file: ENOSYS/),
      expect.stringMatching(/^DiskFailed: .*EIO/),
      expect.stringMatching(/^Unimplemented: .* cannot create the hard links/),
      'opens',
    ]);
  });
});

function launch(name: string, limit: number, ...more: string[]) {
  const directory = mkdtempSync(join(tmpdir(), 'decoraft-descriptors-'));
  const program = fileURLToPath(new URL(`descriptors/${name}.mjs`, import.meta.url));
  const command = [`ulimit -n ${limit} && exec "$0" "$@"`, process.execPath, program, directory, ...more];
  const child = spawn('sh', ['-c', ...command], {
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    timeout: HANG_MS,
    killSignal: 'SIGKILL',
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream!.on('data', (text) => (output += text));
  const ended = once(child, 'close').then(([code]) => ({ code: code as unknown, output }));
  onTestFailed(() => console.error(output));
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await ended;
    rmSync(directory, { recursive: true });
  });
  return { child, ended };
}

/** Resolves when the node has closed half of the sockets. */
async function flood(address: string, count: number): Promise<void> {
  const sockets = Array.from({ length: count }, (_, at) => {
    const socket = createConnection(Number(address.split(':')[1]), '127.0.0.1');
    socket.write(GREETINGS[at % GREETINGS.length]!);
    return socket.on('error', () => undefined).resume();
  });
  onTestFinished(() => sockets.forEach((socket) => socket.destroy()));
  await expect.poll(() => sockets.filter(({ closed }) => closed).length, POLL).toBeGreaterThan(count / 2);
}
