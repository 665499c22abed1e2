/**
 * `npm run drill -- changes [--issues 50000]`: three processes run an issue tracker with one large tenant and ten small
 * ones. Users sign up, edit issues and watch live lists, while the five changes of `docs/changes/migrations.md` happen.
 * The leader is killed during each. No call may fail, no list may show an error, and the data must equal a model.
 *
 * The table has the time of each step, and the latency of the other tenants' calls. A deployment includes its rolling
 * restart. `p99 with a leader` omits the calls that were in flight between the kill and the next election.
 *
 * `--rate` is the number of sign-ups per second. Each comes with two edits and a page.
 * `--timeout` is the time limit of a call, in seconds: raise it on a computer that has other work.
 */
import { match, ok, rejects, strictEqual } from 'node:assert';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { type Cluster, connect } from 'decoraft/client';
import { isBlocked } from 'decoraft/internal/protocol';
import { ClusterAdmin, createSecret } from 'decoraft/server';
import { freePeers, NodeProcess, until } from '../../support/node-process.js';
import { call } from '../swarm/feature.js';
import { Load, type Period, type Views } from './changes-load.js';
import { createProject, EDITS, SOURCE } from './changes-project.js';

const LIMIT_MS = 1_800_000;
const IDLE_MS = 10_000;
const POLL_MS = 100;

const { values } = parseArgs({
  options: {
    issues: { type: 'string', default: '50000' },
    rate: { type: 'string', default: '20' },
    timeout: { type: 'string', default: '10' },
  },
});
const issueCount = Number(values.issues);
ok(issueCount >= 100, '--issues must be at least 100');
const timeoutMs = 1_000 * Number(values.timeout);
const project = createProject();
const peers = await freePeers();
const addresses = Object.values(peers);
const secret = createSecret();
Object.assign(process.env, {
  NODE_ENV: 'production',
  DECORAFT_ADDRESSES: addresses.join(),
  DECORAFT_SECRET: secret,
});
const admin = new ClusterAdmin({ addresses, secret, timeoutMs: 10 * timeoutMs });
const nodes = new Map<string, NodeProcess>();
/** The path of each release's program, in order. */
const programs: string[] = [];
const outages: Period[] = [];
const results: Record<string, Record<string, number>> = {};

const report = (text: string): void =>
  console.log(`${`${Math.round(performance.now() / 1_000)} s`.padStart(7)}  ${text}`);
const poll = <Value>(what: string, read: () => Promise<Value | undefined | false>): Promise<Value> =>
  until(what, () => pause(POLL_MS).then(read), LIMIT_MS);

async function build(): Promise<void> {
  report((await project.decoraft('release')).trim());
  const path = await project.bundle('src/node.ts', `release-${programs.length + 1}`);
  programs.push(path.replace('/src/', '/'));
}

async function stop(id: string, signal?: NodeJS.Signals): Promise<void> {
  const node = nodes.get(id);
  await node?.kill(signal);
  if (node) project.write({ [`logs/${id}-${node.pid}.log`]: node.output });
}

async function restart(id: string, release: number): Promise<void> {
  await stop(id, 'SIGTERM');
  const node = new NodeProcess(id, project.path(`data/${id}`), peers, { program: [programs[release - 1]!] });
  nodes.set(id, node);
  node.start();
  await node.whenReady();
}

async function readRelease() {
  return (await admin.survey()).view.applications.find(({ application }) => application === 'tracker');
}

/** Returns when the group has staged the release, or has switched to it. */
async function deploy(release: number): Promise<void> {
  // Without the hold, a short build would end before the last node is ready, and so before the leader can be killed.
  await admin.setUpgradesHeld(true);
  for (const id of nodes.keys()) await restart(id, release);
  report(`All nodes have release ${release}.`);
  await admin.setUpgradesHeld(false);
  const { staged } = await poll(`the group has agreed on release ${release}`, async () => {
    const running = await readRelease();
    return (running?.staged ?? running)?.release === release && running;
  });
  report(`Release ${release} is ${staged ? `staged: ${JSON.stringify(staged.indexes)}` : 'active.'}`);
}

async function awaitSwitch(release: number): Promise<void> {
  await poll(`release ${release} is active`, async () => {
    const running = await readRelease();
    strictEqual(running?.failure, undefined);
    return running?.release === release;
  });
}

