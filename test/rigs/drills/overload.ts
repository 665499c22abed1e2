/**
 * Overloads three node processes with one kind of call after another:
 * `npm run drill -- overload [--times 5] [--seconds 60] [--work-ms 10] [--timeout-ms 2000] [KIND…]`.
 *
 * For each kind, it finds the best rate, and then offers five times that, whether or not earlier calls have ended.
 * Meanwhile, a light connection writes. It fails after an election, if less than 0.7 of the best rate succeeds, if a
 * light write fails, or if the latency is not normal two seconds after the last call was offered.
 *
 * A share above 1 means that the best rate was underestimated, because some nodes were idle: raise `--times` then.
 * A client queues and repeats its calls until their timeout. So with a longer one, the load itself lasts longer.
 * Each call blocks its node for some milliseconds, because this process could not offer enough cheaper ones.
 */
import { type Cluster, connect, type Consistency, type LiveQuery } from 'decoraft/client';
import { operationId } from 'decoraft/internal/protocol';
import { request } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { PurchaseClient } from '../../../bench/state/generated/purchase.client.js';
import { callEach, probe, type Sample, summarize } from '../../../bench/state/rig.js';
import { Pace } from '../../../bench/support/pace.js';
import { findLeader, withNodes } from '../../../bench/support/processes.js';
import { median } from '../../../bench/support/quantiles.js';
import { rounded } from '../../../bench/support/rounded.js';

const MIN_SHARE = 0.7;
const RECOVERY_MS = 2_000;
const CONNECTIONS = 4;
const PAGE_ROWS = 1_000;
const CONSISTENCIES = ['local', 'session', 'lease', 'linearizable'] as const;
/** These six take less than eight minutes. `query` mixes all consistencies. */
const DEFAULT_KINDS = ['command', 'query', 'index', 'live', 'service', 'http'];

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    times: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '60' },
    'work-ms': { type: 'string', default: '10' },
    'timeout-ms': { type: 'string', default: '2000' },
  },
});
const workMs = Number(values['work-ms']);
const timeoutMs = Number(values['timeout-ms']);

/** The connection for a call, the node for HTTP, and the number of the call on that connection. */
interface Target {
  readonly client: Cluster;
  readonly address: string;
  readonly at: number;
}

const KINDS: Readonly<Record<string, (target: Target) => Promise<unknown>>> = {
  command: ({ client }) => client.command(toCall('write', [workMs]), { timeoutMs }),
  schema: ({ client }) => client.command(toCall('check', [workMs]), { timeoutMs }),
  query: (target) => query(target, CONSISTENCIES[target.at % CONSISTENCIES.length]!),
  ...Object.fromEntries(CONSISTENCIES.map((level) => [level, (target: Target) => query(target, level)])),
  // Only the leader serves a lease. A generated client would decode each value, and overload this process first.
  index: ({ client }) =>
    client.query(toCall('byStatus', [{ limit: PAGE_ROWS }], 'purchases'), {
      consistency: 'lease',
      timeoutMs,
    }),
  live: ({ client }) => awaitFirstValue(client.live(toCall('read', [workMs, Math.random()]))),
  service: ({ client }) => client.service('work').call('compute', [workMs], { timeoutMs }),
  'service-await': ({ client }) => client.service('work').call('computeAfterAwait', [workMs], { timeoutMs }),
  'service-timer': ({ client }) => client.service('work').call('computeAfterTimer', [workMs], { timeoutMs }),
  http: ({ address }) => send(`http://${address}/api/work/read?workMs=${workMs}&salt=0`),
  'http-command': ({ address }) => send(`http://${address}/api/work/write`, JSON.stringify({ workMs })),
};

const kinds = positionals.length > 0 ? positionals : DEFAULT_KINDS;
const unknown = kinds.find((kind) => !Object.hasOwn(KINDS, kind));
if (unknown) throw new Error(`there is no kind ${unknown}; choose from ${Object.keys(KINDS).join(', ')}`);

await withNodes({ node: '../test/rigs/drills/overload-node' }, async (addresses) => {
  await findLeader(addresses);
  await using light = await connect(addresses);
  const purchases = PurchaseClient.entities(light, 'purchases');
  await callEach(0, PAGE_ROWS, 100, (at) => purchases.get(`purchase-${at}`).set('paid', at));
  for (const kind of kinds) {
    // A client draws one of its addresses for its live queries. By chance, so few clients would leave a node idle.
    const getAddresses = (at: number) => (kind === 'live' ? [addresses[at % addresses.length]!] : addresses);
    const clients = await Promise.all(
      Array.from({ length: CONNECTIONS }, (_, at) => connect(getAddresses(at))),
    );
    let count = 0;
    const call = (): Promise<unknown> => {
      count += 1;
      const address = addresses[count % addresses.length]!;
      return KINDS[kind]!({
        client: clients[count % CONNECTIONS]!,
        address,
        at: Math.floor(count / CONNECTIONS),
      });
    };
    const termBefore = await readTerm(light, addresses);
    const { failures, ...figures } = await overload(call, light);
    const elections = (await readTerm(light, addresses)) - termBefore;
    const hasRecovered = figures.afterMs <= 3 * figures.beforeMs + 10;
    const isOk = elections === 0 && figures.share >= MIN_SHARE && figures.lightFailed === 0 && hasRecovered;
    console.log(isOk ? 'ok  ' : 'FAIL', kind, JSON.stringify({ elections, ...rounded(figures), failures }));
    if (!isOk) process.exitCode = 1;
    await Promise.all(clients.map((client) => client.close()));
  }
});

