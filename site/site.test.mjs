/**
 * Tests the built site in Chromium, and writes screenshots to `screenshots/`. Run it with
 * `npm run drill -- site`.
 */
import axe from 'axe-core';
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { serve } from 'vitepress';
import { until } from '../test/support/node-process.js';
import { findChromium, Page } from '../test/web/chromium.js';

const SITE = import.meta.dirname;
const PAGES = join(SITE, 'generated');
const DIST = join(SITE, 'dist');
/** One page of each kind. */
const SAMPLES = [
  'index',
  'manual',
  'jobs/cron',
  'coordination/etcd',
  'reference/options',
  'api/decoraft.sharding',
];
const SCREENS = [
  [1_280, 'light'],
  [400, 'dark'],
];

const chromium =
  findChromium() ?? assert.fail('Chromium is missing: install it, or set CHROMIUM to its path');
const { server } = await serve({ root: SITE, port: 0 });
const origin = `http://localhost:${server.address().port}`;
const page = await Page.open(chromium, 'about:blank');
await page.send('Emulation.setFocusEmulationEnabled', { enabled: true });
after(async () => {
  await page.close();
  server.close();
});

const select = (selector) => `document.querySelector(${JSON.stringify(selector)})`;
const waitFor = (condition) =>
  until(condition, async () => (await page.evaluate(`Boolean(${condition})`)) || undefined).catch((error) =>
    assert.fail([error.message, ...page.console].join('\n')),
  );
