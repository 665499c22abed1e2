import { Cron, Queue } from '@decoraft/collections/client';
import { connect } from 'decoraft/client';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { freePeers, NodeProcess } from '../support/node-process.js';

const program = [fileURLToPath(new URL('shutdown-app.mjs', import.meta.url))];

it.each([1, 3])(
  'SIGTERM lets running jobs finish, then ends the process; nodes: %i',
  { tags: 'long' },
  async (count) => {
    const directory = await mkdtemp(join(tmpdir(), 'decoraft-shutdown-'));
    const peers = Object.fromEntries(Object.entries(await freePeers()).slice(0, count));
    const nodes = Object.keys(peers).map(
      (id) => new NodeProcess(id, join(directory, id), peers, { program }),
    );
    onTestFinished(async () => {
      await Promise.all(nodes.map((node) => node.kill()));
      await rm(directory, { recursive: true });
    });
    for (const node of nodes) node.start();
    await Promise.all(nodes.map((node) => node.whenReady()));
    const [app] = nodes as [NodeProcess];
    await using cluster = await connect(Object.values(peers));
    const [cron, mail] = [new Cron(cluster, 'cron'), new Queue(cluster, 'queues', 'mail')];

    const { id } = await mail.enqueue('Ada', { keepResult: true });
    await expect.poll(() => cron.names()).toEqual(['report']);
    await cron.trigger('report');
    await expect.poll(() => app.output.match(/(cron|item) started/g)).toHaveLength(2);
    await app.kill('SIGTERM');
    expect(app.output).not.toContain('without waiting for');

    if (count === 1) {
      app.start();
      await app.whenReady();
    }
    expect(await mail.status(id)).toMatchObject({ state: 'completed', result: 'done' });
    expect((await cron.status('report'))?.history).toMatchObject([{ attempt: 1, outcome: 'succeeded' }]);
  },
);
