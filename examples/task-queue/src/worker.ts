/** One worker process: `node dist/worker.js NAME ADDRESSES_AS_JSON`. SIGTERM lets it finish its current task. */
import { setTimeout as pause } from 'node:timers/promises';
import { Queue } from '@decoraft/collections/client';
import { connect, DecoraftError } from 'decoraft/client';
import { createAppClient } from './generated/client.js';
import { type Task, TASKS } from './task.js';

const [name = 'worker', addresses = '["127.0.0.1:2100"]'] = process.argv.slice(2);
const VISIBILITY_MS = 3_000;

// After an outage, the worker continues under a new session. The queue uses the receipt to reject late results.
const cluster = await connect(JSON.parse(addresses) as string[], {
  connectTimeoutMs: 30_000,
  sessionTimeoutMs: 5_000,
});
const tasks = new Queue<Task>(cluster, 'queues', TASKS);
const results = createAppClient(cluster).results.with({ timeoutMs: 30_000 });

const end = new AbortController();
process.once('SIGTERM', () => end.abort());
console.log(`${name} is ready`);

/** Retries an idempotent call under a new session if the old one has ended. */
async function retry<Result>(call: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (DecoraftError.from(error).code !== 'SessionExpired') throw error;
    }
  }
}

await tasks.consume(
  async ({ item: { number, workMs }, receipt }) => {
    await retry(() => results.begin(number, receipt));
    console.log(`${name} started task ${number}`);
    await pause(workMs);
    const isAccepted = await retry(() => results.finish(number, receipt, name));
    console.log(`${name} ${isAccepted ? 'finished' : 'was too late for'} task ${number}`);
  },
  {
    signal: end.signal,
    visibilityMs: VISIBILITY_MS,
    onFailed: (error, { item }) =>
      console.log(`${name} failed at task ${(item as Task).number}: ${String(error)}`),
  },
);
await cluster.close();
