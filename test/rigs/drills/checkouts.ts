/**
 * `npm run drill -- checkouts [--checkouts 10000] [--buyers 200]`: three processes with default limits run at
 * least that many workflows against a faulty payment server, through leader kills, a split, and a release with
 * other steps. A further release has a bug after the charge: its correction and one command must complete all
 * runs.
 * The workflow, the buyers and most checks are those of the swarm: see `../swarm/bookings/sales.ts`.
 */
import { deepStrictEqual, match, ok } from 'node:assert';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { type Cluster, connect } from 'decoraft/client';
import { openPlacement } from 'decoraft/features/placement';
import { ClusterAdmin } from 'decoraft/server';
import { Project } from '../../project/project.js';
import { freePeers, NodeProcess, until } from '../../support/node-process.js';
import type { Charge } from '../swarm/bookings/cashier.service.js';
import { BookingClient } from '../swarm/bookings/generated/booking.client.js';
import { type Order, type Plan, Sales } from '../swarm/bookings/sales.js';

const LIMIT_MS = 180_000;
const VENUES = 400;
const MACHINE = 'booking.machine.ts';
const BAD_RELEASE = 3;

const PAY: Plan = { calls: ['start', 'think', 'pay'], answers: ['paid'], timeoutMs: Infinity };
const PLANS: readonly Plan[] = [
  ...Array.from({ length: 17 }, () => PAY),
  { calls: ['pay', 'start'], answers: ['paid'], timeoutMs: 0 },
  { calls: ['start', 'think', 'cancel'], answers: ['Cancelled'], timeoutMs: Infinity },
  { calls: ['start'], answers: ['DeadlineExceeded'], timeoutMs: 500 },
];

const { values } = parseArgs({
  options: { checkouts: { type: 'string', default: '10000' }, buyers: { type: 'string', default: '200' } },
});
/** The checkouts in flight. A slow computer needs fewer. */
const BUYERS = Number(values.buyers);
const secret = randomBytes(32).toString('base64url');
Object.assign(process.env, {
  NODE_ENV: 'production',
  DECORAFT_SECRET: secret,
  DECORAFT_MONITOR_TOKEN: 'drill',
});
const read = (file: string): string => readFileSync(new URL(file, import.meta.url), 'utf8');
const project = new Project({
  'tsconfig.json':
    '{ "compilerOptions": { "target": "es2022", "module": "nodenext", "experimentalDecorators": true } }',
  [MACHINE]: read(`../swarm/bookings/${MACHINE}`),
  'cashier.service.ts': read('../swarm/bookings/cashier.service.ts'),
  'node.ts': read('checkouts-node.ts').replace('../swarm/bookings/', './'),
});
const peers = await freePeers();
const [ids, addresses] = [Object.keys(peers), Object.values(peers)];
const nodes = new Map<string, NodeProcess>();
const main = new ClusterAdmin({ addresses, secret });
const parts = ['main--2', 'main--3'].map((group) => new ClusterAdmin({ addresses, secret, group }));
const sales = new Sales(Math.random, VENUES);
const payments = createServer((request, response) => {
  json(request)
    .then(async (charge) => response.writeHead(await sales.provider.post(charge as Charge)).end())
    .catch(() => response.destroy());
});
await once(payments.listen(0, '127.0.0.1'), 'listening');

/**
 * Returns the programs of four releases. The second has another first and last step in each venue. The third
 * throws a `TypeError` between the charge and the sale, and the fourth corrects that.
 */
async function buildReleases(): Promise<readonly string[]> {
  const builds: string[] = [];
  const release = async (): Promise<void> => {
    await project.decoraft('release');
    builds.push(await project.bundle('node.ts', `build-${builds.length + 1}`));
  };
  const record = "yield* this.asSystem.call(Venue, 'venues', venue).record";
  await release();
  project.replace(MACHINE, 'const price =', `${record}(this.key, 'greet'); $&`);
  project.replace(MACHINE, '.release(this.key, seat);', `$& ${record}(this.key, 'thank');`);
  await release();
  project.replace(MACHINE, '.sell(this.key, seat)', ".sell(this.key.split('/')[1]!.trim(), seat)");
  await release();
  project.replace(MACHINE, "split('/')[1]", "split('/')[0]");
  await release();
  return builds;
}

function start(id: string, build: string): Promise<void> {
  const program = [build, `http://127.0.0.1:${(payments.address() as AddressInfo).port}`];
  const node = new NodeProcess(id, project.path(id), peers, { program });
  nodes.set(id, node);
  node.start();
  return node.whenReady();
}

async function stop(node: NodeProcess, signal?: NodeJS.Signals): Promise<void> {
  await node.kill(signal);
  appendFileSync(project.path(`${node.id}.log`), node.output);
}

function poll<Value>(what: string, find: () => Promise<Value | undefined | false>): Promise<Value> {
  return until(
    what,
    () =>
      pause(200)
        .then(find)
        .catch(() => undefined),
    LIMIT_MS,
  );
}

async function killLeaders(...groups: ClusterAdmin[]): Promise<void> {
  for (const group of groups) {
    const node = await poll('the group has a leader', async () => {
      const { view } = await group.survey();
      const { address } = view.members.find(({ id }) => id === view.id)!;
      return view.role === 'leader' && [...nodes.values()].find((each) => each.address === address);
    });
    node.assertRunning();
    await node.kill();
    node.start();
    await node.whenReady();
  }
}

async function split(): Promise<void> {
  await openPlacement(main).startSplit('bookings');
  await killLeaders(parts[0]!);
  await poll('the split has finished', async () =>
    (await openPlacement(main).overview()).groups.every((group) => group.split?.isDone),
  );
}

