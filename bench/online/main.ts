/**
 * `npm run bench -- online [unguarded] [guarded] [personal] [--teams 1] [--members 200] [--edits 100] [--idle 10]`
 *
 * Each user has a token and a connection, and watches the 50 latest chores of her team. One member edits a chore, and
 * the next edit follows when all members have seen it. Each view gets a new node, and a new `sql-server.mjs` with
 * PostgreSQL. Processor times are those of all server processes, and the memory is that of Node.js. Needs Linux.
 */
import { ok } from 'node:assert';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { createSecret } from 'decoraft/server';
import { freePeers } from '../../test/support/node-process.js';
import { installPostgres, startPostgres } from '../application/postgres.js';
import { Release } from '../application/release.js';
import { Rig } from '../durable/rig.js';
import { readCpuMs } from '../support/cpu.js';
import { median } from '../support/quantiles.js';
import { rounded } from '../support/rounded.js';
import { createDecoraftSite, createSqlSite, type Site, type View } from './sites.js';
import { Team } from './team.js';

const VIEWS: readonly View[] = ['unguarded', 'guarded', 'personal'];

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    teams: { type: 'string', default: '1' },
    members: { type: 'string', default: '200' },
    edits: { type: 'string', default: '100' },
    idle: { type: 'string', default: '10' },
  },
});
const views = VIEWS.filter((view) => positionals.length === 0 || positionals.includes(view));
ok(views.length >= positionals.length, `the views are ${VIEWS.join(', ')}`);
console.log(`${values.teams} × ${values.members} users, PostgreSQL ${installPostgres(import.meta.dirname)}`);
const release = await new Release('online').build();

for (const view of views) {
  const ours = await measure(view, startDecoraft);
  const theirs = await measure(view, startSql);
  const toRow = (label: string) =>
    rounded({ Decoraft: ours[label], 'by hand': theirs[label], times: ours[label]! / theirs[label]! });
  console.log(view);
  console.table(Object.fromEntries(Object.keys(ours).map((label) => [label, toRow(label)])));
}

async function startDecoraft(rig: Rig): Promise<Site> {
  const secret = createSecret();
  return createDecoraftSite(await release.startNodes(rig, 1, { secret }), secret);
}

async function startSql(rig: Rig): Promise<Site> {
  const address = (await freePeers(['a']))['a']!;
  rig.start([
    process.execPath,
    join(import.meta.dirname, 'sql-server.mjs'),
    address,
    await startPostgres(rig, 1),
  ]);
  await rig.request(`http://${address}`);
  return createSqlSite(address);
}

async function measure(view: View, start: (rig: Rig) => Promise<Site>): Promise<Record<string, number>> {
  await using rig = new Rig();
  const members = Number(values.members);
  const teams = await Team.createAll(await start(rig), Number(values.teams), members, view);
  /** Runs the steps for one team after another. */
  const repeat = async (count: number, step: (team: Team) => Promise<unknown>) => {
    const beforeMs = readCpuMs(rig.pids);
    const waitsMs: number[] = [];
    for (let at = 0; at < count; at++) {
      const startMs = performance.now();
      await step(teams[at % teams.length]!);
      waitsMs.push(performance.now() - startMs);
    }
    return { cpuMs: (readCpuMs(rig.pids) - beforeMs) / count, waitsMs };
  };
  const editAll = () => repeat(Number(values.edits), (team) => team.edit().then(() => team.whenCurrent()));

  const connections = await repeat(teams.length, (team) => team.connect());
  await repeat(teams.length, (team) => team.createChores());
  const firstLists = await repeat(teams.length, (team) => team.watch());
  const warmUp = await editAll();
  const edits = await editAll();
  const idle = await repeat(Number(values.idle), () => pause(1_000));
  const status = readFileSync(`/proc/${rig.pids.at(-1)}/status`, 'utf8');
  await repeat(teams.length, (team) => team.finish());
  return {
    'a connection, ms of CPU': connections.cpuMs / members,
    'its first list, ms of CPU': firstLists.cpuMs / members,
    'an edit, ms of CPU': edits.cpuMs,
    'until all see it, median ms': median(edits.waitsMs),
    'until all see it, longest ms': Math.max(...warmUp.waitsMs, ...edits.waitsMs),
    'an idle second, ms of CPU': idle.cpuMs,
    'memory, MB': Number(/VmRSS:\s*(\d+)/.exec(status)![1]) / 1_024,
  };
}