async function awaitRanges(): Promise<void> {
  await poll(
    'all ranges have ended',
    async () => (await admin.listMessages({ state: 'running' })).count === 0,
  );
  strictEqual((await admin.survey()).view.deadLetters, 0);
}

function awaitLeader(): Promise<string> {
  return poll('a node leads', async () => {
    const { view } = await admin.survey();
    return view.role === 'leader' && view.id;
  });
}

async function killLeader(): Promise<void> {
  const node = nodes.get(await awaitLeader())!;
  const startMs = performance.now();
  await node.kill();
  const successor = await awaitLeader();
  outages.push({ startMs, endMs: performance.now() });
  report(`Killed ${node.id}; ${successor} leads after ${Math.round(performance.now() - startMs)} ms.`);
  node.start();
  await node.whenReady();
}

function getLatencyMs(calls: readonly Period[], share: number): number {
  const sorted = calls.map(({ endMs, startMs }) => endMs - startMs).toSorted((one, other) => one - other);
  return Math.round(sorted[Math.ceil(share * sorted.length) - 1]!);
}

async function runStep(name: string, load: Load, work: () => Promise<unknown>): Promise<void> {
  const startMs = performance.now();
  const calls = await load.during(1_000 / Number(values.rate), work);
  const withLeader = calls.filter((one) =>
    outages.every((outage) => one.endMs < outage.startMs || one.startMs > outage.endMs),
  );
  results[name] = {
    seconds: Math.round((performance.now() - startMs) / 100) / 10,
    calls: calls.length,
    'p50 ms': getLatencyMs(calls, 0.5),
    'p99 ms': getLatencyMs(calls, 0.99),
    'p99 with a leader': getLatencyMs(withLeader, 0.99),
    'max ms': getLatencyMs(calls, 1),
  };
  await load.verify((await readRelease())!.release);
  report(`${name}: no call or list has failed, and the data equals the model.`);
}

async function switchTo(release: number): Promise<void> {
  await deploy(release);
  await killLeader();
  await awaitSwitch(release);
}

async function addUniqueIndex(load: Load, client: Cluster): Promise<void> {
  for (const user of ['ada', 'twin']) await load.setEmail(user, 'ada@example.com');
  await deploy(4);
  await killLeader();
  await poll('the duplicate blocks the switch', async () => isBlocked((await readRelease()) ?? {}));
  match(await project.decoraft('status'), /runs release 3.*"ada", "twin" have the same key/s);
  await load.setEmail('twin', 'twin@example.com');
  await awaitSwitch(4);
  await rejects(call(client, 'users', 'twin').run('setEmail', 'ada@example.com'), { code: 'AlreadyExists' });
}

async function moveField(): Promise<void> {
  await deploy(5);
  await awaitSwitch(5);
  await project.decoraft('machine each issues.moveDue --all --no-wait');
  await killLeader();
  await awaitRanges();
}

async function deleteTenant(load: Load): Promise<void> {
  await load.removeLargeTenant();
  await killLeader();
  await awaitRanges();
}

async function drill(): Promise<void> {
  await build();
  const { ViewClient } = (await import(pathToFileURL(project.path('src/generated/view.client.ts')).href)) as {
    ViewClient: { entities(client: Cluster, name: string, options: object): Views };
  };
  // A build blocks this process, so none may run while it measures.
  for (const edits of EDITS) {
    for (const edit of edits) project.replace(SOURCE, ...edit);
    await build();
  }
  await Promise.all(Object.keys(peers).map((id) => restart(id, 1)));
  await using client = await connect(addresses, { secret, sessionTimeoutMs: 60_000 });
  const load = new Load(client, ViewClient.entities(client, 'views', { timeoutMs }), timeoutMs);
  await load.begin(issueCount);
  await load.verify(1);
  report(`The large tenant has ${issueCount} issues.`);
  await runStep('idle', load, () => pause(IDLE_MS));
  await runStep('fill a field', load, () => switchTo(2));
  await runStep('change an index', load, () => switchTo(3));
  await runStep('add a unique index', load, () => addUniqueIndex(load, client));
  await runStep('move a field', load, moveField);
  await runStep('delete a tenant', load, () => deleteTenant(load));
}

console.log(`After a failure, the project and the logs stay in ${project.root}.`);
try {
  await drill();
} finally {
  console.table(results);
  admin.close();
  await Promise.all([...nodes.keys()].map((id) => stop(id)));
}
project.remove();
