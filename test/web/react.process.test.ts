import { noopLogger } from 'decoraft/internal/base';
import { useSuspenseLive } from '@decoraft/react';
import { connect } from 'decoraft/client';
import { entities, startNode } from 'decoraft/server';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { createElement } from 'react';
import { prerenderToNodeStream } from 'react-dom/static';
import { afterEach, expect, it, onTestFinished, type TestContext, vi } from 'vitest';
import { CounterClient } from '../../examples/counter/src/generated/counter.client.js';
import { Counter } from '../../examples/counter/src/generated/operations.js';
import { freePeers } from '../support/node-process.js';
import { Script } from '../features/workflows/generated/operations.js';
import { ScriptClient } from '../features/workflows/generated/script.client.js';
import { bundle } from './bundle.js';
import { chromiumFor, Page } from './chromium.js';
import { closeAll, later } from '../support/later.js';
import { PageServer } from './page-server.js';

afterEach(closeAll);

const toPath = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

async function start(origins: string[] = []) {
  const peers = await freePeers(['a']);
  const node = later(
    await startNode({
      id: 'a',
      dataDir: ':memory:',
      peers,
      origins,
      logger: noopLogger,
      machines: { counter: new Counter(), scripts: entities(Script) },
    }),
  );
  const cluster = later(await connect([node.address]));
  return { node, cluster, counter: new CounterClient(cluster, 'counter', { timeoutMs: 60_000 }) };
}

const getTexts = (selector: string): string =>
  `[...document.querySelectorAll('${selector}')].map((each) => each.textContent)`;

it('the hooks work with React 19 in Chromium', (context) => tryHooks('19', '../../node_modules', context));

it('the hooks work with React 18 in Chromium', { tags: 'long' }, (context) =>
  tryHooks('18', './react/node_modules', context),
);

async function tryHooks(major: string, modules: string, context: TestContext): Promise<void> {
  const chromium = chromiumFor(context);
  const alias = { react: toPath(`${modules}/react`), 'react-dom': toPath(`${modules}/react-dom`) };
  const { code } = await bundle('test/web/react/page.tsx', undefined, {
    alias: { 'react-dom/server': `${alias['react-dom']}/server.browser.js`, ...alias },
  });
  const server = later(await PageServer.start(() => code));
  const { cluster, counter, node } = await start([server.origin]);
  const page = later(await Page.open(chromium, `${server.origin}#${node.address}`));
  const shown = () => expect.poll(() => page.evaluate(getTexts('div')));
  await shown().toEqual(['connected live 0 [] false', '0.0', 'NotFound']);
  expect(await page.evaluate('page')).toMatchObject({
    version: expect.stringMatching(`^${major}`),
    errors: [],
    serverHtml: '<p>connected loading  [] false</p>',
  });
  // A command of the page is logged after its subscription. A click makes React render before the next task.
  const run = (amount: string) =>
    page.evaluate(
      `document.onclick = () => void page.run(${amount}); document.body.click(); Promise.resolve().then(() => ${getTexts('p')})`,
    );
  expect(await run('1')).toEqual(['connected live 100 [] true']);
  await shown().toEqual(['connected live 1 [1] false', '1.0', 'NotFound']);
  await counter.add(2);
  await shown().toContain('connected live 3 [1,3] false');
  await run('"text"');
  await shown().toContain('connected live 3 [1,3] false InvalidArgument');
  await cluster.close();
  await node.close();
  await shown().toEqual(['reconnecting stale 3 [1,3] false InvalidArgument', '3.0', 'NotFound']);
}

