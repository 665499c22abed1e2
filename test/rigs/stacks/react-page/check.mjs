import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { freePeers, until } from '../../../support/node-process.js';
import { findChromium, Page } from '../../../web/chromium.js';
import { createReader } from '../reader.mjs';

const FRONT_PAGE = 'site/front-page.md';
const reader = await createReader(FRONT_PAGE);

void test('the commands of the front page start an app that shows the messages of its machine', async (context) => {
  const text = readFileSync(new URL(`../../../../${FRONT_PAGE}`, import.meta.url), 'utf8');
  const [, create, start] = /```sh\n(.*)\n(.*)\n```/.exec(text);
  await reader.run(create);
  reader.save('../my-app/src/peers.ts', `export const peers = ${JSON.stringify(await freePeers(['dev']))};`);
  const [url] = await reader.start(start).waitFor(/http:\/\/localhost:\d+\/$/m);
  const page = await Page.open(findChromium(), url);
  context.after(() => page.close());
  const find = (selector) => `document.querySelector('${selector}')`;
  // Evaluating fails while the page reloads.
  const waitFor = (selector) =>
    until(selector, () => page.evaluate(`${find(selector)}?.textContent`).catch(() => undefined));
  const click = (selector) => page.evaluate(`${find(selector)}.click()`);

  await waitFor('.users');
  await click('.users button');
  await waitFor('.live');
  await click('form button');
  assert.equal(await waitFor('[role=alert]'), 'Enter a title first.');
  await page.evaluate(`${find('form input')}.focus()`);
  await page.send('Input.insertText', { text: 'Ship it' });
  await click('form button');
  assert.equal(await waitFor('li span'), 'Ship it');
  assert.equal(await page.evaluate(find('[role=alert]')), null);
  await click('li input');
  await waitFor('li :checked + span');
  for (const [user, shown] of [
    ['last', 'section .note'],
    ['first', 'li span'],
  ]) {
    await click('.note button');
    await waitFor('.users');
    await click(`.users :${user}-child`);
    await waitFor(shown);
  }
  await click('li button');
  assert.equal(await waitFor('section .note'), 'Nothing to do yet.');
});

void test('the app passes its own checks, and its build has no login without a token', async () => {
  await reader.run('cd ../my-app');
  await reader.run('npm run check && npm test && VITE_NODES=wss://nodes.example.org npm run build');
  await reader.run(
    '. ./.env && grep -rq nodes.example.org dist && ! grep -rqE "@decoraft/token|$DECORAFT_SECRET" dist',
  );
});

void test('its node starts as in the Dockerfile, with the name and the peers of a pod', async () => {
  await reader.run('npm run release && npx tsc --noEmit false --rootDir src --outDir dist');
  const { pod } = await freePeers(['pod']);
  const env = { NODE_ENV: 'production', DECORAFT_ID: 'my-app-0', DECORAFT_PEERS: `my-app-0=${pod}` };
  for (const line of ['node --env-file=.env dist/node.js', 'npm run node']) {
    const node = reader.start(line, env);
    await until(line, async () => (await fetch(`http://${pod}/readyz`).catch(() => undefined))?.ok);
    await node.kill();
  }
});
