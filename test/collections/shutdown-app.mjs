/**
 * A node with a queue worker and a cron job, all with default options: `node shutdown-app.mjs ID DIR PEERS`.
 * Each job ends a moment after SIGTERM. The program has no listener for that signal.
 */
import { CronJobs, Queues } from '@decoraft/collections';
import { Cron, Queue } from '@decoraft/collections/client';
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';

const [id, dataDir, peersAsJson = '{}'] = process.argv.slice(2);
const peers = JSON.parse(peersAsJson);
await startNode({ id, dataDir, peers, machines: { cron: new CronJobs(), queues: new Queues() } });

if (id === 'a') {
  const cluster = await connect(Object.values(peers), { connectTimeoutMs: 60_000 });
  const stopping = cluster.workers.run('test', (worker) => once(worker.stopping, 'abort'));
  const job = async (name) => {
    console.log(`${name} started`);
    await stopping;
    // Longer than a node takes to close.
    await pause(500);
    return 'done';
  };
  new Cron(cluster, 'cron').schedule('report', '@yearly', () => job('cron'));
  void new Queue(cluster, 'queues', 'mail').consume(() => job('item'));
}
