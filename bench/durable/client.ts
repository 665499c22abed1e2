/**
 * The client process: `client.ts PROTOCOL ADDRESS…`. Runs the `Load` in each line of its input, and prints the
 * latency of every write. A failed write ends the process. `etcd/main.go` does the same for etcd.
 */
import { Agent, request } from 'node:http';
import { createInterface } from 'node:readline';
import { type CallOptions, connect } from 'decoraft/client';
import { KeyValueClient } from '../../examples/key-value/src/generated/key-value.client.js';
import { RawClient } from '../rpc/raw.js';
import type { Load } from './rig.js';

type Write = (ordinal: number) => Promise<unknown>;

const PATIENT = { timeoutMs: 60_000 };
const KEYS = 1_000;
const VALUE = 'x'.repeat(256);
const [protocol = '', ...addresses] = process.argv.slice(2);

const secret = process.env['DECORAFT_SECRET'];

async function connectUsers(options: CallOptions = {}) {
  return new KeyValueClient(await connect(addresses, { secret }), 'users').with(options);
}

/** Returns an operation that ends with the next call of the listener. */
async function awaitNext(listen: (listener: () => void) => unknown): Promise<Write> {
  let notify: (() => void) | undefined;
  await listen(() => notify?.());
  return () => new Promise<void>((resolve) => (notify = resolve));
}

/** Each function opens one connection. */
const PROTOCOLS: Record<string, () => Promise<Write>> = {
  async decoraft() {
    const users = await connectUsers();
    return (ordinal) => users.set(`key-${ordinal % KEYS}`, VALUE);
  },
  async command() {
    const users = await connectUsers(PATIENT);
    return (ordinal) => users.set('key', String(ordinal));
  },
  connect: async () => async () => {
    const cluster = await connect(addresses, { secret });
    await new KeyValueClient(cluster, 'users').set('key', VALUE);
    void cluster.close();
  },
  async 'linearizable query'() {
    const users = await connectUsers(PATIENT);
    return () => users.get('key');
  },
  async subscriber() {
    const users = await connectUsers();
    return awaitNext((listener) => users.onInserted(listener));
  },
  async 'live query'() {
    const users = await connectUsers();
    return awaitNext((listener) => users.live.get('key').subscribe(listener));
  },
  async skeleton() {
    const client = await RawClient.connect(`ws://${addresses[0]}`);
    return (ordinal) => client.call('set', [`key-${ordinal % KEYS}`, VALUE]);
  },
  async http() {
    const agent = new Agent({ keepAlive: true });
    const options = { agent, method: 'POST', headers: { 'content-type': 'application/json' } };
    return (ordinal) =>
      new Promise((resolve, reject) => {
        const url = addresses[ordinal % addresses.length]!.replace('ORDINAL', String(ordinal));
        const call = request(url, options, (response) => {
          if (response.statusCode === 200) response.on('end', resolve).resume();
          else reject(new Error(`a write failed with HTTP status ${response.statusCode}`));
        });
        call.on('error', reject).end('{"amount":1}');
      });
  },
};

const writers: Write[] = [];
let started = 0;

for await (const line of createInterface(process.stdin)) {
  const { callers, connections, durationMs } = JSON.parse(line) as Load;
  while (writers.length < connections) writers.push(await PROTOCOLS[protocol]!());
  const latenciesMs: number[] = [];
  const startMs = performance.now();
  const runCaller = async (write: Write): Promise<void> => {
    let nowMs = performance.now();
    do {
      const sentMs = nowMs;
      await write(started++);
      nowMs = performance.now();
      latenciesMs.push(nowMs - sentMs);
    } while (nowMs - startMs < durationMs);
  };
  await Promise.all(Array.from({ length: callers }, (_, at) => runCaller(writers[at % connections]!)));
  console.log(JSON.stringify({ elapsedMs: performance.now() - startMs, latenciesMs }));
}