async function deploy(builds: readonly string[], number: number): Promise<void> {
  for (const node of nodes.values()) {
    node.assertRunning();
    await stop(node, 'SIGTERM');
    await start(node.id, builds[number - 1]!);
  }
  for (const group of [main, ...parts])
    await poll('the group has switched', async () =>
      (await group.survey()).view.machines.some(
        ({ name, release }) => name === 'bookings' && release === number,
      ),
    );
}

function runs(line: string): Promise<string> {
  return project.decoraft(`work runs ${line} --addresses ${addresses.join()}`);
}

/** Deploys the bug and its correction, and follows `docs/workflows/runs.md`. */
async function repairBadRelease(client: Cluster, builds: readonly string[]): Promise<void> {
  await deploy(builds, BAD_RELEASE);
  const repair = async (): Promise<void> => {
    const victim = await poll(
      'a run has paused',
      async () => /^(b\d+) +paused/m.exec(await runs('list bookings --reason TypeError'))?.[1],
    );
    const shown = await runs(`show bookings ${victim}`);
    console.log(shown);
    match(shown, /TypeError: .*'trim'.*booking\.machine\.ts:\d+.*cashier\.charge +completed/s);
    await killLeaders(parts[0]!);
    await deploy(builds, BAD_RELEASE + 1);
    console.log(await runs(`upgrade bookings --release ${BAD_RELEASE} --force`));
  };
  const repaired = repair();
  // These buyers start on the bad release, and would only reach its bug after the repair.
  const late = Array.from({ length: BUYERS }, () => buy(client, sales.draw([PAY]), () => repaired));
  await Promise.all([repaired, ...late]);
}

async function buy(client: Cluster, order: Order, think: () => Promise<unknown>): Promise<void> {
  const options = { timeoutMs: LIMIT_MS, signal: AbortSignal.timeout(5 * LIMIT_MS) };
  await sales.buy(BookingClient.entities(client, 'bookings', options).get(order.id), order, think);
}

/** Makes a fifth of the checkouts, and more until `work` has ended. Returns their orders. */
async function runStage(stage: string, client: Cluster, work: () => Promise<void>): Promise<Order[]> {
  const [{ orders }, ended] = [sales, new AbortController()];
  const first = orders.length;
  const keepBuying = async (): Promise<void> => {
    while (orders.length - first < Number(values.checkouts) / 5 || !ended.signal.aborted)
      await buy(client, sales.draw(PLANS), () => pause(Math.random() * 200));
  };
  await Promise.all([
    ...Array.from({ length: BUYERS }, keepBuying),
    pause(2_000)
      .then(work)
      .finally(() => ended.abort()),
  ]);
  const time = `${Math.round(performance.now() / 1_000)} s`.padStart(7);
  console.log(`${time}  ${stage.padEnd(22)}${orders.length} checkouts`);
  return orders.slice(first);
}

async function assertReplicasAgree(): Promise<void> {
  const readHashes = (node: NodeProcess): Promise<string> => {
    const { length } = node.output;
    node.signal('SIGUSR2');
    return until(`${node.id} reports`, () => /^hashes (.+)\n/m.exec(node.output.slice(length))?.[1]);
  };
  const [hashes] = await poll('the replicas agree', async () => {
    const reports = new Set(await Promise.all(Array.from(nodes.values(), readHashes)));
    return reports.size === 1 && reports;
  });
  console.log(`All nodes have ${hashes}.`);
}

function countBy(orders: readonly Order[], field: 'answer' | 'release'): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const value of orders.map((order) => String(order[field]))) counts[value] = (counts[value] ?? 0) + 1;
  return counts;
}

async function drill(): Promise<void> {
  const builds = await buildReleases();
  await Promise.all(ids.map((id) => start(id, builds[0]!)));
  await using client = await connect(addresses, { secret, sessionTimeoutMs: 60_000 });
  const before = await runStage('three leader kills', client, () => killLeaders(main, main, main));

  // These buyers start before the split, and pay after the switch.
  const slow = Array.from({ length: BUYERS }, () => sales.draw([PAY]));
  const switched = runStage('split, one kill', client, split).then((orders) => {
    before.push(...slow, ...orders);
    return runStage('deployment', client, () => deploy(builds, 2));
  });
  const [after] = await Promise.all([
    switched.then(() => runStage('a kill in each part', client, () => killLeaders(main, ...parts))),
    ...slow.map((order) => buy(client, order, () => switched)),
  ]);
  await runStage('a bug, and its repair', client, () => repairBadRelease(client, builds));

  const money = await sales.audit(client);
  const spanning = slow.filter(({ answer }) => answer === 'paid').length;
  const [answers, releases] = [countBy(sales.orders, 'answer'), countBy(sales.orders, 'release')];
  console.log({ answers, money, provider: sales.provider.counts, releases, spanning });
  deepStrictEqual([money.sold, money.charged], [money.paid, money.paid]);
  deepStrictEqual(
    [countBy(before, 'release'), countBy(after, 'release')],
    [{ 1: before.length }, { 2: after.length }],
  );
  ok(spanning > 0, 'no run has spanned the switch');
  for (const group of [main, ...parts])
    ok(!(await group.survey()).view.deadLetters, 'a group has dead letters');
  await assertReplicasAgree();
}

console.log(`After a failure, the logs stay in ${project.root}.`);
try {
  await drill();
} finally {
  for (const group of [main, ...parts]) group.close();
  await Promise.all(Array.from(nodes.values(), (node) => stop(node)));
  payments.close();
}
project.remove();
