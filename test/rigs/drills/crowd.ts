/**
 * `npm run drill -- crowd [--users 1000] [--members 10] [--rate 20]`: users with tokens watch the guarded lists of
 * `bench/online` on three processes, and make `--rate` edits a second. A new release is deployed node by node, and
 * then the leader is killed. No command may fail, no session may expire, the viewers must spread over all nodes
 * again, and each final list must equal a model.
 *
 * With `--balancer`, the pages have one address, and each new connection reaches a random ready node.
 */
import { ok } from 'node:assert';
import type { ChildProcess } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect, type Dialer, webSocketDialer } from 'decoraft/client';
import { createSecret } from 'decoraft/server';
import { Release } from '../../../bench/application/release.js';
import { Rig } from '../../../bench/durable/rig.js';
import { createDecoraftSite } from '../../../bench/online/sites.js';
import { Team } from '../../../bench/online/team.js';
import { Pace } from '../../../bench/support/pace.js';
import { freePeers, until } from '../../support/node-process.js';

/** Each node must have this share of the viewers. A third would be even. */
const MIN_SHARE = 0.2;
const MAX_SPREAD_MS = 300_000;

const { values } = parseArgs({
  options: {
    users: { type: 'string', default: '1000' },
    members: { type: 'string', default: '10' },
    rate: { type: 'string', default: '20' },
    balancer: { type: 'boolean' },
  },
});
const users = Number(values.users);
const members = Number(values.members);
ok(users >= 100 && users % members === 0, '--users must be at least 100, and a multiple of --members');

// A build blocks this process, so both come before the load.
const release = new Release('online');
const { program: oldProgram } = await release.build();
release.project.replace('chores.machine.ts', 'this.text = text;', 'this.text = text.trim();');
const { program: newProgram } = await release.build();

const rig = new Rig();
const peers = await freePeers();
const secret = createSecret();
const ready = new Map<string, ChildProcess>();
await Promise.all(Object.keys(peers).map((id) => start(id, oldProgram)));
const operator = await connect(Object.values(peers), { secret });
const sockets = webSocketDialer();
const dial: Dialer['dial'] = (_, ...others) =>
  sockets.dial(peers[[...ready.keys()][randomInt(ready.size)]!]!, ...others);
const site = values.balancer
  ? createDecoraftSite(['wss://balancer'], secret, { transport: { dial } })
  : createDecoraftSite(Object.values(peers), secret);
const teams = await Team.createAll(site, users / members, members, 'guarded');
for (const team of teams) {
  await team.connect();
  await team.createChores();
  await team.watch();
}

const oldNumber = (await operator.info()).releases['chores']!;

// A failed command is an unhandled rejection, which ends the drill.
const edits = new Pace(Number(values.rate), () => teams[randomInt(teams.length)]!.edit());
await observe('Steady edits', () => pause(5_000));
for (const id of Object.keys(peers)) {
  await observe(`SIGTERM to ${id}`, () => stop(id, 'SIGTERM'));
  await observe(`${id} starts with the new release`, () => start(id, newProgram));
}
await observe('The group switches', () =>
  until('the new release is active', async () => (await operator.info()).releases['chores']! > oldNumber),
);
await observe('The viewers spread', untilSpread);
const leader = await until('a node leads', async () => (await operator.info()).leader);
await observe(`kill -9 of the leader ${leader}`, () => stop(leader, 'SIGKILL'));
await observe(`${leader} starts`, () => start(leader, newProgram));
await observe('The viewers spread', untilSpread);
for (const team of teams) await team.finish();
console.log(`No command has failed, and all ${users} lists equal the model.`);
process.exit(0);

async function start(id: string, program: string): Promise<void> {
  const options = { id, peers, secret, dataDir: `${rig.directory}/${id}` };
  const node = rig.start([process.execPath, program], { BENCH_OPTIONS: JSON.stringify(options) });
  await rig.request(`http://${peers[id]}/readyz`);
  ready.set(id, node);
}

async function stop(id: string, signal: NodeJS.Signals): Promise<void> {
  const node = ready.get(id)!;
  ready.delete(id);
  node.kill(signal);
  await once(node, 'exit');
}

/** Runs a step during steady edits, until the ready nodes serve all pages, and prints how the pages have fared. */
async function observe(title: string, step: () => Promise<unknown>): Promise<void> {
  const startMs = performance.now();
  const countStale = () => teams.reduce((sum, { staleCount }) => sum + staleCount, 0);
  let mostStale = 0;
  const sampling = setInterval(() => (mostStale = Math.max(mostStale, countStale())), 10);
  let durationMs = 0;
  const latenciesMs = await edits.whileRunning(async () => {
    await step();
    const isServed = async () => (await countViewers()).reduce((sum, count) => sum + count) >= users;
    await until(
      'all pages are live',
      async () => countStale() === 0 && (await isServed()) && countStale() === 0,
    );
    durationMs = Math.round(performance.now() - startMs);
  });
  clearInterval(sampling);
  console.log(
    `${title}: done and all pages live after ${durationMs} ms, at most ${mostStale} stale; ` +
      `slowest of ${latenciesMs.length} edits ${Math.round(Math.max(0, ...latenciesMs))} ms; ` +
      `viewers ${(await countViewers()).join(' / ')}`,
  );
}

function countViewers(): Promise<number[]> {
  const counting = Object.entries(peers).map(async ([id, address]) => {
    const metrics = ready.has(id) ? await rig.request(`http://${address}/metrics`) : '';
    return Number(/^decoraft_live_streams\S* (\d+)/m.exec(metrics)?.[1] ?? 0);
  });
  return Promise.all(counting);
}

/** Waits until each node has its share, and no viewer moves any more. */
async function untilSpread(): Promise<void> {
  await until(
    'each node has its share of the viewers',
    async () => {
      const before = await countViewers();
      await pause(3_000);
      return (await countViewers()).every((count, at) => count === before[at] && count >= MIN_SHARE * users);
    },
    MAX_SPREAD_MS,
  );
}
