/** Client process of `one-port.ts`: `one-port-client ADDRESS`. */
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from 'decoraft/client';
import { Member } from 'decoraft/membership';
import { CounterClient } from '../examples/counter/src/generated/counter.client.js';
import { GreeterClient } from '../test/services/generated/greeter.client.js';
import { quantile } from './quantiles.js';

const ITEMS = 100_000;
/** The slow reader takes several seconds, many times as long as the server needs to send all items. */
const READER = { items: 200, pauseMs: 10 } as const;
const IDLE_CALLS = 3_000;
const MEBIBYTE = 1024 * 1024;

export interface OnePortRow {
  readonly load: string;
  readonly calls: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Items per second received by the slow reader; 0 without a stream. */
  readonly itemsPerSecond: number;
  /** Peak growth of the node's memory, in MiB. */
  readonly growthMebibytes: number;
}

const [address = ''] = process.argv.slice(2);
await using cluster = await connect([address], { connectTimeoutMs: 30_000 });
const node = cluster.node(address);
const [greeter, host] = [new GreeterClient(node, 'greeter'), new GreeterClient(node, 'host')];
const visits = new CounterClient(cluster, 'visits').with({ timeoutMs: 60_000 });
const stock = new CounterClient(cluster.group('orders'), 'stock').with({ timeoutMs: 60_000 });
const member = await Member.join(cluster, { address: 'bench:1', groups: ['clients'] });

const rssBytes = async (): Promise<number> => (await node.service('probe').call('rssBytes')) as number;

await measure('warm-up', { stream: true });
console.log(
  JSON.stringify([
    await measure('none', {}),
    await measure('a stream to a slow reader', { stream: true }),
    await measure('a stream, and commands in both groups', { stream: true, commands: true }),
  ]),
);
await member.leave();

async function measure(
  load: string,
  { commands = false, stream = false }: { readonly commands?: boolean; readonly stream?: boolean },
): Promise<OnePortRow> {
  const before = await rssBytes();
  let largest = before;
  const finished = new AbortController();
  const others = commands
    ? [visits, stock].map((counter) => repeat(finished.signal, () => counter.add(1)))
    : [];
  const startMs = performance.now();
  const reading = stream ? readSlowly().finally(() => finished.abort()) : undefined;
  const latenciesMs: number[] = [];
  while (stream ? !finished.signal.aborted : latenciesMs.length < IDLE_CALLS) {
    const sentMs = performance.now();
    await host.greet('Ada');
    latenciesMs.push(performance.now() - sentMs);
    if (latenciesMs.length % 100 === 0) largest = Math.max(largest, await rssBytes());
  }
  await reading;
  const seconds = (performance.now() - startMs) / 1_000;
  finished.abort();
  await Promise.all(others);
  const sorted = latenciesMs.toSorted((left, right) => left - right);
  return {
    load,
    calls: sorted.length,
    p50Ms: quantile(sorted, 0.5),
    p99Ms: quantile(sorted, 0.99),
    itemsPerSecond: stream ? ITEMS / seconds : 0,
    growthMebibytes: (largest - before) / MEBIBYTE,
  };
}

async function repeat(until: AbortSignal, work: () => Promise<unknown>): Promise<void> {
  while (!until.aborted) await work();
}

async function readSlowly(): Promise<void> {
  let count = 0;
  for await (const item of greeter.with({ timeoutMs: 120_000 }).count(ITEMS)) {
    count += 1;
    if (item !== count) throw new Error(`expected item ${count}, got ${item}`);
    if (count % READER.items === 0) await pause(READER.pauseMs);
  }
  if (count !== ITEMS) throw new Error(`received ${count} of ${ITEMS} items`);
}
