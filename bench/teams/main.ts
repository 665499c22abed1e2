/**
 * `npm run bench -- teams [--nodes 3,6,12] [--callers 16] [--count 600] [--rounds 3] [--warm-up 2000] [--endurance 0]`
 *
 * Runs the React starter on new clusters, with one part for every three nodes, and pages on all nodes. For each size, it
 * reports the work of the nodes for a login, a visit with its login, and an edit, without their idle work. `--callers`,
 * `--count` and the visits of `--warm-up` are for each part. `--endurance` adds so many visits, and prints the memory. Needs Linux.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { callEach } from '../state/rig.js';
import { rounded } from '../support/rounded.js';
import { buildStarter, type Counters, mapCounters, type Measurement, NODES_PER_PART, Site } from './site.js';
import { Users } from './users.js';

const STEPS = ['login', 'visit', 'edit'] as const;
const IDLE_MS = 8_000;
/** A measurement includes the work that its steps leave for later, such as the results of live queries. */
const SETTLE_MS = 1_100;
const ENDURANCE_SAMPLES = 10;

const { values } = parseArgs({
  options: {
    nodes: { type: 'string', default: '3,6,12' },
    callers: { type: 'string', default: '16' },
    count: { type: 'string', default: '600' },
    rounds: { type: 'string', default: '3' },
    'warm-up': { type: 'string', default: '2000' },
    endurance: { type: 'string', default: '0' },
  },
});

const starter = await buildStarter();
const totals = [];
for (const nodes of values.nodes.split(',').map(Number)) totals.push(...(await measureSize(nodes)));
console.log('Milliseconds of CPU on all nodes together, and on the busiest');
console.table(totals.map(rounded));

/** Prints the work of each node for a visit, and returns the totals of each step. */
async function measureSize(nodes: number) {
  await using site = new Site(starter);
  report(`starting ${nodes} nodes`);
  await site.start(nodes);
  report('creating the teams');
  const users = await Users.create(site);
  report('warming up');
  await repeat(site, forEachPart(site, values['warm-up']), users.visit);
  report('measuring');
  await pause(3 * SETTLE_MS);
  const idle = await site.measure(() => pause(IDLE_MS, 0));
  const rounds: { readonly step: string; readonly byNode: readonly Counters[] }[] = [];
  for (let left = Number(values.rounds); left > 0; left--)
    for (const step of STEPS) rounds.push({ step, byNode: await measureStep(site, users[step], idle) });
  const medians = STEPS.map((step) => {
    const own = rounds.filter((round) => round.step === step);
    return own.toSorted((left, right) => sumCpuMs(left.byNode) - sumCpuMs(right.byNode))[own.length >> 1]!;
  });
  const roles = await site.describeRoles();
  const visit = medians[STEPS.indexOf('visit')]!.byNode;
  console.log(`${nodes} nodes: the work for a visit, and for an idle second`);
  console.table(
    visit.map((work, at) =>
      rounded({ roles: roles[at], ...work, idleMs: idle.byNode[at]!.cpuMs / idle.seconds }),
    ),
  );
  if (Number(values.endurance) > 0) await endure(site, users, Number(values.endurance));
  await users.finish();
  return medians.map(({ byNode, step }) => {
    return { nodes, step, allMs: sumCpuMs(byNode), busiestMs: Math.max(...byNode.map(({ cpuMs }) => cpuMs)) };
  });
}

/** Returns the work of each node for one step. */
async function measureStep(
  site: Site,
  step: (number: number) => Promise<void>,
  idle: Measurement,
): Promise<readonly Counters[]> {
  const steps = forEachPart(site, values.count);
  const { byNode, count, seconds } = await site.measure(async () => {
    await repeat(site, steps, step);
    return pause(SETTLE_MS, steps);
  });
  return byNode.map((work, at) =>
    mapCounters((name) => (work[name] - (idle.byNode[at]![name] * seconds) / idle.seconds) / count),
  );
}

/** Throws if a visit is refused. */
async function endure(site: Site, users: Users, count: number): Promise<void> {
  const visits = Math.ceil(count / ENDURANCE_SAMPLES);
  for (let sample = 1; sample <= ENDURANCE_SAMPLES; sample++) {
    const startMs = performance.now();
    await repeat(site, visits, users.visit);
    const rate = Math.round((1_000 * visits) / (performance.now() - startMs));
    report(`${sample * visits} visits, ${rate} a second; MB of each node: ${site.listMemoryMb().join(' ')}`);
  }
}

function forEachPart({ nodes }: Site, count: string): number {
  return (Number(count) * nodes.length) / NODES_PER_PART;
}

function repeat(site: Site, count: number, step: (number: number) => Promise<void>): Promise<void> {
  return callEach(0, count, forEachPart(site, values.callers), step);
}

function sumCpuMs(byNode: readonly Counters[]): number {
  return byNode.reduce((sum, { cpuMs }) => sum + cpuMs, 0);
}

function report(step: string): void {
  console.log(`${Math.round(process.uptime())} s: ${step}`);
}
