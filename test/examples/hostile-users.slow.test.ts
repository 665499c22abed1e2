/** Readers copy samples. So each sample that has users is attacked here, as its page prints it. */
import { authMachines } from '@decoraft/better-auth/server';
import { testAuth } from '@decoraft/better-auth/testing';
import { Locks, ReplicatedMap } from '@decoraft/collections';
import { Lock, ReplicatedMapClient } from '@decoraft/collections/client';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { runInNewContext, runInThisContext } from 'node:vm';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { PATIENT, SecureCluster } from '../toolkit/rpc/security/secure-cluster.js';
import { documentedFiles } from '../support/documentation.js';
import { compileSamples, listSamples } from './printed-samples.js';

// oxlint-disable-next-line typescript/no-explicit-any -- The classes only exist while the test runs.
type Printed = any;

const DENIED = 'PermissionDenied';
const PACKED = '../tooling/packed.process.test.ts';
const ATTACHMENTS = '../rigs/stacks/attachments/check.mjs';
const SAMPLES = new Map(listSamples());
const EDITOR = 'data/entities.md: Person, Workspace, Note';
const EXPENSE = 'workflows/write.md: Budget, Expense';

/** The samples that another file attacks, with the title of that test. */
const ATTACKED_ELSEWHERE: Record<string, [path: string, title: string]> = {
  'access/rules.md: wallets.ts': [PACKED, 'wallets.ts'],
  'access/rules.md: act-as.ts': [PACKED, 'act-as.ts'],
  'access/rules.md: visitor.ts': [PACKED, 'visitor.ts'],
  'calls/servers.md: Presence': [PACKED, 'presence-test.ts'],
  'access/tokens.md: await startNode({': [
    '../../packages/decoraft/test/toolkit/rpc/security.slow.test.ts',
    'are selected from hundreds of groups by a mapping',
  ],
  "copies/erase.md: import { Eraser } from 'decoraft/features/erasure';": [
    '../features/erasure/erase.slow.test.ts',
    'a backend erases entities and runs',
  ],
  'workflows/compose.md: examples/agent/src/agent.machine.ts': ['agent.test.ts', 'a hostile user'],
  'data/attachments.md: Attachment': [ATTACHMENTS, 'neither exceed the limits'],
  'data/attachments.md: Project': [ATTACHMENTS, 'strangers and former members get no URL'],
  'data/attachments.md: Bucket': [ATTACHMENTS, 'nor fake or replace an upload'],
  'examples/scheduler/README.md: Jobs': [
    'demo.process.test.ts',
    'cannot be completed under the name of another worker',
  ],
  'examples/shop/README.md: Show': ['shop.test.ts', 'cannot hold, release or buy a held seat'],
  'examples/shop/README.md: Cart': ['shop.test.ts', 'cannot read a cart'],
  'examples/shop/README.md: Order': ['shop.test.ts', 'cannot replace an order'],
  'examples/shop/README.md: Declined, Payments': ['shop.test.ts', 'cannot keep seats with a card'],
  'examples/shop/README.md: Checkout': ['shop.test.ts', 'cannot skip the charge'],
  'examples/shop/README.md: Lobby': ['shop.test.ts', 'takes authors from tokens'],
};

/** These only sign in the users of an attacked sample, and have no rule themselves. */
const CALLERS = [
  'web/login.md: const handbooks = testMachine(machines.handbooks(), { receivers: { ...machines, ...authMachines } });',
  'machines/testing.md: wallet.test.ts',
  'calls/servers.md: presence-test.ts',
  'calls/servers.md: viewer.ts',
  'examples/shop/README.md: vite.config.ts',
  'workflows/write.md: expenses.ts',
  'workflows/write.md: expense-test.ts',
  'examples/nextjs/README.md: lib/server.ts',
];

const attacked = new Set<string>();
let folder: string;
let printed: Printed;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'decoraft-samples-'));
  const files = new Map([['bank.service.ts', documentedFiles().get('bank.service.ts')!]]);
  for (const name of attacked) {
    const code = SAMPLES.get(name) ?? '';
    const imports = code.includes('import ') ? '' : "import { cmd, StateMachine } from 'decoraft';\n";
    if (code.includes('export class')) files.set(`sample-${files.size}.machine.ts`, imports + code);
  }
  await compileSamples(folder, files);
  printed = await import(join(folder, 'dist/generated/operations.js'));
});

afterAll(() => rmSync(folder, { recursive: true, force: true }));

