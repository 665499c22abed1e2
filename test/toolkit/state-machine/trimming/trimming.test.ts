/** Each way out of a node removes the properties that the type does not declare. */
import { NamedSubscription } from 'decoraft/client';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createRequest, EventReader, readReply, STREAM } from '../../../features/http/support.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { AccountClient } from './generated/account.client.js';
import { AuditClient } from './generated/audit.client.js';
import { ClaimClient } from './generated/claim.client.js';
import { DirectoryClient } from './generated/directory.client.js';
import { ErrorAuditClient } from './generated/error-audit.client.js';
import { Account, Audit, Claim, Directory, ErrorAudit, Signup } from './generated/operations.js';
import { SignupClient } from './generated/signup.client.js';

const PROFILE = { name: 'Ada', score: Number.NaN };
const CARD = { ...PROFILE, kind: 'public' };
const TAKEN = { holder: PROFILE, byName: new Map([['Ada', CARD]]) };

const cluster = new VirtualCluster(
  {},
  {
    machines: () => ({
      accounts: entities(Account),
      audits: entities(Audit),
      claims: entities(Claim),
      errorAudits: entities(ErrorAudit),
      signups: entities(Signup),
    }),
  },
);
let clients: Awaited<ReturnType<typeof connectToFollower>>;

async function connectToFollower() {
  const client = await cluster.connect({}, [cluster.address('b')]);
  const accounts = AccountClient.entities(client, 'accounts');
  return {
    accounts,
    ada: accounts.get('ada'),
    audits: AuditClient.entities(client, 'audits'),
    claims: ClaimClient.entities(client, 'claims'),
    errorAudits: ErrorAuditClient.entities(client, 'errorAudits'),
    signups: SignupClient.entities(client, 'signups'),
    directory: new DirectoryClient(client, 'directory'),
  };
}

beforeAll(async () => {
  for (const id of ['a', 'b', 'c']) await cluster.startNode(id, { services: { directory: new Directory() } });
  await cluster.leadBy('a');
  clients = await connectToFollower();
  await cluster.during(clients.ada.rename('Ada'));
});

afterAll(() => cluster.close());

async function readFirst<Item>(items: AsyncIterable<Item>): Promise<Item | undefined> {
  for await (const item of items) return item;
  return undefined;
}

async function readAll(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items);
}

/** Returns the `message`, `code` and `data` of the error that the method has thrown. */
const readRejection = (call: Promise<unknown>) =>
  cluster.during(
    call.then(
      () => expect.unreachable(),
      (error) => error.data,
    ),
  );

async function* sendNames(): AsyncGenerator<string> {
  yield 'Ada';
}

describe('a client', () => {
  it.each<[string, () => Promise<unknown>]>([
    ['a command', () => clients.ada.rename('Ada')],
    ['a query', () => clients.ada.profile()],
    ['a command through ref', () => clients.accounts.get('zoe').renameOther('ada', 'Ada')],
    ['a query through ref', () => clients.accounts.get('zoe').readOther('ada')],
    ['a workflow', () => clients.signups.get('first').run('Ada')],
    ['a service', () => clients.directory.find()],
    ['an asynchronous method of a service', () => clients.directory.findLater()],
    ['a stream', () => readFirst(clients.directory.list())],
    ['a stream in both directions', () => readFirst(clients.directory.findEach(sendNames()))],
  ])('receives only the declared properties from %s', async (_name, call) => {
    expect(await cluster.during(call())).toStrictEqual(PROFILE);
  });

  it.each<[string, () => Promise<unknown>]>([
    ['a command', () => clients.ada.issueCard()],
    ['a query', () => clients.ada.card()],
    ['a service', () => clients.directory.card()],
    ['a stream', () => readFirst(clients.directory.listClaims())],
  ])('receives only the properties of the tagged member of a union from %s', async (_name, call) => {
    expect(await cluster.during(call())).toStrictEqual(CARD);
  });

  it.each<[string, () => Promise<unknown>]>([
    ['a command', () => clients.ada.claim()],
    ['a query', () => clients.ada.checkName()],
    ['a live query', () => readFirst(clients.ada.live.checkName())],
    ['the receiver of a ref that declares it', () => clients.accounts.get('zoe').claimOther('ada')],
    ['the caller of a ref that declares it', () => clients.accounts.get('zoe').claimOtherSilently('ada')],
    ['a workflow', () => clients.claims.get('own').run(true)],
    ['a workflow that passes it on', () => clients.claims.get('passed').run(false)],
    ['a service', () => clients.directory.claim()],
    ['an asynchronous method of a service', () => clients.directory.claimLater()],
    ['a service that passes it on', () => clients.directory.passOn()],
    ['a stream', () => readAll(clients.directory.listClaims())],
  ])('receives only the declared data of an error from %s', async (_name, call) => {
    const { code, data } = await readRejection(call());
    expect({ code, data }).toStrictEqual({ code: 'name-taken', data: TAKEN });
  });

  it('receives no data with an error that declares none, and all data with an undeclared error', async () => {
    expect(await readRejection(clients.ada.reopen())).not.toHaveProperty('data');
    expect((await readRejection(clients.ada.claimSilently())).data.holder.passwordHash).toBe('hash');
  });

  it('receives from a query the trimmed error that this query has caught', async () => {
    expect(await cluster.during(clients.accounts.get('zoe').catchOther('ada'))).toStrictEqual(TAKEN);
  });

  it('receives nothing from a method with the result void', async () => {
    const calls = Promise.all([clients.ada.touch(), clients.directory.touch()]);
    expect(await cluster.during(calls)).toEqual([undefined, undefined]);
  });

  it('receives all properties of an unchecked type, which the state has kept', async () => {
    expect(await cluster.during(clients.ada.stored())).toStrictEqual({ ...PROFILE, passwordHash: 'hash' });
  });

  it('receives trimmed values of an index, also once the node has cached them', async () => {
    for (let count = 0; count < 3; count++) {
      const { items } = await cluster.during(clients.accounts.byName({ prefix: 'Ada', limit: 1 }));
      expect(items).toStrictEqual([{ entity: 'ada', key: 'Ada', value: PROFILE }]);
      expect(await cluster.during(clients.ada.readIndex())).toStrictEqual(PROFILE);
    }
  });

  it('receives trimmed live results, before and after a change', async () => {
    const eve = clients.accounts.get('eve');
    const results: unknown[] = [];
    const unsubscribe = eve.live.profile().subscribe(({ value }) => void results.push(value));
    await cluster.until('the first result arrives', () => results.length === 1);
    await cluster.during(eve.rename('Eve'));
    await cluster.until('the second result arrives', () => results.length === 2);
    unsubscribe();
    expect(results).toStrictEqual(['', 'Eve'].map((name) => ({ ...PROFILE, name })));
  });

  it('receives trimmed events, also if the command selects them by an object with more properties', async () => {
    const values: unknown[] = [];
    await cluster.during(clients.ada.onRenamed((profile) => void values.push(profile)));
    await cluster.during(clients.ada.onGreeted({ name: 'Ada' }, (count) => void values.push(count)));
    await cluster.during(clients.ada.rename('Ada'));
    await cluster.until('both events arrive', () => values.length === 2);
    expect(values).toStrictEqual([PROFILE, 1]);
  });

  it('receives trimmed values and parameters from a named subscription', async () => {
    const options = { name: 'all', events: ['onRenamed', 'onGreeted'], whenFull: 'end' } as const;
    const subscription = new NamedSubscription(clients.accounts, options);
    const received: unknown[] = [];
    await cluster.during(subscription.create());
    await cluster.during(clients.ada.rename('Ada'));
    void subscription.consume((events) => {
      for (const { parameters, value } of events) received.push([parameters, value]);
    });
    await cluster.until('both events arrive', () => received.length === 2);
    expect(received).toStrictEqual([
      [[], PROFILE],
      [[{ name: 'Ada' }], 1],
    ]);
  });
});

