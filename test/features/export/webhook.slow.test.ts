/** Runs the recipe "A signed webhook" of examples/export. `npm run stacks -- webhook` also checks its signatures. */
import { connect, NamedSubscription } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { startNode } from 'decoraft/server';
import { once } from 'node:events';
import { createServer, type OutgoingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { runInThisContext } from 'node:vm';
import { transformSync } from 'esbuild';
import { expect, it, onTestFinished } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { Counter } from '../../../examples/counter/src/generated/operations.js';
import { PAGES, savedFiles } from '../../support/documentation.js';

type Reply = readonly [status: number, headers?: OutgoingHttpHeaders];

it('a redirect does not count as a delivery', async () => {
  const moved = { location: '/' };
  const { requests } = await deliverOneEvent([301, moved], [303, moved], [307, moved], [204]);
  await expect.poll(() => requests.length).toBe(4);
  expect(requests.map(({ path }) => path)).toEqual(requests.map(() => '/bookings'));
  expect(new Set(requests.map(({ id }) => id)).size).toBe(1);
});

it('the next attempt waits for Retry-After', async () => {
  const { requests } = await deliverOneEvent([429, { 'retry-after': '1' }], [204]);
  await expect.poll(() => requests.length).toBe(2);
  expect(requests[1]!.atMs - requests[0]!.atMs).toBeGreaterThanOrEqual(1_000);
});

it('410 stops the sender, and the event stays', async () => {
  const { ended, requests, subscription } = await deliverOneEvent([410]);
  expect(await ended).toMatchObject({ message: expect.stringContaining('the receiver is gone') });
  expect(requests).toHaveLength(1);
  const stop = new AbortController();
  await subscription.consume(([event]) => stop.abort(event!.position), { signal: stop.signal });
  expect(stop.signal.reason).toBe(requests[0]!.id);
});

it('no other recipe lets fetch follow a redirect when it sends data', () => {
  const calls = [...PAGES].flatMap(([page, text]) =>
    Array.from(text.matchAll(/\bfetch\([^;]*\bbody\b[^;]*;/g), ([call]) => ({ page, call })),
  );
  expect(calls.length).toBeGreaterThan(3);
  expect(calls.filter(({ call }) => !call.includes('redirect:'))).toEqual([]);
});

/** The receiver gives these replies in turn, and has a home page. */
async function deliverOneEvent(...replies: Reply[]) {
  const requests: { path: string | undefined; id: unknown; atMs: number }[] = [];
  const receiver = createServer(({ headers, url }, response) => {
    requests.push({ path: url, id: headers['webhook-id'], atMs: Date.now() });
    const [status, replyHeaders] = url === '/' ? [200] : replies.shift()!;
    response.writeHead(status, { ...replyHeaders, connection: 'close' }).end();
  }).listen(0, '127.0.0.1');
  await once(receiver, 'listening');
  const options = { id: 'a', peers: { a: '127.0.0.1:0' }, dataDir: ':memory:', handleSignals: false };
  const node = await startNode({ ...options, machines: { visits: new Counter() }, logger: noopLogger });
  const cluster = await connect([node.address], { logger: noopLogger });
  onTestFinished(async () => {
    await cluster.close();
    await node.close();
    receiver.close();
  });
  const visits = new CounterClient(cluster, 'visits');
  const subscription = new NamedSubscription(visits, {
    name: 'hook',
    events: ['onChanged'],
    whenFull: 'refuse',
  });
  await subscription.create();
  await visits.add(1);

  const recipe = savedFiles('examples/export/README.md')
    .get('src/to-webhook.ts')!
    .replaceAll(/^import .*/gm, '')
    .replace(':3171', `:${(receiver.address() as AddressInfo).port}`);
  const { code } = transformSync(`(async (Webhook, subscribeToBookings) => {${recipe}})`, { loader: 'ts' });
  const runRecipe = runInThisContext(code) as (...imports: unknown[]) => Promise<void>;
  const Webhook = class {
    sign = (): string => 'v1,unchecked';
  };
  const ended = runRecipe(Webhook, () => subscription).catch((thrown: unknown) => thrown);
  return { ended, requests, subscription };
}