it('each printed sample that has users has a test with a hostile user', () => {
  const covered = [...attacked, ...Object.keys(ATTACKED_ELSEWHERE), ...CALLERS];
  const names = listSamples().map(([name]) => name);
  expect(names.toSorted(), 'add an attack() for a new sample').toEqual(covered.toSorted());
  for (const [path, title] of Object.values(ATTACKED_ELSEWHERE))
    expect(readFileSync(new URL(path, import.meta.url), 'utf8')).toContain(title);
});

attack(EXPENSE, 'a user cannot spend the budget of another team, even with an approval', async () => {
  const { budget, claim, payments } = openExpenses();
  expect(await claim(user('eve', 'member-legal'), 900)).toMatchObject({
    state: 'failed',
    error: { message: expect.stringContaining('eve') },
  });
  expect(await claim(user('ada', 'member-sales'), 100)).toMatchObject({ state: 'completed' });
  expect([budget.left(), payments]).toEqual([900, [['ada', 100]]]);
});

attack(EXPENSE, 'only another manager of the team approves, and only the amount that it has seen', () => {
  const { expenses } = openExpenses();
  const run = expenses.get('1');
  expect(() => run.approve(900)).toThrow('after its start');
  expenses.$principal = user('eve', 'member-sales', 'manager-sales');
  run.start('sales', 900);
  expect(() => run.approve(900)).toThrow('your own');
  expenses.$principal = user('mallory', 'member-sales', 'manager-legal');
  for (const call of [() => run.approve(900), run.args, run.cancel]) expect(call).toThrow(DENIED);
  expenses.$principal = user('grace', 'manager-sales');
  expect(run.args()).toEqual(['sales', 900]);
  expect(() => run.approve(9)).toThrow('another amount');
});

attack(EXPENSE, 'a member cannot change the budget without a payment', async () => {
  const { budget, claim, expenses } = openExpenses();
  const eve = user('eve', 'member-sales');
  for (const cents of [-1, 0.5, 1_001]) expect(await claim(eve, cents)).toMatchObject({ state: 'failed' });
  expect(await claim(user('closed', 'member-sales'), 1)).toMatchObject({ state: 'failed' });
  expenses.$principal = eve;
  expect(() => budget.add(1)).toThrow(DENIED);
  expect(() => budget.take(1)).toThrow('internal');
  expect(budget.left()).toBe(1_000);
});

attack('access/permissions.md: Club', 'a stranger only joins with a current invitation', () => {
  const clubs = open(entities(printed.Club), user('ada'));
  const club = clubs.get('c');
  club.found();
  for (const id of ['bob', 'late']) club.invite(id);
  clubs.$principal = user('eve');
  expect(() => club.found()).toThrow('exists');
  expect(() => club.invite('eve')).toThrow(DENIED);
  expect(() => club.reply(true)).toThrow('no invitation');
  expect(() => clubs.byInvited({ prefix: 'bob', limit: 50 })).toThrow(DENIED);
  clubs.$principal = user('bob');
  expect(clubs.byInvited({ prefix: 'bob', limit: 50 }).items).toMatchObject([{ entity: 'c' }]);
  club.reply(true);
  club.invite('cy');
  clubs.$advance(8 * 86_400_000);
  clubs.$principal = user('late');
  expect(() => club.reply(true)).toThrow('expired');
});

attack(EDITOR, 'only members reach the notes, and a removal takes effect at once', () => {
  const receivers = { people: entities(printed.Person), notes: entities(printed.Note) };
  const options = { name: 'workspaces', receivers, principal: user('ada') };
  const workspaces: Printed = testMachine(entities(printed.Workspace), options);
  const { notes, people } = workspaces.$receivers;
  const workspace = workspaces.get('ada');
  const note = notes.get('ada/plan');
  people.get('ada').rename('Ada');
  workspace.setMember('eve', true);
  note.create('Ship it');

  workspaces.$principal = user('eve');
  expect(workspace.overview()).toEqual({ count: 1, newest: [{ text: 'Ship it', author: 'Ada' }] });
  expect(workspaces.byMember({ prefix: ['eve'], limit: 9 }).items).toMatchObject([{ entity: 'ada' }]);
  expect(() => people.get('eve').rename('Ada')).toThrow('AlreadyExists');
  for (const call of [
    () => workspace.setMember('mallory', true),
    () => workspaces.byMember({ prefix: ['ada'], limit: 9 }),
    () => notes.byWorkspace({ limit: 9 }),
    () => people.get('ada').rename('Fool'),
    workspace.close,
  ])
    expect(call).toThrow(DENIED);

  workspaces.$principal = user('ada');
  workspace.setMember('eve', false);
  workspaces.$principal = user('eve');
  for (const call of [() => note.write('Spam'), note.read, note.remove, workspace.overview])
    expect(call).toThrow(DENIED);
});

