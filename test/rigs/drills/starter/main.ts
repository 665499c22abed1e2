/**
 * `npm run drill -- starter [--teams 50] [--rate 4] [--at-once]`: takes the production build of the React starter of
 * 1.0.0-rc.5 from three nodes to six nodes and two parts, by deployments alone. Meanwhile open pages of that version
 * make `--rate` edits a second and watch each team, and a guest joins and leaves. No call may fail, and each live list
 * must end right. Then the drill erases a user, and restores the backup.
 *
 * With `--at-once`, one deployment brings both today's packages and the partitions.
 */
import { deepStrictEqual, match, ok, rejects } from 'node:assert';
import { randomInt } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { getBuild } from '../../../compatibility/build.js';
import { RELEASED, ROOT } from '../../../compatibility/released.js';
import { until } from '../../../support/node-process.js';
import { Build, type Edit } from './build.js';
import { Dump } from './dump.js';
import { Journal } from './journal.js';
import { Site } from './site.js';
import { Team } from './team.js';
import { loadPageCode, type Page, User } from './user.js';

/** The only edits that the application needs for a split. */
const PARTITIONS: readonly Edit[] = [
  ['src/task.machine.ts', "'@decoraft/better-auth'", "'@decoraft/better-auth/teams'"],
  ['src/task.machine.ts', "'tasks';", "'tasks';\n  static readonly partitioned = true;"],
  ['src/team.machine.ts', "'@decoraft/better-auth'", "'@decoraft/better-auth/teams'"],
  ['src/team.machine.ts', "'teams';", "'teams';\n  static readonly partitioned = true;"],
  ['src/team.machine.ts', 'getUser, ', ''],
  ['src/team.machine.ts', '{ id, userId, roles }', '{ id, name, roles }'],
  ['src/team.machine.ts', "name: getUser(userId)?.name ?? 'Deleted user'", 'name'],
  ['src/profile.machine.ts', "'profiles';", "'profiles';\n  static readonly partitioned = 'root';"],
  ['src/node.ts', '  services,', '  services,\n  placement: {},'],
];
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
    'at-once': { type: 'boolean' },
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

const { old, partitioned, unchanged } = await journal.step('Release and build', createBuilds);
const oldPage = await loadPageCode(old);
const site = await Site.create(folder);
const { guest, leaver, teams } = await journal.step(`Start rc.5 with ${teamCount} teams`, createTeams);

let isWorking = true;
const editors = await openEditors();
const work = Promise.all([receiveGuests(), ...teams.map(keepEditing)]);
await journal.step('Work on rc.5', () => pause(STEADY_MS));
if (unchanged) {
  await journal.step("Deploy today's packages", () => deploy(unchanged));
  await journal.step('Try to split too early', () => expectRefusal(unchanged));
}
await journal.step(`Deploy ${unchanged ? '' : "today's packages and "}the partitions`, () =>
  deploy(partitioned),
);
await journal.step('Grow to six nodes', grow);
await journal.step('Split', async () => {
  const output = await operate(partitioned, 'group', 'split', 'tasks', '--timeout', String(LIMIT_MS / 1_000));
  match(output, /main--2 holds 50 %.*\nmain--3 holds 50 %/);
  console.log(await untilStatus(partitioned, 'Healthy'));
  await pause(STEADY_MS);
});
reportProfiles();
await journal.step('Reconnect all pages', async () => {
  site.dropSockets();
  await pause(STEADY_MS);
  isWorking = false;
  await work;
});
reportProfiles();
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

async function createBuilds(): Promise<{ old: Build; unchanged: Build | undefined; partitioned: Build }> {
  const first = await Build.create(join(folder, 'tasks-app'), await getBuild(RELEASED[0]!.commit));
  const second = values['at-once'] ? undefined : await first.upgrade(join(folder, 'unchanged'), ROOT, []);
  const third = await (second ?? first).upgrade(join(folder, 'partitioned'), ROOT, PARTITIONS);
  return { old: first, unchanged: second, partitioned: third };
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

function operate(build: Build, ...args: string[]): Promise<string> {
  return build.decoraft(...args, '--addresses', site.nodes.map(({ address }) => address).join());
}

/** Waits until `decoraft status` exits with 0 and prints a text. Returns its output. */
async function untilStatus(build: Build, text: string): Promise<string> {
  let output = '';
  const isShown = async (): Promise<boolean> => {
    await pause(1_000);
    try {
      output = await operate(build, 'status');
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

async function deploy(build: Build): Promise<void> {
  await site.deploy(FIRST_IDS, build);
  await untilStatus(build, `tasks-app runs release ${build.release}:`);
}

async function expectRefusal(build: Build): Promise<void> {
  await rejects(operate(build, 'group', 'split', 'tasks'), ({ message }: Error) => {
    console.log(message.trim());
    match(message, /Start all nodes with the option .*placement/);
    return true;
  });
}

async function grow(): Promise<void> {
  await site.add(FURTHER_IDS);
  for (const id of FURTHER_IDS) await site.start(id, partitioned);
  // The first nodes need the longer list of peers too.
  await site.deploy(FIRST_IDS, partitioned);
  await untilStatus(partitioned, 'Healthy');
}

/** A client of rc.5 sends the key of a profile to a part, so this query is not required to survive. */
function reportProfiles(): void {
  const states = teams
    .map(({ profile }) => profile.getSnapshot())
    .map(({ error, status }) => error?.message ?? status);
  for (const state of new Set(states))
    console.log(
      `  profiles.teams on ${states.filter((each) => each === state).length} pages of rc.5: ${state}`,
    );
}

async function checkAll(): Promise<void> {
  for (const team of teams) await team.checkPage();
  (await Dump.take(site, partitioned)).check(teams);

  // A reload brings today's client.
  const { id, members } = teams[0]!;
  const { app } = await members[0]!.openPage(await loadPageCode(partitioned));
  await app.teams.get(id).isShared();
  const profile = app.profiles.get(members[0]!.id).live.teams();
  profile.subscribe(() => undefined);
  await until('a reloaded page lists its teams', () => profile.current?.some((team) => team.id === id));
}

async function erase(): Promise<void> {
  for (const team of teams) team.members = team.members.filter((user) => user !== leaver);
  await operate(partitioned, 'erase', '--principal', leaver.id, '--force');
  for (const team of teams) await team.checkPage();
  await checkErased(site);
}

async function checkErased(running: Site): Promise<void> {
  const dump = await Dump.take(running, partitioned);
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
  console.log(await partitioned.decoraft('backup', 'restore', ...source, ...target));
  await restored.start(id, partitioned);
  await checkErased(restored);
  await restored.stop();
}
