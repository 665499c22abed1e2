import { MachineClient } from 'decoraft/generated/client';
import { entities } from 'decoraft/server';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Account } from '../entities/generated/operations.js';
import { createRequest, EventReader, STREAM } from '../../../features/http/support.js';
import { PATIENT, POLL, SecureCluster } from '../../rpc/security/secure-cluster.js';
import { collect } from '../../../support/streams.js';
import { ClubClient } from './generated/club.client.js';
import { InvitationsClient } from './generated/invitations.client.js';
import { Club, Invitations, Pouch } from './generated/operations.js';
import { PouchClient } from './generated/pouch.client.js';

const DENIED = { code: 'PermissionDenied' };
const cluster = new SecureCluster();
const OPTIONS = {
  http: true,
  settings: { cacheBytes: 0 },
  get machines() {
    return {
      pouches: entities(Pouch),
      clubs: entities(Club),
      invitations: new Invitations(),
    };
  },
};

beforeAll(() => cluster.startAll(OPTIONS));
afterAll(() => cluster.close());

class Forger extends MachineClient {
  credit(): Promise<void> {
    return this.command('credit', [1_000_000]);
  }
}

/** Its HTTP requests go to a follower. */
async function signIn(id: string, ...roles: string[]) {
  const token = await cluster.createToken(id, ...roles);
  const { client } = await cluster.connect({ token });
  const { address } = [...cluster.nodes.values()].find(({ raft }) => !raft.isLeader)!;
  const options = { ...PATIENT, consistency: 'linearizable' } as const;
  return {
    client,
    pouches: PouchClient.entities(client, 'pouches', options),
    clubs: ClubClient.entities(client, 'clubs', options),
    invitations: new InvitationsClient(client, 'invitations', options),
    request: (path: string, body?: object, headers = {}) =>
      fetch(
        createRequest(`http://${address}/api/${path}`, body, {
          authorization: `Bearer ${token}`,
          ...headers,
        }),
      ),
  };
}

describe('an entity with an owner', () => {
  it('refuses other users in every way, but takes their messages', async () => {
    const [ada, eve, worker] = await Promise.all([
      signIn('ada'),
      // These are roles of the application, which mean nothing to the cluster.
      signIn('eve', 'admin', 'backend'),
      signIn('worker', 'decoraft:backend'),
    ]);
    const stolen = eve.pouches.get('ada');
    for (const call of [() => stolen.pay('eve'), () => stolen.get(), () => stolen.onCredit(() => undefined)])
      await expect(call()).rejects.toMatchObject(DENIED);
    const live = collect(stolen.live.get());
    await expect.poll(() => live, POLL).toEqual([DENIED.code]);
    const responses = await Promise.all([
      eve.request('pouches/ada/pay', { to: 'eve' }),
      eve.request('pouches/ada/pay', { to: 'eve' }, { 'idempotency-key': 'once' }),
      eve.request('pouches/ada/get'),
      eve.request('pouches/ada/get', undefined, STREAM),
      eve.request('pouches/ada/onCredit', undefined, STREAM),
    ]);
    expect(responses.map(({ status }) => status)).toEqual([403, 403, 403, 403, 403]);
    await eve.pouches.get('eve').pay('ada');
    expect([await ada.pouches.get('ada').get(), await worker.pouches.get('eve').get()]).toEqual([11, 9]);
  });

  it('has an internal command that even an administrator can neither see nor call', async () => {
    const { client, pouches, request } = await signIn('root', 'decoraft:admin');
    expect(pouches.get('root')).not.toHaveProperty('credit');
    await expect(Forger.entities(client, 'pouches').get('root').credit()).rejects.toThrow(
      'credit is internal',
    );
    expect((await request('pouches/root/credit', { amount: 1 })).status).toBe(404);
    expect(await (await request('openapi.json')).text()).not.toContain('credit');
  });
});

