/** A stream of Node.js holds a descriptor before it is read, and its unhandled error would end the process. */
import { type ConnectOptions, connect, DecoraftError } from 'decoraft/client';
import { type PlainServerOptions, startNode } from 'decoraft/server';
import { once } from 'node:events';
import { createReadStream, mkdtempSync, type ReadStream, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { freePeers } from '../../support/node-process.js';
import { createAppClient } from './generated/client.js';
import { Rooms } from './generated/operations.js';
import { getCode } from './support.js';

const folder = mkdtempSync(join(tmpdir(), 'decoraft-streams-'));
const [PRESENT, MISSING] = [join(folder, 'present'), join(folder, 'missing')];
// Larger than the window of a stream, so that credit alone does not read it to its end.
writeFileSync(PRESENT, new Uint8Array(3_000_000));
afterAll(() => rmSync(folder, { recursive: true }));

async function start(server: Partial<PlainServerOptions> = {}, client: ConnectOptions = {}) {
  const service = new Rooms();
  const logged: string[] = [];
  const logger = {
    log: (level: string, text: string) => void (level !== 'info' && level !== 'debug' && logged.push(text)),
  };
  const listen = (await freePeers(['a']))['a']!;
  const options = { listen, logger, handleSignals: false, services: { rooms: service }, ...server };
  const host = await startNode({ ...options, machines: false });
  const cluster = await connect([listen], { logger, ...client });
  onTestFinished(() => cluster.close().then(() => host.close()));
  const files: ReadStream[] = [];
  const open = (path: string): ReadStream => files[files.push(createReadStream(path)) - 1]!;
  const expectAllClosed = () => expect.poll(() => files.filter(({ closed }) => !closed).length).toBe(0);
  return { rooms: createAppClient(cluster).rooms, service, logged, open, expectAllClosed };
}

async function readFirst(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items) return;
}

/** Waits without a listener for errors, which `once` would add. */
const whenClosed = (stream: ReadStream) => new Promise<void>((resolve) => stream.on('close', resolve));

describe('a returned stream', () => {
  it('fails its call, and not the server, if it has failed before its first read', async () => {
    let missing: ReadStream;
    const { open, rooms, service } = await start({
      interceptors: [(next) => (request) => next(request).finally(() => whenClosed(missing))],
    });
    service.open = () => (missing = open(MISSING));
    expect(await getCode(readFirst(rooms.download()))).toBe('Internal');
  });

  it('is closed if it only arrives after the cancellation of its call', async () => {
    const { expectAllClosed, logged, open, rooms, service } = await start();
    const returned = Promise.withResolvers<ReadStream>();
    service.open = vi.fn(() => returned.promise);
    const cancelling = new AbortController();
    const reading = getCode(readFirst(rooms.with({ signal: cancelling.signal }).download()));
    await expect.poll(() => service.open).toHaveBeenCalled();
    cancelling.abort();
    await Promise.all([reading, rooms.wait()]);
    returned.resolve(open(PRESENT));
    await expectAllClosed();
    expect(logged).toEqual([]);
  });

  it('is cancelled if it is a web stream that was never read', async () => {
    const refuse = () => Promise.reject(new DecoraftError('NotFound', 'withdrawn'));
    const { rooms, service } = await start({
      interceptors: [(next) => (request) => next(request).then(refuse)],
    });
    const cancel = vi.fn();
    service.open = () => new ReadableStream({ cancel });
    expect(await getCode(readFirst(rooms.download()))).toBe('NotFound');
    await expect.poll(() => cancel).toHaveBeenCalledOnce();
  });

  it('logs the error of a finally that runs after its call has ended', async () => {
    const { logged, rooms, service } = await start();
    service.open = () => failInFinally();
    await readFirst(rooms.download());
    await expect
      .poll(() => logged)
      .toEqual([expect.stringMatching(/download failed after its call.*no rollback/)]);
  });
});

async function* failInFinally(): AsyncGenerator<Uint8Array> {
  try {
    for (;;) yield new Uint8Array(100_000);
  } finally {
    await Promise.reject(new Error('no rollback'));
  }
}

describe('a sent stream', () => {
  it('is closed however its call ends', async () => {
    const { expectAllClosed, logged, open, rooms } = await start();
    const aborted = rooms.with({ signal: AbortSignal.abort() });
    const codes = await Promise.all(
      [
        rooms.upload(0, open(PRESENT)),
        rooms.upload(1, open(PRESENT)),
        rooms.upload(0, open(MISSING)),
        rooms.upload(1, open(MISSING)),
        rooms.upload('one' as never, open(PRESENT)),
        rooms.with({ timeoutMs: -1 }).upload(1, open(PRESENT)),
        readFirst(rooms.echo(0, open(PRESENT))),
        aborted.upload(1, open(PRESENT)),
        readFirst(aborted.echo(1, open(PRESENT))),
      ].map(getCode),
    );
    expect(codes.slice(0, 7)).toEqual([
      'ok',
      'ok',
      'ok',
      'ENOENT',
      'InvalidArgument',
      'InvalidArgument',
      'ok',
    ]);
    await expectAllClosed();
    expect(logged).toEqual([]);
  });

  it('is closed by the signal of a call whose loop never starts', async () => {
    const { open, rooms } = await start();
    const [file, cancelling] = [open(PRESENT), new AbortController()];
    rooms.with({ signal: cancelling.signal }).echo(1, file);
    cancelling.abort();
    expect(file.destroyed).toBe(true);
  });

  it('keeps an error from before its loop for that loop', async () => {
    const { open, rooms } = await start();
    const missing = open(MISSING);
    const echoes = rooms.echo(1, missing);
    await whenClosed(missing);
    expect(await getCode(readFirst(echoes))).toBe('ENOENT');
  });

  it('survives the attempts of one call, and is refused by a second call', async () => {
    let attempts = 0;
    const { open, rooms } = await start(
      {
        interceptors: [
          (next) => (request) => {
            if (attempts++ === 0) throw new DecoraftError('Overloaded', 'later');
            return next(request);
          },
        ],
      },
      { interceptors: [(send) => (request) => send(request).catch(() => send(request))] },
    );
    const file = open(PRESENT);
    expect([await rooms.upload(2, file), attempts]).toEqual([2, 2]);
    await expect(rooms.upload(2, file)).rejects.toThrow(
      'an earlier call has closed this stream; open a new one',
    );
  });

  it('leaves the socket of an unread HTTP request open for its response', async () => {
    const { rooms } = await start();
    const web = createServer((request, response) => {
      void rooms.upload(0, request).then((count) => response.end(`${count} parts`));
    });
    await once(web.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => web.close().closeAllConnections());
    const url = `http://127.0.0.1:${(web.address() as AddressInfo).port}`;
    expect(await (await fetch(url, { method: 'POST', body: 'text' })).text()).toBe('0 parts');
  });

  it('warns of the error of a finally that runs after its call has ended', async () => {
    const { logged, rooms } = await start();
    expect(await rooms.upload(1, failInFinally())).toBe(1);
    await expect
      .poll(() => logged)
      .toEqual([expect.stringMatching(/upload: the sent stream failed.*no rollback/)]);
  });
});
