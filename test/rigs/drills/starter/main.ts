/**
 * `npm run drill -- starter [--teams 50] [--rate 4]`: takes the production build of the React starter of the previous
 * release from three nodes to today's packages, six nodes and two parts, by deployments alone. Meanwhile open pages of
 * that release make `--rate` edits a second and watch each team, and a guest joins and leaves. No call may fail, and
 * each live list must end right. Then the drill erases a user, and restores the backup.
 */
import { deepStrictEqual, match, ok } from 'node:assert';
import { randomInt } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { getBuild } from '../../../compatibility/build.js';
import { RELEASED, ROOT } from '../../../compatibility/released.js';
import { until } from '../../../support/node-process.js';
import { Build } from './build.js';
import { Dump } from './dump.js';
import { Journal } from './journal.js';
import { Site } from './site.js';
import { Team } from './team.js';
import { loadPageCode, type Page, User } from './user.js';

const FIRST_IDS = ['a', 'b', 'c'];
const FURTHER_IDS = ['d', 'e', 'f'];
/** An owner also edits as many teams, and the starter lets her create none once she is in 20. */
const TEAMS_PER_OWNER = 5;
const VISIT_PAUSE_MS = 1_000;
const STEADY_MS = 10_000;
const LIMIT_MS = 180_000;

const { values } = parseArgs({
  options: {
    teams: { type: 'string', default: '50' },
    rate: { type: 'string', default: '4' },
  },
});
const teamCount = Number(values.teams);
const rate = Number(values.rate);
ok(teamCount >= 20, `--teams must be at least 20, so that both parts receive some; got ${values.teams}`);
ok(rate > 0, `--rate must be above 0, got ${values.rate}`);
// Only a regular exit kills the servers.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));
const folder = mkdtempSync(join(tmpdir(), 'decoraft-drill-'));
console.log(`After a failure, the logs stay in ${folder}.`);
const journal = new Journal();

const previous = RELEASED.at(-1)!;
const { old, today } = await journal.step('Release and build', createBuilds);
const oldPage = await loadPageCode(old);
const site = await Site.create(folder);
const { guest, leaver, teams } = await journal.step(
  `Start ${previous.version} with ${teamCount} teams`,
  createTeams,
);

let isWorking = true;
const editors = await openEditors();
const work = Promise.all([receiveGuests(), ...teams.map(keepEditing)]);
await journal.step(`Work on ${previous.version}`, () => pause(STEADY_MS));
await journal.step("Deploy today's packages", deploy);
await journal.step('Grow to six nodes', grow);
await journal.step('Split', async () => {
  const output = await operate('group', 'split', 'tasks', '--timeout', String(LIMIT_MS / 1_000));
  match(output, /main--2 holds 50 %.*\nmain--3 holds 50 %/);
  console.log(await untilStatus('Healthy'));
  await pause(STEADY_MS);
});
await journal.step('Reconnect all pages', async () => {
  site.dropSockets();
  await pause(STEADY_MS);
  isWorking = false;
  await work;
});
await journal.step('Check the pages and the data', checkAll);
const beforeErasure = new Date().toISOString();
await journal.step('Erase a user', erase);
for (const node of site.nodes) node.assertRunning();
for (const team of teams) team.stopWatching();
for (const owner of editors.keys()) await owner.closePages();
await site.stop();
await journal.step('Restore the latest state', () => restore('latest'));
await journal.step('Restore a moment before the erasure', () => restore('earlier', '--at', beforeErasure));
deepStrictEqual(journal.failureCount, 0, 'users have seen failures');
console.log(
  `No call has failed, and the lists, the data and the backup of all ${teamCount} teams are right.`,
);
process.on('exit', () => rmSync(folder, { recursive: true }));
process.exit(0);

async function createBuilds(): Promise<{ old: Build; today: Build }> {
  const first = await Build.create(join(folder, 'tasks-app'), await getBuild(previous.commit));
  return { old: first, today: await first.upgrade(join(folder, 'today'), ROOT) };
}

