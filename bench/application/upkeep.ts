/**
 * `npm run bench -- upkeep split|replay [MEMBERS] [NODES]` times an operator's work on the
 * marketplace. Each member is an entity that has paid once and was paid once, so its table has two rows.
 *
 * - `split` splits the group while one caller pays.
 * - `replay` replays the whole log from a backup. Then it searches for the members that a corrected release
 *   would have changed, which is every tenth, and repairs them.
 */
import { match, strictEqual } from 'node:assert';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { connect } from 'decoraft/client';
import { openPlacement } from 'decoraft/features/placement';
import { ClusterAdmin } from 'decoraft/server';
import { until } from '../../test/support/node-process.js';
import { Rig } from '../durable/rig.js';
import { callEach, probe, summarize } from '../state/rig.js';
import { median } from '../support/quantiles.js';
import { rounded } from '../support/rounded.js';
import { openMarket } from './market.js';
import { Release } from './release.js';

const LIMIT_MS = 1_800_000;
const IN_FLIGHT = 256;
/** Three intervals of the continuous backup. */
const UPLOAD_MS = 3_000;
const CREDITS = 1_000_000;

const [task, members = '200000', nodes = '3'] = process.argv.slice(2);
if (task !== 'split' && task !== 'replay') throw new Error(`choose split or replay, not ${task}`);
const size = Number(members);
const getKey = (at: number): string => `member-${at % size}`;

const release = new Release();
// Members have no partitions. So their group can only be split if no class uses `ref`.
release.project.remove('category.machine.ts');
release.project.replace('market.machine.ts', 'ref(Member, payee)', 'this.send(Member, payee)');
await release.build();
await using rig = new Rig();
const backup = pathToFileURL(join(rig.directory, 'backup')).href;
if (task === 'replay') process.env['DECORAFT_BACKUP'] = backup;
const addresses = await release.startNodes(rig, Number(nodes), task === 'split' ? { placement: {} } : {});
await using cluster = await connect(addresses);
const market = openMarket(cluster);

// The history begins with the first snapshot in the backup.
if (task === 'replay') await pause(UPLOAD_MS);
await time('fill', async () => {
  await callEach(0, size, IN_FLIGHT, (at) =>
    market.addMembers([{ key: getKey(at), name: 'Ada', credits: CREDITS }]),
  );
  await callEach(0, size, IN_FLIGHT, (at) => market.pay(getKey(at), getKey(at + 1), 1));
});
await (task === 'split' ? split() : replayAndRepair());

async function split(): Promise<void> {
  const admin = new ClusterAdmin({ addresses });
  const isSplit = async () =>
    (await openPlacement(admin).overview()).groups.every((group) => group.split?.isDone);
  const done = new AbortController();
  let payer = 0;
  const paying = probe(() => market.pay(getKey(++payer), getKey(payer + 1), 1), done.signal);
  await time('split, until the hand-over', async () => {
    await openPlacement(admin).startSplit('members');
    await until('the split has finished', () => pause(250).then(isSplit), LIMIT_MS);
  });
  await time('purge of the parent', () =>
    until('each node has each member once', () => pause(250).then(isPurged), LIMIT_MS),
  );
  done.abort();
  admin.close();
  const samples = await paying;
  const medianMs = median(samples.map(({ endMs, sentMs }) => endMs - sentMs));
  console.log('payments meanwhile', rounded({ ...summarize(samples), medianMs }));
}

async function isPurged(): Promise<boolean> {
  const pages = await Promise.all(addresses.map((address) => rig.request(`http://${address}/metrics`)));
  const counts = [...pages.join('\n').matchAll(/^decoraft_entities\{.*"members".*\} (\d+)/gm)];
  return counts.reduce((sum, [, count]) => sum + Number(count), 0) === addresses.length * size;
}

async function replayAndRepair(): Promise<void> {
  const { project } = release;
  const line = 'this.profile = profile;';
  project.replace('market.machine.ts', line, `${line} if (this.key.endsWith('0')) this.profile.credits++;`);
  await Promise.all([release.build(), pause(UPLOAD_MS)]);
  const plan = project.path('plan.json');
  const replay = ['history', 'replay', backup, '--app', release.program];
  await time('replay', () => runCommandLine(...replay, '--grep', 'no such command'));
  await time('search for victims', () =>
    runCommandLine(...replay, '--candidate', 'members', '--from', '1', '--save', plan),
  );
  const output = await time('repair', () => runCommandLine('history', 'repair', plan, '--force'));
  match(
    output.trim().split('\n').at(-1)!,
    new RegExp(`^Repaired ${Math.ceil(size / 10).toLocaleString('en')} key`),
  );
  strictEqual((await market.getProfile(getKey(0))).credits, CREDITS + 1);
}

function runCommandLine(...args: string[]): Promise<string> {
  const program = release.project.path('node_modules/@decoraft/cli/dist/main.js');
  return rig.run([process.execPath, program, ...args], {
    BENCH_OPTIONS: '{}',
    DECORAFT_ADDRESSES: addresses.join(),
  });
}

async function time<Result>(name: string, work: () => Promise<Result>): Promise<Result> {
  const startMs = performance.now();
  const result = await work();
  console.log(`${name}: ${((performance.now() - startMs) / 1_000).toFixed(1)} s`);
  return result;
}
