/**
 * Runs in the network of the nodes: a writer, and two live queries on a client of their own. Both clients have the
 * default options, and last for the whole drill. Each line of the input is a {@link Request}. A check prints a
 * {@link Report}.
 */
import { deepStrictEqual, ok, rejects } from 'node:assert';
import { resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { type Cluster, connect, type LiveQuery } from 'decoraft/client';
import { assertStored, type KeyValue, Load } from '../load.js';

export type Request = { readonly kind: 'check'; readonly release: number } | { readonly kind: 'get-stuck' };

/** The calls since the last report. The program exits instead if data is lost, or a live query is wrong. */
export interface Report {
  readonly calls: number;
  readonly failures: readonly string[];
  readonly slowestMs: number;
  /** The longest time without a new result of the live query. */
  readonly liveGapMs: number;
  readonly stored: number;
}

/** Includes the queries that `workspace.ts` adds. */
interface Entity extends KeyValue {
  readonly live: { read(): LiveQuery<string | null>; getRelease(): LiveQuery<number> };
  search(): Promise<number>;
  with(options: object): Entity;
}

const TICK_MS = 50;
const LIVE_LIMIT_MS = 30_000;
const { KeyValueClient } = (await import(resolve('dist/generated/key-value.client.js'))) as {
  KeyValueClient: { entities(cluster: Cluster, name: string): { get(key: string): Entity } };
};

const writer = await connectClient();
const watcher = await connectClient();
const load = new Load([writer]);
const seen = { count: 0, release: 0, atMs: performance.now(), gapMs: 0 };
let count = 0;
// A rejection of one of these loops ends the process.
void keepCounting();
void watchCount();
void watchRelease();

for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line) as Request;
  if (request.kind === 'get-stuck') await getStuck();
  else console.log(JSON.stringify(await check(request.release)));
}
process.exit(0);

async function check(release: number): Promise<Report> {
  const awaited = count + 10;
  const deadlineMs = performance.now() + LIVE_LIMIT_MS;
  while (seen.count < awaited || seen.release !== release) {
    const problem = `the live queries show ${seen.count} and release ${seen.release}, not ${awaited} and ${release}`;
    ok(performance.now() < deadlineMs, problem);
    await pause(TICK_MS);
  }
  const keys = [...load.acknowledged];
  await assertStored(await connectClient(), keys);
  const report = { ...(await load.endPeriod()), liveGapMs: seen.gapMs, stored: keys.length };
  seen.gapMs = 0;
  deepStrictEqual(load.violations, []);
  return report;
}

async function getStuck(): Promise<void> {
  const { cluster, store } = await connectClient();
  // With more time, the client would repeat the query on the other nodes.
  await rejects(store.get('count').with({ timeoutMs: 500 }).search());
  await cluster.close();
}

async function keepCounting(): Promise<void> {
  for (; ; await pause(TICK_MS)) {
    const previous = await writer.store.get('count').set(String(count + 1));
    deepStrictEqual(Number(previous), count++);
  }
}

async function watchCount(): Promise<void> {
  for await (const value of watcher.store.get('count').live.read()) {
    ok(Number(value) >= seen.count, `the live query went back from ${seen.count} to ${value}`);
    seen.count = Number(value);
    seen.gapMs = Math.max(seen.gapMs, performance.now() - seen.atMs);
    seen.atMs = performance.now();
  }
}

async function watchRelease(): Promise<void> {
  for await (const release of watcher.store.get('count').live.getRelease()) seen.release = release;
}

async function connectClient() {
  const { DECORAFT_ADDRESSES: addresses = '', DECORAFT_SECRET: secret } = process.env;
  const cluster = await connect(addresses.split(','), { secret });
  return { cluster, store: KeyValueClient.entities(cluster, 'store') };
}
