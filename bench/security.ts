/** The cost of TLS, with three node processes: `npx tsx bench/security.ts [commands] [renewals] [fail-over]`. */
import { type Cluster, connect, type ConnectOptions } from 'decoraft/client';
import { createSecret, createToken } from 'decoraft/server';
import { KeyValueClient } from '../examples/key-value/src/generated/key-value.client.js';
import { until } from '../examples/key-value/src/node-process.js';
import { measureLanes } from './lanes.js';
import { withNodes } from './processes.js';
import { getMedianRow } from './quantiles.js';
import { rounded } from './rounded.js';

const VALUE = 'x'.repeat(256);
const ROUNDS = 7;
const RENEWALS = 1_000;
const CLIENTS = 1_000;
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
    await using node = await open([addresses[counts.renewals % addresses.length] ?? ''], { secret });
    await node.service('bench').call('renewCertificates');
  }
  await Promise.all(load);
  return counts;
}

/** @param knows With `leader`, clients have no other connection, so all need handshakes after the crash. */
async function failOver(addresses: readonly string[], tls: boolean, knows: 'all' | 'leader') {
  await using admin = await open(addresses, tls ? { secret } : {});
  const findLeader = () =>
    until('a leader is known', async () => {
      const { leader, members } = await admin.info();
      return members.find(({ id }) => id === leader)?.address;
    });
  const known = knows === 'all' ? addresses : [await findLeader()];
  const clients: Cluster[] = [];
  while (clients.length < CLIENTS) {
    const client = await open(
      known,
      tls ? { token: await createToken({ secret, id: `user-${clients.length}` }) } : {},
    );
    await Promise.all([client.info(), getUsers(client).set('before', VALUE)]);
    clients.push(client);
  }
  await using leader = await open([await findLeader()], tls ? { secret } : {});
  process.kill((await leader.service('bench').call('pid')) as number, 'SIGKILL');
  const killedMs = performance.now();
  const times: number[] = [];
  await Promise.all(
    clients.map((client) =>
      getUsers(client)
        .set('after', VALUE)
        .then(() => times.push(performance.now() - killedMs)),
    ),
  );
  await Promise.all(clients.map((client) => client.close()));
  return { tls, knows, firstMs: times[0], p50Ms: times[CLIENTS / 2], p99Ms: times[CLIENTS * 0.99] };
}

const isSelected = (name: string): boolean => process.argv.length === 2 || process.argv.includes(name);
const secured = { more: { secret } };

if (isSelected('commands')) {
  console.log('Durable commands per second at 64 in flight:');
  await withNodes({}, (plain) => withNodes(secured, (tls) => compareCommands(plain, tls)));
}
if (isSelected('renewals')) console.table([await withNodes(secured, renewUnderLoad)]);
if (isSelected('fail-over')) {
  console.log(`Time from the leader's crash to the next reply, for ${CLIENTS} clients:`);
  for (const [tls, knows] of [
    [true, 'all'],
    [true, 'leader'],
    [false, 'leader'],
  ] as const) {
    console.table([
      rounded(await withNodes(tls ? secured : {}, (addresses) => failOver(addresses, tls, knows))),
    ]);
  }
}
