import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { cmd, StateMachine } from 'decoraft';
import { startNode } from 'decoraft/server';
import { TallyClient } from '../generated/tally.client.js';
import { createRecorder, sleep, until } from '../observe.mjs';

export const pages = ['docs/data/coming-from.md'];

export const setUp = {
  async theirs(world) {
    const { convertV4MiniflareOptions, Miniflare } = await import('miniflare');
    const workerd = new Miniflare(
      convertV4MiniflareOptions({
        modules: true,
        script: readFileSync(new URL('../durable-object.mjs', import.meta.url), 'utf8'),
        compatibilityDate: '2026-04-01',
        durableObjects: { TALLY: { className: 'Tally', useSQLite: true } },
        // Otherwise Miniflare downloads `request.cf` from Cloudflare.
        cf: false,
        handleRuntimeStdio: (...streams) => streams.forEach((stream) => stream.resume()),
      }),
    );
    world.defer(() => workerd.dispose());
    const request = (path, options) => workerd.dispatchFetch(`http://localhost/${path}`, options);
    return { request, call: async (path) => (await request(path)).json() };
  },
  async ours(world) {
    const cluster = await world.connect();
    return { cluster, tally: new TallyClient(cluster, 'tally') };
  },
};

export const scenarios = [
  {
    rows: ['State is in ctx.storage; fields are lost on eviction. | Fields are the durable state.'],
    theirs: ({ call }) => call('a/addAndCrash').then(() => call('a/read')),
    async ours({ tally, world }) {
      await tally.add('a');
      await world.stopNode().then(() => world.startNode());
      return { inField: await tally.get('a') };
    },
    differ: [{ inField: 0, count: 1 }, { inField: 1 }],
  },
  {
    rows: [
      'An object for each ID, created on demand. | An entity for each key, created by its first command.',
    ],
    theirs: async ({ call }) => ({
      counts: [await call('a/add'), await call('a/add')],
      newName: await call('b/add'),
    }),
    async ours({ cluster }) {
      const tallies = TallyClient.entities(cluster, 'tallies');
      const add = (key) => tallies.get(key).add('count');
      return { counts: [await add('a'), await add('a')], newName: await add('b') };
    },
    both: { counts: [1, 2], newName: 1 },
  },
  {
    rows: [
      'Methods may await and fetch. | Commands are synchronous and deterministic. I/O belongs in a service or a queue worker.',
    ],
    async theirs({ call, world }) {
      const server = createServer((_, response) => response.end('downloaded')).listen(0, '127.0.0.1');
      world.defer(() => server.close());
      await once(server, 'listening');
      return call(`a/download/127.0.0.1:${server.address().port}`);
    },
    async ours({ world }) {
      class Downloader extends StateMachine {
        async download() {}
      }
      const start = async () => {
        cmd(
          Downloader.prototype,
          'download',
          Object.getOwnPropertyDescriptor(Downloader.prototype, 'download'),
        );
        const peers = { a: await world.getAddress('downloader') };
        await (
          await startNode({ id: 'a', peers, dataDir: ':memory:', machines: { a: new Downloader() } })
        ).close();
      };
      return start().catch(({ message }) => (/async|synchronous/.test(message) ? 'refused' : message));
    },
    differ: ['downloaded', 'refused'],
  },
  {
    rows: ['One alarm for each object, which runs at least once. | Many timers, each applied once.'],
    async theirs({ call }) {
      for (const delayMs of [1_000, 1_200]) await call(`a/addLater/${delayMs}`);
      await until(async () => (await call('a/read')).retries);
      const { alarms, retries } = await call('a/read');
      return { alarms, retries };
    },
    async ours({ tally, world }) {
      for (const delayMs of [1_000, 1_200]) await tally.addLater('a', delayMs);
      await until(async () => (await tally.get('a')) >= 2);
      await world.stopNode().then(() => world.startNode());
      return { timers: await sleep(1_500).then(() => tally.get('a')) };
    },
    differ: [{ alarms: 1, retries: 1 }, { timers: 2 }],
  },
  {
    rows: ['You broadcast to WebSockets. | @sub events resume after a reconnect.'],
    async theirs({ call, request }) {
      const seen = createRecorder(({ data }) => Number(data));
      for (const count of [1, 2]) {
        const { webSocket } = await request('a/subscribe', { headers: { upgrade: 'websocket' } });
        webSocket.addEventListener('message', seen);
        webSocket.accept();
        await call('a/add').then(() => seen.first(count));
        webSocket.close();
        await sleep(300).then(() => call('a/add'));
      }
      return seen.values;
    },
    async ours({ tally, world }) {
      const [seen, { cluster, cut, heal, reset }] = [createRecorder(), await world.connectThroughProxy()];
      await new TallyClient(cluster, 'tally').onAdded(seen);
      await tally
        .add('a')
        .then(() => seen.first(1))
        .then(cut);
      await tally.add('a').then(reset).then(heal);
      await tally.add('a');
      return seen.first(3);
    },
    differ: [
      [1, 3],
      [1, 2, 3],
    ],
  },
  {
    rows: [
      'You retry failed calls, if they are idempotent. | The client retries, and the command runs once.',
    ],
    theirs: async ({ call }) => ({ result: await call('a/addAndCrash'), retry: await call('a/add') }),
    async ours({ tally, world }) {
      const { cluster, dropReplies, heal, reset } = await world.connectThroughProxy();
      const fragile = new TallyClient(cluster, 'tally');
      await fragile.add('opens the session').then(dropReplies);
      const [result] = await Promise.all([
        fragile.add('a'),
        until(() => tally.get('a'))
          .then(reset)
          .then(heal),
      ]);
      return { result, count: await tally.get('a') };
    },
    differ: [
      { result: 'error', retry: 2 },
      { result: 1, count: 1 },
    ],
  },
];