async function overload(call: () => Promise<unknown>, light: Cluster) {
  const bestPerSecond = Math.max(await measureRate(call, 8), await measureRate(call, 48));
  const beforeMs = await measureLatencyMs(call);
  const seconds = Number(values.seconds);
  const endMs = performance.now() + 1_000 * seconds;
  const failures: Record<string, number> = {};
  let offered = 0;
  let succeeded = 0;
  const pace = new Pace(Number(values.times) * bestPerSecond, async () => {
    offered += 1;
    try {
      await call();
      if (performance.now() <= endMs) succeeded += 1;
    } catch (thrown) {
      const { code, message } = thrown as Error & { readonly code?: string };
      failures[code ?? message] = (failures[code ?? message] ?? 0) + 1;
    }
  });
  // If this process is busy, the offer ends late.
  const offering = pause(1_000 * seconds);
  const [writes, afterMs] = await Promise.all([
    probe(
      () => light.command(toCall('write', [0], 'light')),
      AbortSignal.timeout(1_000 * seconds),
      () => 100,
    ),
    offering.then(() => pause(RECOVERY_MS)).then(() => measureLatencyMs(call)),
    pace.whileRunning(() => offering),
  ]);
  const { failed: lightFailed, slowestMs: lightSlowestMs } = summarize(writes);
  const best = bestPerSecond * seconds;
  return {
    bestPerSecond,
    offered: offered / best,
    share: succeeded / best,
    beforeMs,
    afterMs,
    lightSlowestMs,
    lightFailed,
    failures,
  };
}

async function measureRate(call: () => Promise<unknown>, inFlight: number): Promise<number> {
  const startMs = performance.now();
  let succeeded = 0;
  const runLane = async (): Promise<void> => {
    while (performance.now() - startMs < 2_000)
      await call().then(
        () => succeeded++,
        () => undefined,
      );
  };
  await Promise.all(Array.from({ length: inFlight }, runLane));
  return (1_000 * succeeded) / (performance.now() - startMs);
}

/** Returns the median of the calls in half a second, one at a time. A failure counts as a timeout. */
async function measureLatencyMs(call: () => Promise<unknown>): Promise<number> {
  const toMs = ({ endMs, isOk, sentMs }: Sample): number => (isOk ? endMs - sentMs : timeoutMs);
  return median((await probe(call, AbortSignal.timeout(500))).map(toMs));
}

async function readTerm(client: Cluster, addresses: readonly string[]): Promise<number> {
  const terms = addresses.map((address) => client.node(address).service('drill').call('term'));
  return Math.max(...((await Promise.all(terms)) as number[]));
}

function toCall(name: string, args: readonly unknown[], machine = 'work') {
  return { machine, operation: operationId(name), name, args };
}

function query({ client }: Target, consistency: Consistency): Promise<unknown> {
  return client.query(toCall('read', [workMs, 0]), { consistency, timeoutMs });
}

/** Stops the query after its first value, or after the timeout. */
function awaitFirstValue(live: LiveQuery<unknown>): Promise<void> {
  return new Promise((resolve, reject) => {
    const end = (status: string): void => {
      clearTimeout(timer);
      stop();
      if (status === 'live') resolve();
      else reject(new Error(status));
    };
    const timer = setTimeout(() => end('no value'), timeoutMs);
    const stop = live.subscribe(({ status }) => end(status));
  });
}

/** `fetch` or an `AbortSignal` would cost this process much more, and it shares its processors with the nodes. */
function send(url: string, body?: string): Promise<void> {
  const headers = { 'content-type': 'application/json' };
  const options = { method: body ? 'POST' : 'GET', headers };
  return new Promise((resolve, reject) => {
    const sent = request(url, options, (response) => {
      response.resume();
      if (response.statusCode === 200) resolve();
      else reject(new Error(`HTTP ${response.statusCode}`));
    });
    const timer = setTimeout(() => sent.destroy(new Error('no response')), timeoutMs);
    sent.on('close', () => clearTimeout(timer));
    sent.on('error', reject).end(body);
  });
}
