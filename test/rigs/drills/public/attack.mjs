/** The attackers of the drill. They have a process of their own, so that they do not delay the honest clients. */
import { randomInt, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { Caller, PAGE, PASSWORD } from './caller.mjs';

const ACCOUNTS = 20;
const TICK_MS = 10;
/** An attacker skips its turn while this many of its calls are pending. */
const MAX_PENDING = { account: 30, visitor: 2 };

const { ports, publicTeamId, rate, script, seconds, victim, visitorCount } = JSON.parse(process.argv[2]);
const choose = (items) => items[randomInt(items.length)];
const drawEmail = () => `${randomUUID()}@example.org`;
const LONG = 'x'.repeat(3_500);

const VISITOR_CALLS = {
  page: (caller) => caller.send(choose(['/', '/reset', '/decoraft-page.json'])),
  asset: (caller) => caller.send(choose([script, `/assets/${randomUUID()}.js`])),
  'sign up': (caller) =>
    caller.send(
      '/api/auth/sign-up/email',
      { email: drawEmail(), name: LONG.slice(0, 300), password: PASSWORD },
      '',
    ),
  'guess a password': (caller) => caller.auth('sign-in/email', { email: victim, password: randomUUID() }),
  'request a reset': (caller) => caller.auth('request-password-reset', { email: victim }),
  'guess a reset': (caller) => caller.auth('reset-password', { token: randomUUID(), newPassword: PASSWORD }),
  'forge a cookie': (caller) =>
    caller.send('/api/token', {}, `better-auth.session_token=${randomUUID()}.${randomUUID()}`),
  'public query': (caller) =>
    caller.get('teams', publicTeamId).read('publicTasks', { limit: randomInt(1, 1_000) }),
  'closed query': (caller) => caller.get('teams', publicTeamId).read('members'),
  command: (caller) => caller.get('tasks', `${publicTeamId}/x`).run('create', 'Spam'),
};

const getOwnTask = (caller) => caller.get('tasks', `${caller.teamId}/${randomInt(2_000)}`);
const callTeam = (route, fields) => (caller) =>
  caller.auth(`organization/${route}`, { organizationId: caller.teamId, ...fields(caller) });

const ACCOUNT_CALLS = {
  'sign in': (caller) => caller.auth('sign-in/email', { email: caller.email, password: PASSWORD }),
  async 'sign out'(caller) {
    const other = new Caller(ports, 5, randomInt(50_000));
    try {
      await other.auth('sign-in/email', { email: caller.email, password: PASSWORD });
      await other.auth('sign-out', {});
    } finally {
      await other.close();
    }
  },
  session: (caller) => caller.auth('get-session'),
  token: (caller) => caller.send('/api/token', {}),
  'create a team': (caller) => caller.auth('organization/create', { name: LONG, slug: randomUUID() }),
  // A repeated invitation cancels the earlier one, so no limit of Better Auth counts these records.
  invite: callTeam('invite-member', () => ({ email: 'guest@example.org', role: 'member' })),
  accept: callTeam('accept-invitation', () => ({ invitationId: randomUUID() })),
  'remove a member': callTeam('remove-member', ({ email }) => ({ memberIdOrEmail: email })),
  'change a role': callTeam('update-member-role', () => ({ memberId: randomUUID(), role: 'owner' })),
  'create a task': (caller) => getOwnTask(caller).run('create', LONG.slice(0, 200)),
  'change a task': (caller) => getOwnTask(caller).run(...choose([['setDone', true], ['remove']])),
  share: (caller) => caller.get('teams', caller.teamId).run('share', true),
  list: (caller) =>
    caller
      .get('teams', caller.teamId)
      .read(...choose([['tasks', 'done', { limit: 1_000 }], ['members'], ['isShared']])),
  profile: (caller) => caller.get('profiles', caller.id).read('teams'),
};

const accounts = Array.from({ length: ACCOUNTS }, (_, at) => new Caller(ports, 3, at));
const visitors = Array.from({ length: visitorCount }, (_, at) => new Caller(ports, 4, at));
for (const account of accounts) await account.join();
for (let at = 0; at < visitors.length; at += 50)
  await Promise.all(visitors.slice(at, at + 50).map(watchList));

/** By the name of a call: how often it has had each outcome. */
const counts = {};
const pending = new Map();
process.send('ready');
await once(process, 'message');

const startMs = performance.now();
const startUsage = process.cpuUsage();
for (let started = 0; performance.now() - startMs < seconds * 1_000; await pause(TICK_MS)) {
  for (; started < (rate * (performance.now() - startMs)) / 1_000; started++) {
    if (started % 3 === 0) void attempt('account', choose(accounts), ACCOUNT_CALLS);
    else void attempt('visitor', choose(visitors), VISITOR_CALLS);
  }
}
const { system, user } = process.cpuUsage(startUsage);
process.send({ counts, cores: (system + user) / 1_000 / (performance.now() - startMs) }, () =>
  process.exit(0),
);

async function watchList(visitor) {
  await visitor.connect();
  visitor
    .get('teams', publicTeamId)
    .watch('publicTasks', PAGE)
    .subscribe(() => undefined);
}

async function attempt(kind, caller, calls) {
  const ownCount = pending.get(caller) ?? 0;
  if (ownCount >= MAX_PENDING[kind]) return;
  const name = choose(Object.keys(calls));
  pending.set(caller, ownCount + 1);
  const outcome = await calls[name](caller).then(
    () => 'succeeded',
    (error) => error.code ?? String(error),
  );
  pending.set(caller, pending.get(caller) - 1);
  const row = (counts[`${kind}: ${name}`] ??= {});
  row[outcome] = (row[outcome] ?? 0) + 1;
}
