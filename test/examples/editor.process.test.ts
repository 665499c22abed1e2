/** The editor in Chromium, on real processes. `DECORAFT_TEST_SCREENSHOTS=FOLDER` keeps a picture of each step. */
import { connect } from 'decoraft/client';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { HashRing, ShardRing } from 'decoraft/sharding';
import { expect, it, onTestFinished } from 'vitest';
import { servePage } from '../../examples/editor/dist/page-server.js';
import { Processes } from '../../examples/editor/dist/processes.js';
import { freePeers, until } from '../support/node-process.js';
import { chromiumFor, Page } from '../web/chromium.js';

const READ_TEXT = `[...document.querySelectorAll('.cm-line')].map((line) => {
  const copy = line.cloneNode(true);
  copy.querySelectorAll('.cm-ySelectionCaret').forEach((caret) => caret.remove());
  return copy.textContent;
}).join('')`;

async function visit(chromium: string, url: string, user: string) {
  const page = await Page.open(chromium, url, ['--window-size=900,560']);
  onTestFinished(() => page.close());
  const read = async (selector: string) =>
    (await page.evaluate(`document.querySelector(${JSON.stringify(selector)})?.textContent ?? ''`)) as string;
  const see = (selector: string, text: string) =>
    until(`${user} sees ${text}`, async () => (await read(selector)).includes(text));
  const words: string[] = [];
  const type = async (): Promise<string> => {
    words.push(`${user}${words.length}; `);
    await page.evaluate(`document.querySelector('.cm-content').focus()`);
    await page.send('Input.insertText', { text: words.at(-1) });
    return words.at(-1)!;
  };
  return { page, read, see, words, type, user, readText: () => page.evaluate(READ_TEXT) as Promise<string> };
}

it(
  'two users type through each change of owner, and a removed one stops',
  { timeout: 240_000 },
  async (context) => {
    const chromium = chromiumFor(context);
    const [site, ...addresses] = Object.values(await freePeers('pabc123456'.split('')));
    const [nodes, servers] = [addresses.slice(0, 3), addresses.slice(3)];
    const folder = mkdtempSync(join(tmpdir(), 'decoraft-editor-'));
    const processes = new Processes(nodes, `http://${site}`);
    onTestFinished(() => (processes.kill(), rm(folder, { recursive: true, force: true, maxRetries: 20 })));
    const vite = await servePage(Number(site!.split(':')[1]), processes);
    onTestFinished(() => vite.close());
    await processes.startNodes(folder);
    const cluster = await connect(nodes, { secret: processes.secret });
    onTestFinished(() => cluster.close());
    const ring = await ShardRing.open(cluster, { group: 'rooms', members: 'online' });
    const getOwner = (name: string) => ring.node(name).address;

    const startServer = async (): Promise<void> => {
      const count = ring.state.ring.members.length;
      await processes.startServer(servers.shift()!);
      await until('the server is in the ring', () => ring.state.ring.members.length > count);
    };

    // Each server joins under its address, so it is known which document the second one will take.
    const pair = new HashRing(servers.slice(0, 2).map((id) => ({ id, weight: 1 })));
    const name = Array.from({ length: 64 }, (_, at) => `ada/plan-${at}`).find(
      (key) => pair.ownerOf(key) === servers[1],
    )!;
    await startServer();
    const open = (user: string) => visit(chromium, `http://${site}/?user=${user}&document=${name}`, user);
    const ada = await open('ada');
    await ada.see('output', 'Saved');
    await ada.page.evaluate(
      `document.querySelector('input').value = 'grace'; document.querySelector('button').click()`,
    );
    await ada.see('ul', 'grace');
    const grace = await open('grace');
    await grace.see('output', 'Saved');

    const takePictures = async (step: string): Promise<void> => {
      const { DECORAFT_TEST_SCREENSHOTS: target } = process.env;
      for (const { page, user } of target ? [ada, grace] : [])
        writeFileSync(join(target!, `${step}-${user}.png`), await page.takeScreenshot());
    };
    /** Both type until the fault has had its effect. Then each must see what the other types next. */
    const typeThrough = async (step: string, isOver: () => boolean): Promise<void> => {
      let typedMs = 0;
      await until(step, async () => {
        if (isOver()) return true;
        if (performance.now() - typedMs > 300)
          await Promise.all([ada.type(), grace.type()]).then(() => (typedMs = performance.now()));
        return false;
      });
      const startMs = performance.now();
      const [hers, theirs] = await Promise.all([ada.type(), grace.type()]);
      await until(
        `typing resumes: ${step}`,
        async () => (await grace.readText()).includes(hers) && (await ada.readText()).includes(theirs),
      );
      await context.annotate(`${step}: typing resumed after ${Math.round(performance.now() - startMs)} ms`);
      for (const user of [ada, grace])
        await Promise.all([user.see('output', 'Saved'), user.see('#place', getOwner(name))]);
      await takePictures(step);
    };

    await typeThrough('start', () => true);
    await ada.see('.cm-ySelectionInfo', 'grace');
    await grace.see('.cm-ySelectionInfo', 'ada');
    const joining = startServer();
    await typeThrough('join', () => ring.state.ring.members.length === 2);
    await joining;
    for (const signal of ['SIGTERM', 'SIGKILL', 'SIGSTOP'] as const) {
      if (ring.state.ring.members.length < 2) await startServer();
      const owner = getOwner(name);
      processes.running.get(owner)!.kill(signal);
      await typeThrough(signal, () => getOwner(name) !== owner);
      if (signal !== 'SIGSTOP') continue;
      processes.running.get(owner)!.kill('SIGCONT');
      await typeThrough('SIGCONT', () => getOwner(name) === owner);
    }
    const leader = await until('a leader is known', async () => (await cluster.info()).leader);
    processes.running.get(nodes[Number(leader.slice(1))]!)!.kill('SIGKILL');
    await typeThrough('leader', () => true);

    // A new owner and a new page only have what is stored.
    const text = await ada.readText();
    expect([await grace.readText(), text.length]).toEqual([
      text,
      [...ada.words, ...grace.words].join('').length,
    ]);
    await ada.page.evaluate(`document.querySelector('li button').click()`);
    await grace.see('[role=alert]', 'not shared with you');
    const secret = await ada.type();
    await ada.see('output', 'Saved');
    await takePictures('removed');
    expect(await grace.readText()).toBe(text);
    await ada.page.send('Page.navigate', { url: 'about:blank' });
    processes.running.get(getOwner(name))!.kill('SIGKILL');
    const again = await open('ada');
    await again.see('.cm-content', secret.trim());
    expect((await again.readText()).replace(secret, '')).toBe(text);

    await again.page.send('Input.insertText', { text: 'A long paste. '.repeat(10_000) });
    await again.see('output', 'Saved');
  },
);