const readCount = async (name) => Number(await page.evaluate(`${select(`#${name}`)}.textContent`));
const listRequests = () => page.evaluate(`performance.getEntriesByType('resource').map(({ name }) => name)`);
const setScheme = (value) =>
  page.send('Emulation.setEmulatedMedia', { features: [{ name: 'prefers-color-scheme', value }] });

async function open(name, width = 1_280, scheme = 'light') {
  await page.send('Emulation.setDeviceMetricsOverride', {
    width,
    height: 1_300,
    deviceScaleFactor: 1,
    mobile: false,
  });
  await setScheme(scheme);
  await page.evaluate('window.isPrevious = true');
  await page.send('Page.navigate', { url: `${origin}/${name}.html` });
  await waitFor(`!window.isPrevious && ${select('#app')}?.__vue_app__`);
  if (name === 'index') await expectProgress();
}

async function click(selector) {
  await waitFor(select(`${selector}:enabled`));
  await page.evaluate(`${select(selector)}.click()`);
}

async function expectProgress() {
  const goal = (await readCount('acknowledged')) + 3;
  await waitFor(
    `${select('#acknowledged')}.textContent >= ${goal} && ${select('#events')}.textContent >= ${goal}`,
  );
  for (const name of ['lost', 'repeated', 'missed']) assert.equal(await readCount(name), 0, name);
}

async function expectFit(width) {
  assert.ok((await page.evaluate('document.documentElement.scrollWidth')) <= width);
}

async function expectNoOtherHosts() {
  const foreign = (await listRequests()).filter((url) => !url.startsWith(origin));
  assert.deepEqual(foreign, []);
}

async function saveScreenshot(name) {
  const { result } = await page.send('Page.captureScreenshot');
  mkdirSync(join(SITE, 'screenshots'), { recursive: true });
  writeFileSync(join(SITE, `screenshots/${name.replaceAll('/', '-')}.png`), result.data, 'base64');
}

/** Counts in the Markdown, so that a diagram which the site shows as code fails its test. */
function listPagesWithDiagrams() {
  return readdirSync(PAGES, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.md'))
    .map((path) => ({
      name: path.slice(0, -'.md'.length),
      count: readFileSync(join(PAGES, path), 'utf8').match(/^[ >]*```mermaid/gm)?.length ?? 0,
    }))
    .filter(({ count }) => count > 0);
}

void test('all links and anchors exist', () => {
  const paths = readdirSync(DIST, { recursive: true, encoding: 'utf8' }).filter((path) =>
    path.endsWith('.html'),
  );
  const texts = new Map(paths.map((path) => [`/${path}`, readFileSync(join(DIST, path), 'utf8')]));
  const broken = new Set();
  for (const [path, text] of texts) {
    for (const [, href] of text.matchAll(/ (?:href|src)="(?!\w+:)([^"]+)"/g)) {
      const { hash, pathname } = new URL(href, origin + path);
      const target = decodeURIComponent(pathname).replace(/\/$/, '/index.html');
      const hasAnchor = !hash || texts.get(target)?.includes(`id="${decodeURIComponent(hash.slice(1))}"`);
      if (!hasAnchor || !existsSync(join(DIST, target))) broken.add(`${path}: ${href}`);
    }
  }
  assert.deepEqual([...broken], []);
});

void test('llms.txt links to the pages as Markdown', () => {
  const links = readFileSync(join(DIST, 'llms.txt'), 'utf8').match(/(?<=\]\()[^)]+/g);
  assert.ok(links.includes('/start/limits.md'));
  assert.deepEqual(
    links.filter((link) => !existsSync(join(DIST, link))),
    [],
  );
});

for (const button of ['#kill-leader', '.leader [name="cut off"]', '.leader [name="paused"]']) {
  void test(`the count continues under a new leader after a click on ${button}`, async () => {
    await open('index');
    const leader = String(await page.evaluate(`${select('.leader')}.id`));
    await click(button);
    await waitFor(`${select(`#${leader}.faulty`)} && ${select('.leader')}`);
    await expectProgress();
    await click('#repair');
    await waitFor(`${select(`#${leader} b`)}.textContent >= ${await readCount('acknowledged')}`);
  });
}

void test('the count continues after all nodes were killed', async () => {
  await open('index');
  for (const id of ['n1', 'n2', 'n3']) await click(`#${id} [name="killed"]`);
  await waitFor(select('#n3.faulty'));
  await click('#repair');
  await expectProgress();
});

void test('search finds a page', async () => {
  await open('start/limits');
  await click('#local-search button');
  await waitFor(select('#localsearch-input:focus'));
  await page.send('Input.insertText', { text: 'etcd' });
  await waitFor(select('.result[href*="coordination/etcd"]'));
});

for (const name of SAMPLES) {
  for (const [width, scheme] of SCREENS) {
    void test(`${name} passes axe, fits ${width} pixels, and loads nothing from other hosts`, async () => {
      await open(name, width, scheme);
      await saveScreenshot(`${name}-${width}`);
      await expectFit(width);
      await expectNoOtherHosts();
      const violations = await page.evaluate(
        `${axe.source}; axe.run({ resultTypes: ['violations'] }).then((result) => result.violations)`,
      );
      assert.deepEqual(
        violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`),
        [],
      );
    });
  }
}

void test('a page without a diagram does not load Mermaid', async () => {
  await open('api/decoraft.sharding');
  const chunks = readdirSync(join(DIST, 'assets/chunks')).filter((name) =>
    readFileSync(join(DIST, 'assets/chunks', name), 'utf8').includes('MermaidError'),
  );
  assert.notDeepEqual(chunks, []);
  const loaded = (await listRequests()).filter((url) => chunks.some((name) => url.endsWith(name)));
  assert.deepEqual(loaded, []);
});

for (const { count, name } of listPagesWithDiagrams()) {
  for (const [width, scheme] of SCREENS) {
    void test(`${name} draws its diagrams in ${scheme} at ${width} pixels, and in the other theme`, async () => {
      await open(name, width, scheme);
      await waitFor(`document.querySelectorAll('.diagram > :is(div, [role=alert])').length === ${count}`);
      assert.equal(await page.evaluate(`${select('.diagram [role=alert]')}?.textContent`), undefined);
      for (let at = 0; at < count; at++) {
        const diagram = `document.querySelectorAll('.diagram > div > svg')[${at}]`;
        assert.ok(await page.evaluate(`${diagram}.getBBox().height > 0`));
        await page.evaluate(`${diagram}.scrollIntoView({ block: 'center' })`);
        await saveScreenshot(`${name}-diagram-${at + 1}-${width}`);
      }
      await expectFit(width);
      await expectNoOtherHosts();
      const textColors = `[...document.querySelectorAll('.diagram')]
        .map((diagram) => getComputedStyle(diagram.querySelector('text')).fill)`;
      const previous = JSON.stringify(await page.evaluate(textColors));
      await setScheme(scheme === 'dark' ? 'light' : 'dark');
      await waitFor(`${textColors}.every((color, at) => color !== ${previous}[at])`);
    });
  }
}