it('a workflow receives trimmed results of commands, queries, children and services', async () => {
  const results = await cluster.during(clients.audits.get('first').run());
  expect(results).toStrictEqual([PROFILE, PROFILE, PROFILE, { ...PROFILE, score: 1 }]);
});

it('a workflow receives trimmed errors of commands, queries, children and services', async () => {
  const errors = await cluster.during(clients.errorAudits.get('first').run());
  expect(errors).toStrictEqual([TAKEN, TAKEN, TAKEN, TAKEN]);
});

describe('HTTP', () => {
  const AS_JSON = { name: 'Ada', score: 'NaN' };
  const fetch = (path: string, body?: object, headers?: Record<string, string>): Promise<Response> =>
    cluster.assembled('c').http.fetch(createRequest(`http://localhost/api/${path}`, body, headers));

  it.each([
    ['accounts/ada/rename', { name: 'Ada' }],
    ['accounts/ada/profile', undefined],
    ['directory/find', {}],
  ])('trims the result of %s', async (path, body) => {
    expect((await cluster.during(readReply(fetch(path, body)))).body).toStrictEqual(AS_JSON);
  });

  it.each([
    ['accounts/ada/issueCard', {}],
    ['accounts/ada/card', undefined],
    ['directory/card', {}],
  ])('trims the union that %s returns', async (path, body) => {
    const reply = await cluster.during(readReply(fetch(path, body)));
    expect(reply.body).toStrictEqual({ ...AS_JSON, kind: 'public' });
  });

  it.each([
    ['accounts/ada/claim', {}, {}],
    ['accounts/ada/checkName', undefined, {}],
    ['accounts/ada/checkName', undefined, STREAM],
    ['directory/claim', {}, {}],
    ['directory/listClaims', {}, STREAM],
  ])('trims the error of %s (%#)', async (path, body, headers) => {
    const text = await cluster.during(fetch(path, body, headers).then((response) => response.text()));
    expect(text).toMatch(/"code":"name-taken".*"holder":\{"name":"Ada"/);
    expect(text).not.toContain('hash');
  });

  it('trims a union in server-sent events', async () => {
    const reader = new EventReader(await cluster.during(fetch('accounts/ada/onCard', undefined, STREAM)));
    await cluster.during(clients.ada.rename('Ada'));
    const value = await cluster.until('a value arrives', () => reader.values[0]);
    expect(value).toStrictEqual({ ...AS_JSON, kind: 'public' });
    await reader.close();
  });

  it.each([
    ['accounts/ada/onRenamed', undefined],
    ['accounts/ada/profile', undefined],
    ['directory/list', {}],
  ])('trims the server-sent events of %s', async (path, body) => {
    const reader = new EventReader(await cluster.during(fetch(path, body, STREAM)));
    await cluster.during(clients.ada.rename('Ada'));
    expect(await cluster.until('a value arrives', () => reader.values[0])).toStrictEqual(AS_JSON);
    await reader.close();
  });
});

it('testMachine trims like a node', () => {
  const ada = testMachine(entities(Account)).get('ada');
  expect([ada.rename('Ada'), ada.profile(), ...ada.onRenamed()]).toStrictEqual([PROFILE, PROFILE, PROFILE]);
  expect(() => ada.claim()).toThrow(
    expect.objectContaining({ data: expect.objectContaining({ data: TAKEN }) }),
  );
});