attack('data/coming-from.md: Purse', 'a user cannot take or create money', () => {
  const options = { name: 'purses', principal: user('eve', 'cashier') };
  const purses: Printed = testMachine(entities(printed.Purse), options);
  const own = purses.get('eve');
  own.receive(10);
  purses.$principal = user('eve');
  for (const call of [() => own.receive(1), () => purses.get('ada').pay('eve', 1)])
    expect(call).toThrow(DENIED);
  for (const cents of [-1, 0.5, 11]) expect(() => own.pay('ada', cents)).toThrow('invalid amount');
  expect(() => own.pay('eve', 1)).toThrow('InvalidArgument');
  own.pay('ada', 4);
  expect(own.balance()).toBe(6);
});

attack('access/rules.md: Concert', 'a visitor reads only what is announced, and cannot edit', () => {
  const concerts = open(entities(printed.Concert), user('ada', 'editor'));
  concerts.get('may').edit('Bach', true);
  concerts.get('june').edit('a surprise', false);
  concerts.$principal = user('decoraft:visitor');
  expect([concerts.get('may').getTitle(), concerts.get('june').getTitle()]).toEqual(['Bach', undefined]);
  expect(concerts.byTitle({ limit: 9 }).items).toMatchObject([{ key: 'Bach' }]);
  expect(() => concerts.get('june').edit('mine', true)).toThrow('Unauthenticated');
});

attack('access/rules.md: Wallet', 'a user cannot take or create coins', () => {
  const wallets: Printed = testMachine(entities(printed.Wallet), { name: 'wallets', principal: user('eve') });
  const own = wallets.get('eve');
  expect(() => wallets.get('ada').tip('eve')).toThrow(DENIED);
  expect(() => own.credit(1)).toThrow('internal');
  own.tip('eve');
  for (let count = 0; count < 10; count++) own.tip('ada');
  expect(() => own.tip('eve')).toThrow('no coins');
});

attack('access/rules.md: Team', 'a stranger cannot join or read a team', () => {
  const teams = open(entities(printed.Team));
  teams.get('eve').invite('ada');
  expect(() => teams.get('ada').invite('eve')).toThrow(DENIED);
  expect(teams.get('ada').others).toThrow(DENIED);
  teams.$principal = user('ada');
  expect(teams.get('eve').others()).toEqual([]);
  expect(() => teams.get('eve').invite('mallory')).toThrow(DENIED);
});

attack('copies/erase.md: Profile, Email', 'a user cannot release the address of another', () => {
  const email = open(entities(printed.Email)).get('ada@example.com');
  expect(() => email.release('ada')).toThrow('internal');
});

attack('access/permissions.md: Bill', 'a user cannot start or cancel a bill', () => {
  const bill = open(entities(printed.Bill)).get('chess-1');
  expect(() => bill.start('eve')).toThrow(DENIED);
  expect(bill.cancel).toThrow(DENIED);
});

attack('web/starter.md: Goal', 'a user reaches only the goal of her own team', () => {
  const goals: Printed = testMachine(entities(printed.Goal), { name: 'goals', receivers: authMachines });
  testAuth(goals).addMember('eve', 'blue');
  goals.$principal = user('eve');
  goals.get('blue').write('Win');
  expect(() => goals.get('blue').write('x'.repeat(101))).toThrow('100 characters');
  for (const call of [() => goals.get('red').write('Lose'), goals.get('red').read])
    expect(call).toThrow(DENIED);
});

attack('web/login.md: Handbook', 'only an owner writes, and only members read', () => {
  const handbooks: Printed = testMachine(entities(printed.Handbook), { receivers: authMachines });
  testAuth(handbooks).addMember('eve', 'blue', 'member');
  handbooks.$principal = user('eve');
  expect(handbooks.get('blue').read().text).toBe('');
  expect(() => handbooks.get('blue').write('Spam')).toThrow(DENIED);
  expect(handbooks.get('red').read).toThrow(DENIED);
});

attack('web/login.md: Talk', 'only a current admin announces, and a visitor sees the upcoming talks', () => {
  const talks: Printed = testMachine(entities(printed.Talk), { receivers: authMachines });
  const announce = (key: string) => talks.get(key).announce(key, talks.$time + 1_000);
  talks.$principal = user('eve', 'admin');
  testAuth(talks).setRecord('user', 'eve', { role: 'admin' });
  announce('raft');
  testAuth(talks).setRecord('user', 'eve', { role: 'user' });
  expect(() => announce('spam')).toThrow(DENIED);

  talks.$principal = user('decoraft:visitor');
  expect(talks.upcoming({ limit: 9 }).items).toMatchObject([{ value: 'raft' }]);
  talks.$advance(1_000);
  expect(talks.upcoming({ limit: 9 }).items).toEqual([]);
});

