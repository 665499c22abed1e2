/** Nested calls and unique indexes on three nodes with sockets, tokens and the HTTP API. */
import { renamed, startNode } from 'decoraft/server';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createRequest, readReply } from '../../../features/http/support.js';
import { PATIENT, POLL, SecureCluster } from '../../rpc/security/secure-cluster.js';
import { freePeers } from '../../../support/node-process.js';
import { collect } from '../../../support/streams.js';
import { MemberClient } from './generated/member.client.js';
import { PurseClient } from './generated/purse.client.js';
import { SheetClient } from './generated/sheet.client.js';
import { TeamClient } from './generated/team.client.js';
import { createOffice } from './support.js';

const cluster = new SecureCluster();

beforeAll(() =>
  cluster.startAll({
    http: true,
    get machines() {
      return createOffice();
    },
  }),
);
afterAll(() => cluster.close());

async function signIn(id: string, ...roles: string[]) {
  const token = await cluster.createToken(id, ...roles);
  const { client } = await cluster.connect({ token });
  const { address } = [...cluster.nodes.values()].find(({ raft }) => !raft.isLeader)!;
  const options = { ...PATIENT, consistency: 'linearizable' } as const;
  const headers = { authorization: `Bearer ${token}` };
  return {
    members: MemberClient.entities(client, 'members', options),
    purses: PurseClient.entities(client, 'purses', options),
    sheets: SheetClient.entities(client, 'sheets', options),
    teams: TeamClient.entities(client, 'teams', options),
    request: (path: string, body?: object) =>
      readReply(fetch(createRequest(`http://${address}/api/${path}`, body, headers))),
  };
}

it('publishes the events of a nested command, unless its transaction fails', async () => {
  const { purses } = await signIn('root', 'decoraft:admin');
  const seen = collect(purses.get('bob').onBooked());
  await expect.poll(async () => (await purses.get('bob').book(0), seen), POLL).toContain(0);
  await purses.get('ada').book(1_000);
  await purses.get('ada').pay('bob', 999);
  await purses.get('ada').book(10);
  await expect(purses.get('ada').pay('bob', 7)).rejects.toThrow('the purse is full');
  await purses.get('ada').pay('bob', 1);
  await expect.poll(() => seen.filter((cents) => cents !== 0), POLL).toEqual([999, 1]);
});

it('sends nothing to a member after her removal from the team, and refuses her writes', async () => {
  const [root, ada] = await Promise.all([signIn('root', 'decoraft:admin'), signIn('ada')]);
  const [own, other] = [root.sheets.get('red/plan'), ada.sheets.get('red/plan')];
  await root.teams.get('red').setMember('ada', true);
  const streams = [other.onWritten(), other.live.read()].map(collect);
  const isHeard = () => streams.every((seen) => seen.includes('hello'));
  await expect.poll(() => own.write('hello').then(isHeard), POLL).toBe(true);

  await root.teams.get('red').setMember('ada', false);
  await expect(other.write('still here')).rejects.toMatchObject({ code: 'PermissionDenied' });
  await own.write('secret');
  await expect
    .poll(() => streams.map((seen) => seen.at(-1)), POLL)
    .toEqual(['PermissionDenied', 'PermissionDenied']);
  expect(streams.flat()).not.toContain('secret');
});

it('gives a unique name to one of many who ask at once', async () => {
  const { members, request } = await signIn('ada');
  const renames = Array.from({ length: 30 }, (_, at) => members.get(`rival ${at}`).rename('Grace'));
  const results = await Promise.allSettled(renames);
  const codes = results.flatMap((result) => (result.status === 'rejected' ? result.reason.code : []));
  expect(codes).toEqual(Array.from({ length: 29 }, () => 'AlreadyExists'));
  expect(await request('members/late/rename', { name: 'Grace' })).toMatchObject({
    status: 409,
    body: { code: 'AlreadyExists', data: { indexName: 'byName' } },
  });
});

it('serves an index over HTTP, to those whom its access admits', async () => {
  const { members, request } = await signIn('ada');
  for (const key of ['a', 'b', 'c']) await members.get(key).learn(key === 'b' ? ['paxos'] : ['raft', 'sql']);
  expect(await request('members/bySkill', { prefix: ['raft'], limit: 1, count: true })).toMatchObject({
    status: 200,
    body: { count: 2, items: [{ entity: 'a', key: ['raft', 'a'] }] },
  });
  expect((await request('members/bySkill?limit=9')).body).toHaveProperty('items.length', 5);
  expect(await request('members/byName?limit=9')).toMatchObject({ status: 403 });
});

it('warns at the start of each receiver that is not registered', async () => {
  const { members, purses, ...others } = createOffice();
  const logged: string[] = [];
  const node = await startNode({
    id: 'a',
    peers: await freePeers(['a']),
    dataDir: ':memory:',
    machines: { ...others, wallets: purses, people: renamed(members, { was: 'members' }) },
    logger: { log: (_level, message) => logged.push(message) },
  });
  await node.close();
  const warnings = logged.filter((message) => message.includes('with ref'));
  expect(warnings).toContainEqual(expect.stringMatching(/^wallets calls 'purses'.*register it/));
  expect(warnings.filter((message) => !message.includes("'purses'"))).toEqual([]);
});