it('useCommand awaits a run of a workflow, and useLive follows it', async (context) => {
  const chromium = chromiumFor(context);
  const { code } = await bundle(
    'test/web/run.js',
    `import { useCommand, useLive } from '@decoraft/react';
    import { connect } from 'decoraft/client';
    import { createElement } from 'react';
    import { createRoot } from 'react-dom/client';
    import { ScriptClient } from '../features/workflows/generated/script.client.ts';

    const run = ScriptClient.entities(await connect([location.hash.slice(1)]), 'scripts').get('1');
    function Run() {
      const { isPending } = (globalThis.command = useCommand(run.run));
      const { status, value } = useLive(run.status);
      return [status, value?.state, isPending].join();
    }
    createRoot(document.body).render(createElement(Run));`,
  );
  const server = later(await PageServer.start(() => code));
  const { cluster, node } = await start([server.origin]);
  const page = later(await Page.open(chromium, `${server.origin}#${node.address}`));
  const shown = () => expect.poll(() => page.evaluate('document.body.innerText'));
  await shown().toBe('live,,false');
  const result = page.evaluate(`command.run(['receive', 1e9])`);
  await shown().toBe('live,running,true');
  await ScriptClient.entities(cluster, 'scripts').get('1').note('hello');
  expect(await result).toEqual(['hello']);
  await shown().toBe('live,completed,false');
});

it('each hook works in 2,000 components', { tags: 'long' }, async (context) => {
  const ROWS = 2_000;
  const chromium = chromiumFor(context);
  const modules = '../../node_modules';
  const { code } = await bundle('test/web/react/rows.tsx', undefined, {
    alias: { react: toPath(`${modules}/react`), 'react-dom': toPath(`${modules}/react-dom`) },
  });
  const server = later(await PageServer.start(() => code));
  const { counter, node } = await start([server.origin]);
  const page = later(await Page.open(chromium, `${server.origin}#${node.address}`));
  const expectRows = (shown: number | string) =>
    expect
      .poll(() => page.evaluate('page.show()'), { interval: 200, timeout: 120_000 })
      .toEqual({ [shown]: ROWS });
  await expect.poll(() => page.evaluate('typeof page')).toBe('object');

  await page.evaluate(`page.mount('useLive', ${ROWS})`);
  await expectRows(0);
  await expectRows(await counter.add(1));

  // Each value is loaded once, although the rows cannot commit for a while.
  await page.evaluate(`page.mount('useSuspenseLive', ${ROWS}, 5_000)`);
  await expectRows(1);
  expect(await page.evaluate('page.calls')).toEqual({ live: ROWS });
  await expectRows(await counter.add(1));

  // The first attempt to subscribe fails.
  await page.evaluate(`page.mount('useEvent', ${ROWS}); page.refusals = 1`);
  await expect.poll(() => page.evaluate('Object.values(page.calls)')).toEqual([2]);
  await expectRows('none');
  await expectRows(await counter.add(1));

  // Unmounts while all commands are in flight.
  await page.evaluate(`page.mount('useCommand', ${ROWS})`);
  await expectRows('idle');
  await page.evaluate("for (const each of document.querySelectorAll('b')) each.click(); page.unmount()");
  await expect.poll(() => counter.current()).toBe(3 + ROWS);

  await page.evaluate(`page.mount('useConnection', ${ROWS})`);
  await expectRows('connected');
  await node.close();
  await expectRows('reconnecting');
  expect(await page.evaluate('page.unmount(), page.errors')).toEqual([]);
});

it('a server render without a cluster ends with an error, and the next one tries again', async () => {
  const { counter, node } = await start();
  await node.close();
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  for (const _ of [1, 2]) {
    let [elapsedMs, outcome]: [number, unknown] = [0, undefined];
    void prerenderToNodeStream(
      createElement(() => useSuspenseLive(counter.current)),
      { onError: () => undefined },
    ).catch((thrown: unknown) => (outcome = thrown));
    const isPending = (): boolean => outcome === undefined;
    for (; isPending() && elapsedMs < 60_000; elapsedMs += 500) {
      await new Promise((resolve) => setImmediate(resolve));
      await vi.advanceTimersByTimeAsync(500);
    }
    expect([outcome, elapsedMs >= 30_000]).toMatchObject([{ code: 'Unavailable' }, true]);
    await vi.advanceTimersByTimeAsync(5_000);
  }
});

it('a streaming server render waits for a live value instead of using a cached one', async () => {
  const { counter } = await start();
  for await (const value of counter.live.current()) if (value === 0) break;
  await counter.add(7);
  const { prelude } = await prerenderToNodeStream(
    createElement(() => createElement('p', {}, useSuspenseLive(counter.current))),
  );
  expect(await text(prelude)).toBe('<p>7</p>');
});
