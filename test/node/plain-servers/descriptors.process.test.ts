import { connect } from 'decoraft/client';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { createReadStream, existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { freePeers } from '../../support/node-process.js';
import { scaled } from '../../support/seeds.js';
import { createAppClient } from './generated/client.js';
import { getCode } from './support.js';

const countDescriptors = (pid: number): number => readdirSync(`/proc/${pid}/fd`).length;

async function readFirst(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items) return;
}

it.runIf(existsSync('/proc/self/fd'))(
  'calls with file streams that fail, are refused, are cancelled or are never read leave no descriptor open',
  { tags: 'sampled', timeout: 300_000 },
  async () => {
    const folder = mkdtempSync(join(tmpdir(), 'decoraft-descriptors-'));
    const [present, missing] = [join(folder, 'present'), join(folder, 'missing')];
    writeFileSync(present, new Uint8Array(300_000));
    const address = (await freePeers(['a']))['a']!;
    const server = fork(new URL('file-server.ts', import.meta.url), [address, present, missing], {
      execArgv: ['--import', 'tsx'],
    });
    onTestFinished(() => {
      server.kill('SIGKILL');
      rmSync(folder, { recursive: true });
    });
    await once(server, 'message');
    await using cluster = await connect([address]);
    const { rooms } = createAppClient(cluster);
    const cancelSoon = <Result>(call: (own: typeof rooms) => Result): Result => {
      const cancelling = new AbortController();
      setImmediate(() => cancelling.abort());
      return call(rooms.with({ signal: cancelling.signal }));
    };
    const calls = [
      () => rooms.upload(0, createReadStream(present)),
      () => rooms.upload(1, createReadStream(present)),
      () => rooms.upload(1, createReadStream(missing)),
      () => rooms.upload('refused' as never, createReadStream(present)),
      () => cancelSoon((own) => own.upload(1_000, createReadStream(present))),
      () => readFirst(rooms.echo(0, createReadStream(present))),
      () => readFirst(rooms.download()),
      () => readFirst(rooms.download()),
      () => cancelSoon((own) => readFirst(own.download())),
      () => cancelSoon((own) => readFirst(own.download())),
    ];
    const count = () => [process.pid, server.pid!].map(countDescriptors);
    await rooms.wait();
    const before = count();
    const codes = new Set<unknown>();
    for (let round = 0; round < scaled(10_000) / calls.length; round++)
      for (const code of await Promise.all(calls.map((call) => getCode(call())))) codes.add(code);
    expect([...codes]).toEqual(expect.arrayContaining(['ok', 'ENOENT', 'InvalidArgument', 'Internal']));
    await expect.poll(count, { timeout: 10_000 }).toEqual(before);
  },
);
