/**
 * `npm run bench -- servers [--only 'calls|streams|events' --rounds 5]`: a plain server against gRPC and Connect, and
 * its events against `ws` and Socket.IO, all with TLS. Each server and each client has a process of its own. The rounds
 * of the systems alternate, and each figure is a median. Needs `openssl`.
 */
import { execFileSync, fork } from 'node:child_process';
import { once } from 'node:events';
import { parseArgs } from 'node:util';
import { createSecret } from 'decoraft/server';
import { TYPESCRIPT_FLAGS } from '../support/processes.js';
import { median } from '../support/quantiles.js';
import { rounded } from '../support/rounded.js';

const { only = '', rounds = 5 } = parseArgs({
  options: { only: { type: 'string' }, rounds: { type: 'string' } },
}).values;
const WARM_UP_ROUNDS = 2;
const ROUND_MS = 600;
const SUBSCRIBERS = 1_000;
const SIZES = [
  { bytes: 64, items: 500 },
  { bytes: 65_536, items: 20 },
];
/** `burst` events are published in one turn of the event loop, `turns` times in each round. */
const EVENTS = [
  { bytes: 64, burst: 1, turns: 30 },
  { bytes: 64, burst: 10, turns: 6 },
  { bytes: 4_096, burst: 1, turns: 12 },
  { bytes: 65_536, burst: 1, turns: 3 },
];

function createKeys() {
  const options =
    'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=localhost';
  const names = ['-addext', 'subjectAltName=DNS:localhost,IP:127.0.0.1'];
  const pem = execFileSync('openssl', [...options.split(' '), ...names], { encoding: 'utf8', stdio: 'pipe' });
  const [key, cert] = pem.split(/(?=-----BEGIN)/);
  return { cert, key, secret: createSecret() };
}

async function start(system) {
  const child = fork(new URL('process.mjs', import.meta.url), [system], { execArgv: [...TYPESCRIPT_FLAGS] });
  child.on('exit', (code) => code && process.exit(code));
  await once(child, 'message');
  const run = async (name, argument) => {
    child.send({ name, argument });
    return (await once(child, 'message'))[0].result;
  };
  return { run, stop: () => child.kill('SIGKILL') };
}

/** Starts the server and the client of each system for the duration of `work`. */
async function withSystems(names, prepare, work) {
  const keys = createKeys();
  const systems = [];
  for (const name of names) {
    const [server, client] = await Promise.all([start(name), start(name)]);
    await prepare(client, { ...keys, port: await server.run('serve', keys) });
    systems.push({ name, server, client });
  }
  await work(systems);
  for (const { client, server } of systems) for (const { stop } of [client, server]) stop();
}

/** Returns the figure of each system, and the ratio of Decoraft's figure to it within a round. */
async function compare(systems, measure) {
  const results = [];
  for (let round = -WARM_UP_ROUNDS; round < Number(rounds); round++) {
    const figures = [];
    for (const system of systems) figures.push(await measure(system));
    if (round >= 0) results.push(figures);
  }
  const figures = systems.map(({ name }, at) => [name, median(results.map((each) => each[at]))]);
  const ratios = systems.map(({ name }, at) => [
    `÷ ${name}`,
    median(results.map((each) => each[0] / each[at])),
  ]);
  return rounded(Object.fromEntries([...figures, ...ratios.slice(1)]));
}

async function compareRates(systems, title, name) {
  if (!new RegExp(only).test(title)) return;
  const rows = [];
  for (const { bytes, items } of SIZES) {
    for (const callers of [1, 64]) {
      const options = { bytes, callers, items, roundMs: ROUND_MS };
      rows.push({ bytes, callers, ...(await compare(systems, ({ client }) => client.run(name, options))) });
    }
  }
  console.log(title);
  console.table(rows);
}

/** Returns the server's CPU per event. Each burst begins after the previous one has arrived everywhere. */
async function measureEvents({ client, server }, { burst, bytes, turns }) {
  const startMs = await server.run('readCpuMs');
  for (let turn = 0; turn < turns; turn++) {
    await server.run('publish', { burst, bytes });
    await client.run('receive', burst * SUBSCRIBERS);
  }
  return ((await server.run('readCpuMs')) - startMs) / (burst * turns);
}

const open = (client, target) => client.run('open', target);

if (new RegExp(only).test('calls') || new RegExp(only).test('streams')) {
  await withSystems(['Decoraft', 'grpc-js', 'Connect'], open, async (systems) => {
    await compareRates(systems, 'Unary calls per second', 'call');
    await compareRates(systems, 'Items of streams per second', 'stream');
  });
}
if (new RegExp(only).test('events')) {
  const subscribe = (client, target) => client.run('subscribe', { ...target, count: SUBSCRIBERS });
  await withSystems(['Decoraft', 'ws', 'Socket.IO'], subscribe, async (systems) => {
    const rows = [];
    for (const { burst, bytes, turns } of EVENTS) {
      const figures = await compare(systems, (system) => measureEvents(system, { burst, bytes, turns }));
      rows.push({ bytes, burst, ...figures });
    }
    console.log(`Milliseconds of the server's CPU for one event to ${SUBSCRIBERS} subscribers`);
    console.table(rows);
  });
}