/** Each team has an owner, the next owner as its editor, and the user who will be erased. */
async function createTeams(): Promise<{ guest: User; leaver: User; teams: Team[] }> {
  await site.add(FIRST_IDS);
  await Promise.all(FIRST_IDS.map((id) => site.start(id, old)));
  const users = Array.from(
    { length: 2 + Math.ceil(teamCount / TEAMS_PER_OWNER) },
    (_, at) => new User(site.origin, at),
  );
  for (const user of users) await user.logIn('sign-up');
  const [first, second, ...owners] = users as [User, User, ...User[]];
  const created: Team[] = [];
  for (let at = 0; at < teamCount; at++) {
    const members = [owners[at % owners.length]!, owners[(at + 1) % owners.length]!, second];
    created.push(await Team.create(members, oldPage, journal));
  }
  return { guest: first, leaver: second, teams: created };
}

async function openEditors(): Promise<Map<User, Page>> {
  const users = [...new Set(teams.map(({ members }) => members[1]!))];
  return new Map(await Promise.all(users.map(async (user) => [user, await user.openPage(oldPage)] as const)));
}

function keepEditing(team: Team): Promise<void> {
  const { app } = editors.get(team.members[1]!)!;
  const getPauseMs = (): number => (2_000 * Math.random() * teamCount) / rate;
  return repeat('edit', getPauseMs, () => journal.measure('edit', () => team.edit(app)));
}

function receiveGuests(): Promise<void> {
  return repeat(
    'guest',
    () => VISIT_PAUSE_MS,
    () => teams[randomInt(teamCount)]!.receive(guest, oldPage),
  );
}

/** Ends after the first failure, because the model is then unknown. */
async function repeat(kind: string, getPauseMs: () => number, action: () => Promise<void>): Promise<void> {
  try {
    while (await pause(getPauseMs()).then(() => isWorking)) await action();
  } catch (error) {
    journal.fail(kind, error);
  }
}

function operate(...args: string[]): Promise<string> {
  return today.decoraft(...args, '--addresses', site.nodes.map(({ address }) => address).join());
}

/** Waits until `decoraft status` exits with 0 and prints a text. Returns its output. */
async function untilStatus(text: string): Promise<string> {
  let output = '';
  const isShown = async (): Promise<boolean> => {
    await pause(1_000);
    try {
      output = await operate('status');
      return output.includes(text);
    } catch (error) {
      output = String(error);
      return false;
    }
  };
  await until(`the status shows "${text}"`, isShown, LIMIT_MS).catch((cause: unknown) => {
    throw new Error(output, { cause });
  });
  return output;
}

async function deploy(): Promise<void> {
  await site.deploy(FIRST_IDS, today);
  await untilStatus(`tasks-app runs release ${today.release}:`);
}

async function grow(): Promise<void> {
  await site.add(FURTHER_IDS);
  for (const id of FURTHER_IDS) await site.start(id, today);
  // The first nodes need the longer list of peers too.
  await site.deploy(FIRST_IDS, today);
  await untilStatus('Healthy');
}

async function checkAll(): Promise<void> {
  for (const team of teams) await team.checkPage();
  (await Dump.take(site, today)).check(teams);

  // A reload brings today's client.
  const { id, members } = teams[0]!;
  const { app } = await members[0]!.openPage(await loadPageCode(today));
  await app.teams.get(id).isShared();
  const profile = app.profiles.get(members[0]!.id).live.teams();
  profile.subscribe(() => undefined);
  await until('a reloaded page lists its teams', () => profile.current?.some((team) => team.id === id));
}

async function erase(): Promise<void> {
  for (const team of teams) team.members = team.members.filter((user) => user !== leaver);
  await operate('erase', '--principal', leaver.id, '--force');
  for (const team of teams) await team.checkPage();
  await checkErased(site);
}

async function checkErased(running: Site): Promise<void> {
  const dump = await Dump.take(running, today);
  dump.check(teams);
  deepStrictEqual(dump.search(leaver), []);
}

/** Restores the backup into one new node, and checks its data. */
async function restore(name: string, ...options: string[]): Promise<void> {
  mkdirSync(join(folder, name));
  const restored = await Site.create(join(folder, name));
  await restored.add(['restored']);
  const { address, dataDir, id } = restored.nodes[0]!;
  const target = ['--replace', '--to', dataDir, '--id', id, '--address', address];
  const source = [join(folder, 'backup'), '--app', 'dist/node.js', ...options];
  console.log(await today.decoraft('backup', 'restore', ...source, ...target));
  await restored.start(id, today);
  await checkErased(restored);
  await restored.stop();
}
