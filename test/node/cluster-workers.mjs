/** Starts the same node in two workers, and prints both outcomes. In memory, no lock of a directory helps. */
import cluster from 'node:cluster';
import { once } from 'node:events';

if (cluster.isPrimary) {
  const workers = [cluster.fork(), cluster.fork()];
  for (const [outcome] of await Promise.all(workers.map((each) => once(each, 'message'))))
    console.log(outcome);
  for (const worker of workers) worker.process.kill('SIGKILL');
} else {
  const { startNode } = await import('decoraft/server');
  const starting = startNode({ id: 'a', peers: { a: process.argv[2] }, dataDir: ':memory:', machines: {} });
  process.send(
    await starting.then(
      () => 'started',
      ({ message }) => message,
    ),
  );
}