describe('an entity with a rule', () => {
  it('decides on each command at its place in the log', async () => {
    const club = (await signIn('ada')).clubs.get('order');
    const outcomes = await Promise.allSettled([club.say('early'), club.admit('bob'), club.say('late')]);
    expect(outcomes).toMatchObject([{ status: 'fulfilled' }, { status: 'fulfilled' }, { reason: DENIED }]);
    await expect(club.read()).rejects.toMatchObject(DENIED);
    await expect(club.onSaid(() => undefined)).rejects.toMatchObject(DENIED);
    expect(await (await signIn('joe', 'warden')).clubs.get('order').read()).toBe('early');
  });

  it('ends the open streams of a user who loses access, and no others', async () => {
    const [ada, bob] = await Promise.all([signIn('ada'), signIn('bob')]);
    const [own, other] = [ada.clubs.get('streams'), bob.clubs.get('streams')];
    await own.admit('ada', 'bob');
    const [kept, ...lost] = [own.onSaid(), other.onSaid(), other.live.read()].map(collect);
    const responses = ['onSaid', 'read'].map((name) =>
      bob.request(`clubs/streams/${name}`, undefined, STREAM),
    );
    const readers = (await Promise.all(responses)).map((response) => new EventReader(response));
    const isHeard = () => [kept!, ...lost].every((seen) => seen.includes('hello'));
    await expect.poll(() => own.say('hello').then(isHeard), POLL).toBe(true);
    await own.admit('ada');
    await expect.poll(() => lost.map((seen) => seen.at(-1)), POLL).toEqual([DENIED.code, DENIED.code]);
    await expect.poll(() => readers.map(({ hasEnded }) => hasEnded), POLL).toEqual([true, true]);
    await own.dissolve();
    await expect.poll(() => kept!.at(-1), POLL).toBe('goodbye');
  });

  it('keeps no event for a subscriber that has access again by the time of the delivery', async () => {
    const [ada, eve] = await Promise.all([signIn('ada'), signIn('eve')]);
    const club = ada.clubs.get('gap');
    const seen = collect(eve.clubs.get('gap').onSaid());
    await expect.poll(() => club.say('hello').then(() => seen), POLL).toContain('hello');
    await Promise.all([club.admit('ada'), club.say('secret'), club.admit()]);
    await expect.poll(() => seen.at(-1), POLL).toBe(DENIED.code);
    expect(seen).not.toContain('secret');
  });
});

it('never shares the result of a query that reads its caller', async () => {
  const users = await Promise.all(['ada', 'bob', 'cy', 'dee'].map((id) => signIn(id)));
  const live = users.map(({ invitations }) => collect(invitations.live.mine()));
  await expect.poll(() => live.flat(), POLL).toHaveLength(users.length);
  const codes = await Promise.all(users.map(({ invitations }) => invitations.create()));
  await expect.poll(() => live, POLL).toEqual(codes.map((code) => ['none', code]));
  expect(await Promise.all(users.map(({ invitations }) => invitations.mine()))).toEqual(codes);
});

it('draws other random values than a cluster with the same history', async () => {
  const draw = async (): Promise<string[]> => {
    const copy = new SecureCluster();
    onTestFinished(() => copy.close());
    await copy.startAll(OPTIONS, ['a']);
    const invitations = new InvitationsClient(
      (await copy.connect({ secret: copy.secret })).client,
      'invitations',
    );
    const codes = [];
    while (codes.length < 10) codes.push(await invitations.create());
    return codes;
  };
  const codes = [...(await draw()), ...(await draw())];
  expect(new Set(codes).size).toBe(20);
  for (const code of codes) expect(code).toMatch(/^\w{8}-\w{4}-4\w{3}-[89ab]\w{3}-\w{12}$/);
});

it.each([{ defaultRoles: ['*'] }, { roles: { accounts: ['clerk'] } }])(
  'does not start if %j opens entities without access',
  async (rules) => {
    const other = new SecureCluster();
    onTestFinished(() => other.close());
    const started = other.startAll({ machines: { accounts: entities(Account) }, ...rules }, ['a']);
    await expect(started).rejects.toThrow('Account.access is missing');
  },
);
