/**
 * Measures the time from `npm start` of a new project until its console shows the entry of a command, in a browser that
 * is already open. Run it with `npx tsx bench/console.ts`; it needs Chromium and the ports 2101 to 2103.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { until } from '../examples/key-value/src/node-process.js';
import { findChromium, Page } from '../test/support/chromium.js';

const CONSOLE_URL = 'http://127.0.0.1:2101/console';
const root = join(import.meta.dirname, '..');
const folder = mkdtempSync(join(tmpdir(), 'decoraft-console-'));
const cwd = join(folder, 'app');
const cli = join(root, 'packages/cli/dist/main.js');

// Stands in for `npm install`.
symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'));
mkdirSync(join(cwd, 'node_modules/.bin'), { recursive: true });
writeFileSync(join(cwd, 'node_modules/.bin/decoraft'), `#!/bin/sh\nexec node '${cli}' "$@"\n`, {
  mode: 0o755,
});
execFileSync(process.execPath, [cli, 'init'], { cwd });

const page = await Page.open(findChromium() ?? 'chromium', 'about:blank');
const startedMs = performance.now();
const nodes = spawn('npm', ['start'], { cwd, detached: true, stdio: 'inherit' });

async function step(what: string, isDone: () => Promise<unknown>): Promise<void> {
  await until(what, () => isDone().catch(() => false), 120_000);
  console.log(`${((performance.now() - startedMs) / 1_000).toFixed(1)} s: ${what}`);
}

try {
  await step('the node serves the console', async () => (await fetch(CONSOLE_URL, { method: 'HEAD' })).ok);
  await page.send('Page.navigate', { url: `${CONSOLE_URL}#call` });
  await step('the form is sent', () =>
    page.evaluate('document.forms[0].requestSubmit(), location.hash = "log"'),
  );
  await step('the log shows the entry', () => page.evaluate('document.querySelector(".row") !== null'));
} finally {
  process.kill(-nodes.pid!, 'SIGKILL');
  await Promise.all([once(nodes, 'exit'), page.close()]);
  rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
}
