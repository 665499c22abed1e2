import { createSecret, createToken, startNode } from 'decoraft/server';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, type TestContext } from 'vitest';
import { Counter } from '../../examples/counter/src/counter.machine.js';
import '../../examples/counter/src/generated/operations.js';
import { KeyValue } from '../../examples/key-value/src/generated/operations.js';
import { freePeers, until } from '../support/node-process.js';
import { type Bundle, bundle } from './bundle.js';
import { chromiumFor, Page } from './chromium.js';
import { PageServer } from './page-server.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { documentedFiles } from '../support/documentation.js';
import { closeAll, later } from '../support/later.js';

/** Addresses in the guide. The test replaces them by free ports. */
const GUIDE_NODES = /127\.0\.0\.1:210(\d)/g;
const silent = { log: () => undefined };

let program: Bundle;
/** Program of the page. */
let code: string;
let server: PageServer;

beforeAll(async () => {
  program = await bundle('test/web/browser/page.ts');
  server = await PageServer.start(() => code);
});

beforeEach(() => {
  code = program.code;
});

afterEach(closeAll);

afterAll(() => server.close());

/** Opens a page with the test program and waits until it runs. */
async function openTestPage(context: TestContext, flags?: readonly string[]): Promise<Page> {
  const page = later(await Page.open(chromiumFor(context), server.origin, flags));
  await until('the program runs', async () => (await page.evaluate('typeof globalThis.page')) === 'object');
  return page;
}

const numbers = (last: number): readonly string[] =>
  Array.from({ length: last }, (_, place) => String(place + 1));

describe('the browser bundle', () => {
  it('contains the client and no server code', () => {
    // The bundle contains only the client side of the built-in services.
    const ofCallers = /\/dist\/toolkit\/service\/.*(?:client|records|table)\.js$/;
    const layers = program.modules
      .filter((path) => !ofCallers.test(path))
      .map((path) => /^packages\/(?:decoraft\/dist\/(?:toolkit\/)?)?([^/]+)/.exec(path)?.[1] ?? '');
    expect(new Set(layers)).toEqual(new Set(['', 'base', 'client', 'entries', 'protocol', 'rpc']));
    const foreign = program.modules.filter((path) => path.includes('node_modules/'));
    expect(foreign.filter((path) => !/\/(eventemitter3|msgpackr|valibot)\//.test(path))).toEqual([]);
  });
});

describe('a page in Chromium', () => {
  it('receives each event once while the leader is killed', { tags: 'long' }, async (context) => {
    const page = await openTestPage(context);
    const cluster = later(await ProcessCluster.start({ more: { origins: [server.origin] } }));
    // Chromium delays further WebSockets after each one that fails, so the nodes must run first.
    await cluster.leader();
    await page.evaluate(`page.connect(${JSON.stringify(cluster.addresses)})`);
    await page.evaluate('page.write(1, 50)');
    const writing = page.evaluate('page.write(51, 150)');
    const leader = await cluster.leader();
    await leader.kill();
    await writing;
    leader.start();
    await page.evaluate('page.write(151, 200)');
    expect(await page.evaluate('page.read()')).toBe('200');
    const pushed = await until('all events are there', async () => {
      const values = (await page.evaluate('page.pushed()')) as readonly string[];
      return values.length >= 200 && values;
    });
    expect(pushed).toEqual(numbers(200));
    await page.evaluate('page.close()');
  });

  it('is rejected if its origin is not allowed, and the node logs the origin and the reason', async (context) => {
    const page = await openTestPage(context);
    const logged: string[] = [];
    const { address } = later(
      await startNode({
        id: 'a',
        dataDir: ':memory:',
        peers: await freePeers(['a']),
        machines: {},
        origins: ['https://app.example.org'],
        logger: { log: (_level, message, fields) => void logged.push(message + JSON.stringify(fields)) },
      }),
    );
    expect(await page.evaluate(`page.refusal(${JSON.stringify(address)})`)).toMatch(
      /^Unavailable: .*`origins`/,
    );
    await expect.poll(() => logged.join()).toContain(server.origin);
  });

  it.for([
    ['over TLS', 'wss://', ['--ignore-certificate-errors'], /^Unauthenticated/],
    ['to loopback without a trusted certificate', '', [], /trusts its TLS certificate/],
  ] as const)('connects %s with a token', async ([, scheme, flags, refusal], context) => {
    const page = await openTestPage(context, flags);
    const secret = createSecret();
    const options = { id: 'a', dataDir: ':memory:', peers: await freePeers(['a']), secret, logger: silent };
    const { address } = later(
      await startNode({ ...options, machines: { users: new KeyValue() }, origins: [server.origin] }),
    );
    await page.evaluate(
      `page.connect(['${scheme}${address}'], '${await createToken({ secret, id: 'ada', roles: ['decoraft:backend'] })}')`,
    );
    await page.evaluate('page.write(1, 2)');
    expect(await page.evaluate('page.read()')).toBe('2');
    expect(await page.evaluate(`page.refusal('wss://${address}')`)).toMatch(refusal);
    await page.evaluate('page.close()');
  });

  it('runs the example of the guide', async (context) => {
    const chromium = chromiumFor(context);
    const peers = await freePeers();
    const addresses = ['', ...Object.values(peers)];
    const example = documentedFiles().get('page.ts') ?? '';
    const text = example.replaceAll(GUIDE_NODES, (_, number: string) => addresses[Number(number)] ?? '');
    const source = text.replace('./generated/client.js', './counter-app.js');
    ({ code } = await bundle('test/support/page.ts', source));
    for (const id of Object.keys(peers)) {
      const machines = { counter: new Counter() };
      const origins = [server.origin];
      later(await startNode({ id, dataDir: ':memory:', peers, machines, origins, logger: silent }));
    }
    const page = later(await Page.open(chromium, server.origin));
    await until('the page counts its visits', async () => {
      // Clicks have no effect before the program has added its listener.
      await page.evaluate('document.body?.click()');
      return /^\d+ visits$/.test(String(await page.evaluate('document.body?.textContent')));
    });
  });
});
