/**
 * Measures the time from a saved file to the new result of a live query in Chromium. It runs the machines of
 * `examples/realworld` in a new project, with that project's `npm run dev`.
 */
import { createToken } from 'decoraft/server';
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'rolldown';
import { freePeers, until } from '../../test/support/node-process.js';
import { findChromium, Page } from '../../test/web/chromium.js';
import { PageServer } from '../../test/web/page-server.js';
import { median } from '../support/quantiles.js';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const CLI = 'node_modules/@decoraft/cli/dist/main.js';
const MACHINES = 'src/site.machine.ts';
/** Part of the query `Site.tags`. Each save adds another tag there. */
const EDITED = '...new Set(tags)';
const LIMIT_MS = 300_000;
/** Runs before the modules of the page, which keep the class that they find. */
const COUNT_SOCKETS = `globalThis.openedSockets = 0;
globalThis.WebSocket = class extends globalThis.WebSocket {
  constructor(...args) {
    super(...args);
    this.addEventListener('open', () => openedSockets++);
  }
};`;

/** Prints the time of each save, and returns the median in seconds. */
export async function measurePage(clone: string, rounds: number): Promise<number> {
  const chromium =
    findChromium() ?? assert.fail('Chromium is missing: install it, or set CHROMIUM to its path');
  const cwd = mkdtempSync(join(tmpdir(), 'decoraft-bench-dev-'));
  let code = '';
  const server = await PageServer.start(() => COUNT_SOCKETS + code);
  await createProject(cwd, clone, server.origin);
  const { scripts } = JSON.parse(readFileSync(join(cwd, 'package.json'), 'utf8')) as {
    scripts: { dev: string };
  };
  const dev = spawn(process.execPath, [CLI, ...scripts.dev.split(' ').slice(1)], { cwd });
  const exited = once(dev, 'close');
  let output = '';
  for (const stream of [dev.stdout, dev.stderr]) stream.on('data', (text) => (output += text));
  let page: Page | undefined;
  try {
    await until('a node has started', () => output.includes('node started'), LIMIT_MS);
    code = (await build({ cwd, input: 'src/page.js', platform: 'browser', write: false })).output[0].code;
    page = await Page.open(chromium, server.origin);
    const times = await timeSaves(join(cwd, MACHINES), page, rounds);
    const all = times.map((time) => time.toFixed(2)).join(', ');
    const sockets = Number(await page.evaluate('openedSockets'));
    assert.ok(sockets > 0, 'the page has not counted its connections');
    console.log(`${clone}: ${median(times).toFixed(2)} s (${all}); connections of the page: ${sockets}`);
    return median(times);
  } catch (cause) {
    throw new Error(`${scripts.dev} printed:\n${output}\n${page?.console.join('\n')}`, { cause });
  } finally {
    dev.kill('SIGINT');
    await Promise.all([exited, page?.close(), server.close()]);
    rmSync(cwd, { recursive: true });
  }
}

async function timeSaves(path: string, page: Page, rounds: number): Promise<number[]> {
  const source = readFileSync(path, 'utf8');
  assert.ok(source.includes(EDITED), `${MACHINES} no longer contains ${EDITED}`);
  const waitFor = (text: string) =>
    until(
      `the page shows ${text}`,
      async () => (await page.evaluate('document.body?.textContent')) === text,
      LIMIT_MS,
    );
  await waitFor('[]');
  const times: number[] = [];
  for (let round = 0; round < rounds; round++) {
    const startMs = performance.now();
    writeFileSync(path, source.replace(EDITED, `'save ${round}', ${EDITED}`));
    await waitFor(`["save ${round}"]`);
    times.push((performance.now() - startMs) / 1_000);
  }
  return times;
}

async function createProject(cwd: string, clone: string, origin: string): Promise<void> {
  const write = (name: string, text: string): void => writeFileSync(join(cwd, 'src', name), text);
  symlinkSync(join(clone, 'node_modules'), join(cwd, 'node_modules'));
  execFileSync(process.execPath, [CLI, 'init'], { cwd });
  for (const path of ['src/key-value.machine.ts', 'src/generated', 'decoraft.lock.json'])
    rmSync(join(cwd, path), { recursive: true });
  cpSync(join(ROOT, 'examples/realworld/src'), join(cwd, 'src'), { recursive: true });
  // The new project has only drafts, like one before its first deployment.
  rmSync(join(cwd, 'src/releases'), { recursive: true });
  const [secret = ''] = /\w{64}/.exec(readFileSync(join(cwd, '.env'), 'utf8')) ?? [];
  write('peers.ts', `export const peers = ${JSON.stringify(await freePeers())};`);
  write(
    'node.ts',
    `import { startNode } from 'decoraft/server';
    import { machines } from './generated/server.js';
    await startNode({ machines, origins: ['${origin}'] });
    console.log('node started');`,
  );
  write(
    'page.js',
    `import { connect } from 'decoraft/client';
    import { createAppClient } from './generated/client.ts';
    import { peers } from './peers.ts';
    const token = '${await createToken({ secret, id: 'ada' })}';
    const cluster = await connect(Object.values(peers), { token, connectTimeoutMs: ${LIMIT_MS} });
    const tags = createAppClient(cluster).site.live.tags();
    tags.subscribe(() => (document.body.textContent = JSON.stringify(tags.current)));`,
  );
}
