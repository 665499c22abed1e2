/**
 * The cost of TLS, with three node processes: `npm run bench -- security [commands] [renewals]
 * [fail-over | SCENARIO]`.
 */
import {
  type Cluster,
  connect,
  type ConnectOptions,
  DecoraftError,
  type Dialer,
  webSocketDialer,
} from 'decoraft/client';
import { createSecret, createToken } from 'decoraft/server';
import { randomUUID } from 'node:crypto';
import { KeyValueClient } from '../../examples/key-value/src/generated/key-value.client.js';
import { until } from '../../test/support/node-process.js';
import { measureLanes } from '../support/lanes.js';
import { withNodes } from '../support/processes.js';
import { getMedianRow } from '../support/quantiles.js';
import { rounded } from '../support/rounded.js';

const VALUE = 'x'.repeat(256);
const ROUNDS = 7;
const RENEWALS = 1_000;
const CLIENTS = Number(process.env['CLIENTS'] ?? 1_000);
const secret = createSecret();

const open = (addresses: readonly string[], options: ConnectOptions) =>
  connect(addresses, { connectTimeoutMs: 60_000, sessionTimeoutMs: 300_000, ...options });
const getUsers = (cluster: Cluster) => new KeyValueClient(cluster, 'users').with({ timeoutMs: 60_000 });

async function measureCommands(cluster: Cluster): Promise<number> {
  const users = getUsers(cluster);
  return (await measureLanes({ inFlight: 64, count: 30_000 }, (key) => users.set(key, VALUE))).perSecond;
}

/** Both clusters run throughout, and their rounds alternate. */
async function compareCommands(plainAddresses: readonly string[], tlsAddresses: readonly string[]) {
  await using plainCluster = await open(plainAddresses, {});
  await using tlsCluster = await open(tlsAddresses, { secret });
  const rows = [];
  for (let round = 0; round < ROUNDS; round++) {
    const [plain, tls] = [await measureCommands(plainCluster), await measureCommands(tlsCluster)];
    rows.push({ plain, tls, ratio: tls / plain });
  }
  console.table(rows.map(rounded));
  console.log(`median ratio: ${getMedianRow(rows, ({ ratio }) => ratio).ratio.toFixed(2)}`);
}

/** Opens a new connection for each renewal, so that the certificates are used. */
async function renewUnderLoad(addresses: readonly string[]) {
  await using cluster = await open(addresses, { secret });
  const users = getUsers(cluster);
  const counts = { renewals: 0, calls: 0, failed: 0 };
  const load = Array.from({ length: 64 }, async (_, lane) => {
    for (; counts.renewals < RENEWALS; counts.calls++)
      await users.set(`${lane}`, VALUE).catch(() => counts.failed++);
  });
  for (; counts.renewals < RENEWALS; counts.renewals++) {
    const address = addresses[counts.renewals % addresses.length] ?? '';
    await using client = await open([address], { secret });
    await client.node(address).service('bench').call('renewCertificates');
  }
  await Promise.all(load);
  return counts;
}

/**
 * Clients of a fail-over. All are configured with the leader's address only.
 *
 * - `standby`: TLS, with the connections that a client opens by itself to the other members.
 * - `cold`: TLS, but the other members are unreachable before the crash, so every client needs a new
 *   handshake.
 * - `plain`: no TLS and no standby connections.
 */
const SCENARIOS = ['standby', 'cold', 'plain'] as const;

async function failOver(addresses: readonly string[], scenario: (typeof SCENARIOS)[number]) {
  const credentials = scenario === 'plain' ? {} : { secret };
  await using admin = await open(addresses, credentials);
  const findLeader = () =>
    until('a leader is known', async () => {
      const info = await admin.info();
      return info.members.find(({ id }) => id === info.leader)?.address;
    });
  const leader = await findLeader();
  const callNode = async (address: string, method: string): Promise<number> => {
    await using client = await open([address], credentials);
    return (await client.node(address).service('bench').call(method)) as number;
  };
  const readCpuMs = async () => {
    const { system, user } = process.cpuUsage();
    const survivors = addresses.filter((address) => address !== leader);
    const nodes = await Promise.all(survivors.map((address) => callNode(address, 'cpuMicroseconds')));
    return { clients: (system + user) / 1_000, nodes: nodes.reduce((sum, each) => sum + each) / 1_000 };
  };

  const sockets = webSocketDialer();
  let hasCrashed = false;
  let newConnections = 0;
  const transport: Dialer = {
    async dial(address, ...rest) {
      if (address !== leader && hasCrashed) newConnections++;
      if (address === leader || hasCrashed || scenario !== 'cold') return sockets.dial(address, ...rest);
      throw new DecoraftError('Unavailable', 'no route');
    },
  };
  const clients: Cluster[] = [];
  const addClient = async (): Promise<void> => {
    const token =
      credentials.secret && (await createToken({ secret, id: randomUUID(), roles: ['decoraft:backend'] }));
    const client = await open([leader], { token, transport });
    await Promise.all([client.info(), getUsers(client).set('before', VALUE)]);
    clients.push(client);
  };
  while (clients.length < CLIENTS) await Promise.all(Array.from({ length: 10 }, addClient));

  if ((await findLeader()) !== leader) console.log('The leader has changed meanwhile: a follower crashes.');
  const pid = await callNode(leader, 'pid');
  const before = await readCpuMs();
  process.kill(pid, 'SIGKILL');
  hasCrashed = true;
  const killedMs = performance.now();
  const times: number[] = [];
  await Promise.allSettled(
    clients.map(async (client) => {
      await getUsers(client).set('after', VALUE);
      times.push(performance.now() - killedMs);
    }),
  );
  const counts = { failed: CLIENTS - times.length, newConnections };
  const after = await readCpuMs();
  await Promise.all(clients.map((client) => client.close()));
  return {
    scenario,
    firstMs: times[0],
    p50Ms: times[CLIENTS / 2],
    p99Ms: times[Math.floor(CLIENTS * 0.99)],
    ...counts,
    clientsCpuMs: after.clients - before.clients,
    nodesCpuMs: after.nodes - before.nodes,
  };
}

const isSelected = (name: string): boolean => process.argv.length === 2 || process.argv.includes(name);
const secured = { more: { secret } };

if (isSelected('commands')) {
  console.log('Durable commands per second at 64 in flight:');
  await withNodes({}, (plain) => withNodes(secured, (tls) => compareCommands(plain, tls)));
}
if (isSelected('renewals')) console.table([await withNodes(secured, renewUnderLoad)]);
for (const scenario of SCENARIOS.filter((name) => isSelected('fail-over') || isSelected(name))) {
  console.log(`Time from the leader's crash to the next reply, for ${CLIENTS} clients in one process:`);
  const row = await withNodes(scenario === 'plain' ? {} : secured, (nodes) => failOver(nodes, scenario));
  console.table([rounded(row)]);
}