attack('start/three-nodes.md: Counter', 'a user cannot change, read or follow it', () => {
  const counter = open(new printed.Counter());
  for (const call of [() => counter.add(1), counter.current, counter.onChanged]) expect(call).toThrow(DENIED);
});

attack('machines/timers.md: Leases', 'a user cannot take or end a lease', () => {
  const leases = open(new printed.Leases());
  expect(() => leases.acquire('printer', 'eve', 1)).toThrow(DENIED);
  for (const call of [leases.holderOf, leases.onExpired]) expect(() => call('printer')).toThrow(DENIED);
  expect(() => leases.renew('printer', 1, 0)).toThrow(DENIED);
  expect(() => leases.release('printer', 1)).toThrow(DENIED);
  expect(() => leases.expire('printer')).toThrow('internal');
});

attack('data/indexes.md: Order', 'a user lists only its own orders, and changes none', () => {
  const orders = open(entities(printed.Order), user('root', 'decoraft:admin'));
  for (const customer of ['eve', 'evelyn']) orders.get(customer).place(customer, 100);
  orders.$principal = user('eve');
  expect(orders.byCustomer({ prefix: ['eve'], limit: 9 }).items).toMatchObject([{ entity: 'eve' }]);
  expect(() => orders.byCustomer({ prefix: ['evelyn'], limit: 9 })).toThrow(DENIED);
  for (const list of [orders.byCustomer, orders.byStatus]) expect(() => list({ limit: 9 })).toThrow(DENIED);
  expect(() => orders.get('eve').mark('paid')).toThrow(DENIED);
  expect(() => orders.get('eve').place('eve', 1)).toThrow(DENIED);
});

attack('data/indexes.md: Story, Backlog', 'a user filters and searches only within its team', () => {
  const receivers = { stories: entities(printed.Story) };
  const backlogs: Printed = testMachine(entities(printed.Backlog), { name: 'backlogs', receivers });
  const { stories } = backlogs.$receivers;
  const details = { title: 'Fix the log', isOpen: true, assignee: 'ada', labels: ['bug'], due: null };
  for (const team of ['red', 'redder']) stories.get(team).save(team, details);
  stories.get('other').save('red', { ...details, title: 'Fix the docs', labels: [] });
  backlogs.$principal = user('eve', 'member-red');
  const page = { limit: 9, prefix: [], intersect: [['redder']] };
  expect(backlogs.get('red').list('due', { label: 'bug' }, page).items).toMatchObject([{ id: 'red' }]);
  expect(backlogs.get('red').search('LOG fix', page).items).toMatchObject([{ entity: 'red' }]);
  expect(() => backlogs.get('redder').search('log', page)).toThrow(DENIED);
  expect(() => stories.byWord(page)).toThrow(DENIED);
  expect(() => stories.get('redder').save('red', details)).toThrow(DENIED);
});

attack('copies/dump.md: Customer', 'a user imports no profile, and reads only its own', () => {
  const customers = open(entities(printed.Customer));
  expect(customers.get('eve').read()).toBeUndefined();
  expect(() => customers.get('eve').importOnce({ name: 'Eve', joined: new Date(0) })).toThrow(DENIED);
  expect(customers.get('ada').read).toThrow(DENIED);
});

attack('reference/problems/state.md: Account', 'a user cannot credit itself, or repeat its bonus', () => {
  const accounts = open(entities(printed.Account));
  const own = accounts.get('eve');
  own.open();
  expect(own.open).toThrow('already open');
  expect(() => own.credit(5)).toThrow('internal');
  expect(accounts.get('ada').open).toThrow(DENIED);
});

attack('examples/nextjs/README.md: Visits', 'a user only reads its own count', () => {
  const visits = open(entities(printed.Visits));
  expect(visits.get('eve').current()).toBe(0);
  expect(() => visits.get('eve').add(1)).toThrow(DENIED);
  expect(visits.get('ada').current).toThrow(DENIED);
});

