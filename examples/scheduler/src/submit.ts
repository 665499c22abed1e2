/** Submits a job, and waits for its result: `tsx src/submit.ts TEXT`. */
import { connect } from 'decoraft/client';
import { peers, secret } from './config.js';
import { createAppClient } from './generated/client.js';

const cluster = await connect(Object.values(peers), { secret });
const { history, jobs, status } = createAppClient(cluster);

const node = await status.describe();
console.log(`node ${node.id} has been up for ${Math.round(node.uptimeSeconds)} s`);

// Subscribe first: a fast worker could otherwise finish before the subscription exists.
const completions = history.onCompleted();
await completions.ready;
const id = await jobs.submit(process.argv.slice(2).join(' '));

for await (const completion of completions) {
  if (completion.id !== id) continue;
  console.log(`job ${id}: ${completion.worker} has counted ${completion.words} words`);
  break;
}

await cluster.close();
