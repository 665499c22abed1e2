/**
 * `npm run bench -- teams [--nodes 3,6,12] [--rate 40] [--seconds 15] [--warm-up 2000]`
 *
 * Runs the React starter on new clusters, with one part for every three nodes. For each size, it reports the work of
 * each node for an edit and for a visit, without its idle work. `--rate` is the number of edits per second in the whole
 * cluster, and `--warm-up` that of the earlier edits in each part. Needs Linux.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { callEach } from '../state/rig.js';
import { Pace } from '../support/pace.js';
import { rounded } from '../support/rounded.js';
import { buildStarter, type Counters, mapCounters, type Measurement, NODES_PER_PART, Site } from './site.js';
import { Users } from './users.js';

const IDLE_MS = 8_000;
const VISITS_PER_SECOND = 5;
const WARM_UP_VISITS = 60;
const WARM_UP_CALLERS = 12;

const { values } = parseArgs({
  options: {
    nodes: { type: 'string', default: '3,6,12' },
    rate: { type: 'string', default: '40' },
    seconds: { type: 'string', default: '15' },
    'warm-up': { type: 'string', default: '2000' },
  },
});
const durationMs = 1_000 * Number(values.seconds);

const starter = await buildStarter();
const sizes: { readonly nodes: number; readonly mean: number; readonly busiest: number }[] = [];
for (const nodes of values.nodes.split(',').map(Number)) {
  const cpuMs = (await measureSize(nodes)).map((counters) => counters.cpuMs);
  sizes.push({ nodes, mean: cpuMs.reduce((sum, each) => sum + each) / nodes, busiest: Math.max(...cpuMs) });
}
const first = sizes[0]!;
console.log('Milliseconds of CPU per edit and node, and their ratios to the first row');
console.table(
  sizes.map((size) =>
    rounded({ ...size, meanRatio: size.mean / first.mean, busiestRatio: size.busiest / first.busiest }),
  ),
);

/** Prints the work of each node, and returns that for an edit. */
async function measureSize(nodeCount: number): Promise<readonly Counters[]> {
  await using site = new Site(starter);
  report(`starting ${nodeCount} nodes`);
  await site.start(nodeCount);
  report('creating the teams');
  const users = await Users.create(site);
  const warmUpEdits = (Number(values['warm-up']) * nodeCount) / NODES_PER_PART;
  report('warming up');
  await callEach(0, WARM_UP_VISITS, 1, users.visit);
  await callEach(0, warmUpEdits, WARM_UP_CALLERS, users.edit);
  report('measuring');
  const edits = await site.measure(() => repeat(users.edit, Number(values.rate), durationMs));
  const visits = await site.measure(() => repeat(users.visit, VISITS_PER_SECOND, durationMs / 2));
  const idle = await site.measure(() => pause(IDLE_MS, 0));
  await users.finish();

  const getWork = ({ byNode, count, seconds }: Measurement, at: number): Counters =>
    mapCounters((name) => (byNode[at]![name] - (idle.byNode[at]![name] * seconds) / idle.seconds) / count);
  const roles = await site.describeRoles(users.visitedTeam);
  const rows = site.nodes.map(({ id }, at) => {
    const { cpuMs: visitMs, entries: visitEntries } = getWork(visits, at);
    const idleMs = idle.byNode[at]!.cpuMs / idle.seconds;
    return [id, rounded({ roles: roles[at], ...getWork(edits, at), visitMs, visitEntries, idleMs })];
  });
  console.log(`${nodeCount} nodes: the work for an edit, for a visit through n1, and for an idle second`);
  console.table(Object.fromEntries(rows));
  return site.nodes.map((_, at) => getWork(edits, at));
}

function report(step: string): void {
  console.log(`${Math.round(process.uptime())} s: ${step}`);
}

/** Returns the number of actions. */
async function repeat(action: (number: number) => Promise<void>, perSecond: number, forMs: number) {
  return (await new Pace(perSecond, action).whileRunning(() => pause(forMs))).length;
}