for (const route of [
  'examples/nextjs/README.md: app/api/token/route.ts',
  'access/tokens.md: // POST /api/token',
])
  attack(route, 'a token needs a login, and has no roles', async (code) => {
    // Without its imports, its export and its types, the route is a plain script.
    const script = `${code.replaceAll(/^import .*|^export |: Request|\b!/gm, '')} POST(request)`;
    const request = new Request('http://app.example?id=root', {
      method: 'POST',
      body: '{"roles":["decoraft:admin"]}',
    });
    const globals = { request, Response, process: { env: {} }, createToken: JSON.stringify };
    const post = (id?: string): Promise<Response> =>
      runInNewContext(script, { ...globals, getUser: () => id });
    expect((await post()).status).toBe(401);
    expect(await (await post('eve')).json()).toEqual({ id: 'eve' });
  });

attack(
  "access/permissions.md: await startNode({ machines, roles: { 'prices.get': ['*'], locks: ['worker'] } });",
  'a user only reads prices',
  async (code) => {
    const cluster = await startWithOptions(code);
    const { client } = await cluster.connect({ token: await cluster.createToken('eve') });
    const prices = new ReplicatedMapClient<number>(client, 'prices').with(PATIENT);
    expect(await prices.get('tea')).toBeUndefined();
    await expect(prices.set('tea', 0)).rejects.toThrow(DENIED);
    await expect(new Lock(client, 'locks', 'printer').tryAcquire()).rejects.toThrow(DENIED);
  },
);

attack(
  "coordination/membership.md: await startNode({ machines, membership: true, roles: { locks: ['agent'], elections: ['coordinator'] } });",
  'only agents take locks',
  async (code) => {
    const cluster = await startWithOptions(code);
    const tryLock = async (...roles: string[]) => {
      const { client } = await cluster.connect({ token: await cluster.createToken('eve', ...roles) });
      return new Lock(client, 'locks', 'printer').tryAcquire();
    };
    await expect(tryLock('decoraft:member')).rejects.toThrow(DENIED);
    expect(await tryLock('decoraft:member', 'agent')).toBeDefined();
  },
);

attack(
  'access/quotas.md: await startNode({ machines, quotas: { connections: 8 } });',
  'a user with the ID backend keeps its quotas',
  async (code) => {
    for (const call of code.split(/^(?=await )/m)) {
      const cluster = await startWithOptions(call);
      const { client } = await cluster.connect({ token: await cluster.createToken('backend') });
      const prices = new ReplicatedMapClient<string>(client, 'prices').with(PATIENT);
      await expect(prices.set('tea', 'x'.repeat(70_000))).rejects.toThrow('argumentBytes');
    }
  },
);

function attack(sample: string, claim: string, test: (code: string) => unknown): void {
  attacked.add(sample);
  it(`${sample}: ${claim}`, () => test(SAMPLES.get(sample)!));
}

function user(id: string, ...roles: string[]) {
  return { id, roles };
}

function open(machine: Printed, principal = user('eve')): Printed {
  return testMachine(machine, { principal });
}

/** Runs a printed call of `startNode`. Unless it sets `roles`, every user may use the map `prices`. */
async function startWithOptions(call: string): Promise<SecureCluster> {
  const cluster = new SecureCluster();
  onTestFinished(() => cluster.close());
  const run = runInThisContext(`async (startNode, machines) => { ${call} }`);
  const machines = { prices: new ReplicatedMap(), locks: new Locks() };
  await run((options: object) => cluster.startAll({ roles: { prices: ['*'] }, ...options }, ['a']), machines);
  return cluster;
}

/** The team `sales` has 1,000 cents. The user `closed` has no account at the bank. */
function openExpenses() {
  const payments: [string, number][] = [];
  vi.stubGlobal('fetch', async (_url: string, request: { body: string }) => {
    const { cents, user: payee } = JSON.parse(request.body);
    if (payee === 'closed') return { status: 410 };
    payments.push([payee, cents]);
    return { ok: true, text: () => 'paid' };
  });
  onTestFinished(() => void vi.unstubAllGlobals());
  const expenses: Printed = testMachine(entities(printed.Expense), {
    receivers: { budgets: entities(printed.Budget) },
    services: { bank: new printed.Bank() },
  });
  const budget = expenses.$receivers.budgets.get('sales');
  budget.add(1_000);
  /** Starts an expense, lets a manager approve it, and returns its status. */
  const claim = async (starter: { id: string }, cents: number) => {
    const run = expenses.get(`${starter.id} ${cents}`);
    expenses.$principal = starter;
    run.start('sales', cents);
    expenses.$principal = user('grace', 'member-sales', 'manager-sales');
    run.approve(cents);
    await expenses.$advanceAsync();
    return run.status();
  };
  return { budget, claim, expenses, payments };
}
