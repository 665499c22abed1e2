import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { freePeers, until } from '../../support/node-process.js';
import { findChromium, Page } from '../../web/chromium.js';
import { createReader } from '../reader.mjs';

const FRONT_PAGE = 'site/front-page.md';
const reader = await createReader(FRONT_PAGE);

void test('the commands of the front page start an app that shows the messages of its machine', async (context) => {
  const text = readFileSync(new URL(`../../../${FRONT_PAGE}`, import.meta.url), 'utf8');
  const [, create, start] = /```sh\n(.*)\n(.*)\n```/.exec(text);
  await reader.run(create);
  reader.save('../my-app/src/peers.ts', `export const peers = ${JSON.stringify(await freePeers())};`);
  const [url] = await reader.start(start).waitFor(/http:\/\/localhost:\d+\/$/m);
  const page = await Page.open(findChromium(), url);
  context.after(() => page.close());
  const find = (selector) => `document.querySelector('${selector}')`;
  const waitFor = (selector) => until(selector, () => page.evaluate(`${find(selector)}?.textContent`));
  const click = (selector) => page.evaluate(`${find(selector)}.click()`);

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
  await click('li button');
  assert.equal(await waitFor('section .note'), 'Nothing to do yet.');
});
