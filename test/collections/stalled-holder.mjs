/**
 * Holds a lock, and writes under it after the test has frozen and resumed this process:
 * `node stalled-holder.mjs ADDRESS using|acquire`. Prints the outcome of each command.
 */
import { once } from 'node:events';
import { CounterClient, Lock } from '@decoraft/collections/client';
import { connect } from 'decoraft/client';

const [address = '', style = ''] = process.argv.slice(2);
const cluster = await connect([address], { connectTimeoutMs: 30_000, sessionTimeoutMs: 5_000 });
const counter = new CounterClient(cluster, 'counter', { timeoutMs: 60_000 });
const lock = new Lock(cluster, 'locks', style);

/** @param {number} amount */
const add = (amount) =>
  counter.increment(amount).then(
    () => 'applied',
    (error) => error.code,
  );

async function work() {
  console.log('holding');
  await once(process.stdin, 'data');
  const outcomes = [await add(100)];
  // Now the client has received the expiry of its session, so the next command could open a new one.
  if (!hasExpired) await once(cluster, 'sessionExpired');
  outcomes.push(await add(100));
  console.log(`under the lock: ${outcomes.join(', ')}`);
}

let hasExpired = false;
cluster.on('sessionExpired', () => (hasExpired = true));
if (style === 'using') {
  await lock.using(work).catch(() => undefined);
} else {
  const held = await lock.acquire();
  await work();
  await held.release();
}
console.log(`afterwards: ${await add(1)}`);
await cluster.close();
process.stdin.destroy();
