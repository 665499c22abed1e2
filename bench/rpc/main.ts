/**
 * Measures unary calls per second through the RPC layer and through a generated client, compared with a raw
 * client and server with the same batching. Client and server are separate processes. Short rounds alternate;
 * results are medians.
 *
 * npm run bench -- rpc
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { callFunction, openChannel } from 'decoraft/internal/rpc';
import { connect } from 'decoraft/client';
import { EntriesClient } from './generated/entries.client.js';
import { median, quantile } from '../support/quantiles.js';
import { rounded } from '../support/rounded.js';
import { RawClient } from './raw.js';

export interface RpcBenchRow {
  /** Calls in flight at any time. */
  readonly inFlight: number;
  readonly rawPerSecond: number;
  readonly rpcPerSecond: number;
  /** RPC relative to raw in the same round; the median of all rounds. */
  readonly ratio: number;
  /** The same for a generated client, which also checks types and contracts, and follows nodes. */
  readonly generatedRatio: number;
  /** Milliseconds from call to reply through the RPC layer. */
  readonly p50: number;
  readonly p99: number;
}

export interface RpcBenchOptions {
  readonly inFlight?: readonly number[];
  readonly rounds?: number;
  readonly roundMs?: number;
}

type Call = (key: string, value: string) => Promise<unknown>;
type Calls = Readonly<Record<'raw' | 'rpc' | 'generated', Call>>;

const VALUE = 'v'.repeat(64);
const KEYS = Array.from({ length: 1_000 }, (_, index) => `key-${index}`);

export async function benchRpc(options: RpcBenchOptions = {}): Promise<readonly RpcBenchRow[]> {
  const { inFlight = [64, 512], rounds = 15, roundMs = 300 } = options;
  const servers = [[], ['node']].map((args) =>
    fork(fileURLToPath(new URL('server.ts', import.meta.url)), args, { execArgv: ['--import', 'tsx'] }),
  );
  const addresses = Object.assign(
    {},
    ...(await Promise.all(servers.map(async (server) => (await once(server, 'message'))[0]))),
  );
  const channel = await openChannel(addresses.rpc);
  const client = await RawClient.connect(addresses.raw);
  await using cluster = await connect([addresses.node]);
  const entries = new EntriesClient(cluster, 'entries');
  const calls: Calls = {
    raw: (key, value) => client.call('set', [key, value]),
    rpc: (key, value) => callFunction(channel, 'entries', 'set', [key, value], { timeoutMs: 10_000 }),
    generated: (key, value) => entries.set(key, value),
  };
  try {
    const rows: RpcBenchRow[] = [];
    for (const count of inFlight) rows.push(await compare(calls, count, rounds, roundMs));
    return rows;
  } finally {
    channel.close();
    client.close();
    for (const server of servers) server.disconnect();
  }
}

async function compare(
  { generated, raw, rpc }: Calls,
  inFlight: number,
  rounds: number,
  roundMs: number,
): Promise<RpcBenchRow> {
  for (const call of [raw, rpc, generated]) await measure(call, inFlight, roundMs, []);
  const rates: Record<keyof Calls, number>[] = [];
  // A new array for each round, so that recording latencies costs all three the same.
  const rpcLatenciesMs: number[][] = [];
  for (let round = 0; round < rounds; round++) {
    const ofRound: number[] = [];
    rpcLatenciesMs.push(ofRound);
    rates.push({
      raw: await measure(raw, inFlight, roundMs, []),
      rpc: await measure(rpc, inFlight, roundMs, ofRound),
      generated: await measure(generated, inFlight, roundMs, []),
    });
  }
  const latenciesMs = rpcLatenciesMs.flat().toSorted((left, right) => left - right);
  return {
    inFlight,
    rawPerSecond: median(rates.map((rate) => rate.raw)),
    rpcPerSecond: median(rates.map((rate) => rate.rpc)),
    ratio: median(rates.map((rate) => rate.rpc / rate.raw)),
    generatedRatio: median(rates.map((rate) => rate.generated / rate.raw)),
    p50: quantile(latenciesMs, 0.5),
    p99: quantile(latenciesMs, 0.99),
  };
}

/** Keeps `inFlight` calls in flight for `roundMs` and returns the calls completed per second. */
async function measure(
  call: Call,
  inFlight: number,
  roundMs: number,
  latenciesMs: number[],
): Promise<number> {
  const startMs = performance.now();
  let count = 0;
  const worker = async () => {
    for (;;) {
      const calledMs = performance.now();
      if (calledMs - startMs >= roundMs) return;
      await call(KEYS[count % KEYS.length] ?? '', VALUE);
      count += 1;
      latenciesMs.push(performance.now() - calledMs);
    }
  };
  await Promise.all(Array.from({ length: inFlight }, worker));
  return (count * 1_000) / (performance.now() - startMs);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) console.table((await benchRpc()).map(rounded));
