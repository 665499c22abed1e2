import { connect, DecoraftError } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import express from 'express';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it, onTestFinished, vi } from 'vitest';
import { freePeers } from '../../../test/support/node-process.js';
import { Pages } from '../src/index.js';
import { PagesClient } from '../src/pages/generated/pages.client.js';
import { servePage } from '../src/pages/serve-page.js';

const machines = { shop: new Pages(), blog: new Pages(), wiki: new Pages() };
const logger = { log: () => undefined };
const node = await startNode({
  id: 'a',
  peers: await freePeers(['a']),
  dataDir: ':memory:',
  machines,
  logger,
});
afterAll(() => node.close());

/** The stack `react-page` switches real releases. */
let activeRelease = 1;
let builtMs = 0;

/** Each page has one script, which is named after it. */
function build(name: string, release: number, script: string | Buffer = name.repeat(100)): string {
  const folder = mkdtempSync(join(tmpdir(), 'decoraft-page-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  mkdirSync(join(folder, 'assets'));
  writeFileSync(join(folder, 'index.html'), name);
  writeFileSync(join(folder, 'assets', `${name}.js`), script);
  writeFileSync(
    join(folder, 'decoraft-page.json'),
    JSON.stringify({ application: 'app', release, builtMs: ++builtMs }),
  );
  return folder;
}

async function startServer(machine: string, folder: string) {
  const cluster = await connect([node.address], { logger });
  onTestFinished(() => cluster.close());
  const info = await cluster.info();
  vi.spyOn(cluster, 'info').mockImplementation(async () => ({
    ...info,
    applications: { app: activeRelease },
  }));
  const server = express()
    .use(await servePage(cluster, machine, folder))
    .listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const request = (path: string, options?: RequestInit) =>
    fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`, options);
  return { request, read: async (path = '/') => (await request(path)).text() };
}

it('serves the newest page of the active release on all servers, whatever their own builds', async () => {
  const firstFolder = build('first', 1);
  const old = await startServer('shop', firstFolder);
  const next = await startServer('shop', build('second', 2, randomBytes(600_000)));
  expect([await old.read(), await next.read()]).toEqual(['first', 'first']);
  expect((await (await old.request('/assets/second.js')).arrayBuffer()).byteLength).toBe(600_000);

  activeRelease = 2;
  await expect
    .poll(() => Promise.all([old.read(), next.read()]), { timeout: 10_000 })
    .toEqual(['second', 'second']);

  activeRelease = 1;
  await startServer('shop', build('corrected', 1));
  const restarted = await startServer('shop', firstFolder);
  expect(await restarted.read()).toBe('corrected');
  await expect.poll(() => next.read(), { timeout: 10_000 }).toBe('corrected');
});

it('serves the routes of the page, and lets browsers cache its files', async () => {
  const { read, request } = await startServer('blog', build('my page', 1));
  expect(await read('/reset')).toBe('my page');
  expect((await request('/', { method: 'POST' })).status).toBe(404);
  for (const path of ['/missing.png', '/assets/missing.js', '/%.js'])
    expect((await request(path)).status).toBe(404);

  const asset = await request('/assets/my%20page.js');
  expect(await asset.text()).toBe('my page'.repeat(100));
  expect(Object.fromEntries(asset.headers)).toMatchObject({
    'cache-control': 'public, max-age=31536000, immutable',
    'content-encoding': 'gzip',
    'content-type': 'text/javascript; charset=utf-8',
  });
  const plain = await request('/assets/my%20page.js', { headers: { 'accept-encoding': 'identity' } });
  expect(plain.headers.has('content-encoding')).toBe(false);

  const { headers } = await request('/');
  expect(headers.get('cache-control')).toBe('no-cache');
  const conditional = { 'if-none-match': headers.get('etag')!, 'cache-control': 'max-age=0' };
  expect((await request('/', { headers: conditional })).status).toBe(304);
});

it('serves the stored page while its own upload fails, and tries that again', async () => {
  await startServer('wiki', build('stored', 1));
  const addChunk = vi
    .spyOn(PagesClient.prototype, 'addChunk')
    .mockRejectedValue(new DecoraftError('NoSpace', 'full'));
  onTestFinished(() => addChunk.mockRestore());
  const { read } = await startServer('wiki', build('newer', 1));
  expect(await read()).toBe('stored');
  addChunk.mockResolvedValue().mockClear();
  await expect.poll(() => addChunk.mock.calls.length, { timeout: 10_000 }).toBeGreaterThan(0);
});

it('refuses a folder that the plugin has not built', async () => {
  const folder = build('page', 1);
  rmSync(join(folder, 'decoraft-page.json'));
  await expect(startServer('blog', folder)).rejects.toThrow('has no decoraft-page.json');
});

it('keeps the pages that a rollback or an open tab needs, and no abandoned upload', () => {
  const pages = testMachine(new Pages());
  function addChunk(id: string, release: number, chunkCount = 1): void {
    pages.addChunk(
      { id, application: 'app', release, builtMs: ++builtMs, chunkCount },
      0,
      new Uint8Array(1),
      1,
    );
  }
  addChunk('abandoned', 1, 2);
  expect(pages.listBuilds()).toEqual([]);
  for (const release of [1, 2, 3, 4, 5, 6, 7]) for (const edit of 'abcd') addChunk(release + edit, release);

  expect(pages.listBuilds().map(({ id }) => id)).toEqual(['1d', '3d', '4d', '5d', '6d', '7b', '7c', '7d']);
  expect(['abandoned', '2d', '7b'].map((id) => pages.readChunk(id, 0)?.length)).toEqual([
    undefined,
    undefined,
    1,
  ]);
});
