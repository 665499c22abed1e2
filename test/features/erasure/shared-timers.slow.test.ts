import { machineId } from 'decoraft/internal/protocol';
import { entities } from 'decoraft/server';
import { expect, it } from 'vitest';
import { Arena } from '../../toolkit/rpc/limits/arena.js';
import { Pool } from '../../toolkit/rpc/limits/generated/operations.js';
import { toEntry } from '../../support/replicas.js';
import { createClubs } from './code.js';
import { BillClient } from './generated/bill.client.js';
import { ClubClient } from './generated/club.client.js';
import { PrivateBill } from './generated/operations.js';
import { PrivateBillClient } from './generated/private-bill.client.js';

const CLUB = 'decoraft:timer:clubs/chess';
const TIMERS = 6;

async function start(token: string) {
  const arena = await Arena.start({ machines: createClubs(), quotas: { timers: TIMERS } });
  const { cluster, leader } = arena;
  const { client } = await arena.signIn(token);
  const grace = await arena.signIn('grace');
  await cluster.during(
    ClubClient.entities(grace.client, 'clubs').get('chess').join('grace', 'account-of-ada'),
  );
  const clubs = ClubClient.entities(client, 'clubs');
  const readActors = async () => (await cluster.during(clubs.get('chess').read())).actors;
  return {
    arena,
    cluster,
    clubs,
    readActors,
    bills: BillClient.entities(client, 'bills'),
    replica: leader.replica,
  };
}

it.each(['timer', 'reserved', 'message'] as const)(
  'only the first round of a shared clock has the rights and quotas of its user: %s',
  async (kind) => {
    const { bills, clubs, cluster, readActors, replica } = await start('ada,manager');
    await cluster.during(clubs.get('chess').open(9, 1_000, kind));
    await cluster.pass(3_700, 50);
    expect(await readActors()).toEqual(['ada,manager', CLUB, CLUB]);
    expect(await cluster.during(bills.get('chess-grace-1').result())).toBe('ada');
    await expect(cluster.during(bills.get('chess-grace-2').result())).rejects.toThrow('may not call patrons');
    expect(replica.quotas.getUsed('ada', 'timers')).toBe(0);
  },
);

it('a user pays for a clock that only she uses, but its steps lose her rights', async () => {
  const { bills, clubs, cluster, replica } = await start('ada');
  await cluster.during(clubs.get('solo').join('ada', 'account-of-ada'));
  await cluster.during(clubs.get('solo').open(9, 1_000, 'timer'));
  await cluster.pass(2_700, 50);
  await expect(cluster.during(bills.get('solo-ada-2').result())).rejects.toThrow('may not call patrons');
  expect(replica.quotas.getUsed('ada', 'timers')).toBe(1);
});

it.each(['ada', 'web,decoraft:backend'])(
  'the clock of an owner or backend keeps its rights: %s',
  async (token) => {
    const { clubs, cluster, readActors } = await start(token);
    await cluster.during(clubs.get('chess').passTo('ada'));
    await cluster.during(clubs.get('chess').open(3, 100, 'timer'));
    await cluster.pass(1_000, 50);
    expect(await readActors()).toEqual([token, token, token]);
  },
);

it('a user who fills her quotas does not stop a shared clock, even before its first round', async () => {
  const arena = await Arena.start({ machines: createClubs(), quotas: { messages: 4 } });
  const { cluster, leader } = arena;
  const eve = await arena.signIn('eve');
  const grace = await arena.signIn('grace');
  const chess = ClubClient.entities(grace.client, 'clubs').get('chess');
  const clubs = ClubClient.entities(eve.client, 'clubs');
  await cluster.during(chess.join('grace', 'card'));
  await cluster.during(clubs.get('chess').open(3, 2_000, 'timer'));
  // Her own clock sends messages that pile up.
  await cluster.during(clubs.get('solo').join('eve', 'card'));
  await cluster.during(clubs.get('solo').open(99, 1, 'timer'));
  const { proposer } = leader.groupStatus.node!;
  await cluster.during(
    proposer.proposeOwn(toEntry({ kind: 'pauses.set', isPaused: true, machine: 'bills' })),
  );
  await cluster.pass(7_000, 50);
  expect(leader.replica.quotas.getUsed('eve', 'messages')).toBe(8);
  expect((await cluster.during(chess.read())).actors).toEqual(['eve', CLUB, CLUB]);
});

it('timers that multiply in many shared entities stay within one further quota, and stop no other clock', async () => {
  const { arena, clubs, cluster, readActors, replica } = await start('ada');
  const ofEve = ClubClient.entities((await arena.signIn('eve')).client, 'clubs');
  for (let at = 0; at < 12; at++) {
    await cluster.during(clubs.get(`${at}`).passTo());
    await arena.attempt(ofEve.get(`${at}`).breed());
    await cluster.pass(300, 50);
  }
  expect(replica.entities.timerCount + replica.messages.status.pending).toBeLessThanOrEqual(4 * TIMERS);
  await cluster.during(clubs.get('chess').open(3, 100, 'timer'));
  await cluster.pass(1_000, 50);
  expect(await readActors()).toHaveLength(3);
});

it('the clocks of an erased user continue without her ID', async () => {
  const arena = await Arena.start({ machines: { ...createClubs(), pool: new Pool() } });
  const { cluster, leader } = arena;
  const ada = await arena.signIn('lovelace');
  const chess = ClubClient.entities((await arena.signIn('grace')).client, 'clubs').get('chess');
  await cluster.during(chess.passTo());
  await cluster.during(ada.open().loop());
  await cluster.during(ClubClient.entities(ada.client, 'clubs').get('chess').open(9, 200, 'timer'));
  await cluster.pass(600, 50);
  const listAccounts = () => [...leader.replica.quotas.listUsers().users].join();
  expect(listAccounts()).toContain('decoraft:shared:lovelace');
  const shared = [{ machine: machineId('clubs'), key: 'chess' }];
  const targets = { principals: ['lovelace'], entities: [], shared, fingerprints: [] };
  const { proposer } = leader.groupStatus.node!;
  await cluster.during(
    proposer.proposeOwn(
      toEntry({ kind: 'erasure.erase', ...targets, timeMs: 0, keepsParents: false, replyGraceMs: 0 }),
    ),
  );
  await cluster.pass(3_000, 50);
  expect(listAccounts()).not.toContain('lovelace');
  expect((await cluster.during(chess.read())).actors).toHaveLength(9);
});

it('starterOnly admits the owner of a bill, and not the user who has started the clock', async () => {
  const arena = await Arena.start({ machines: { ...createClubs(), bills: entities(PrivateBill) } });
  const { cluster } = arena;
  const ada = await arena.signIn('ada');
  const ofAda = PrivateBillClient.entities(ada.client, 'bills');
  const ofBob = PrivateBillClient.entities((await arena.signIn('bob')).client, 'bills');
  const chess = ClubClient.entities(ada.client, 'clubs').get('chess');
  await cluster.during(chess.join('bob', 'bob'));
  await cluster.during(chess.join('guest', ''));
  await cluster.during(chess.collectBy('ada'));
  await cluster.during(chess.open(2, 100, 'timer'));
  await cluster.pass(1_000, 50);

  const owned = ['chess-bob-1', 'chess-bob-1+', 'chess-bob-2', 'by-treasurer-bob'];
  for (const id of [...owned, 'chess-guest-1', 'chess-guest-1+']) {
    await expect(cluster.during(ofAda.get(id).args()), id).rejects.toThrow('may not call');
    await expect(cluster.during(ofAda.get(id).cancel()), id).rejects.toThrow('may not call');
  }
  for (const id of owned) expect((await cluster.during(ofBob.get(id).status()))?.state).toBe('running');
  await expect(cluster.during(ofAda.get('forged').start('bob', []))).rejects.toThrow('may not call');
  await cluster.during(ofBob.get('chess-bob-1').cancel());
  await cluster.pass(500, 50);
  expect((await cluster.during(ofBob.get('chess-bob-1+').status()))?.state).toBe('cancelled');
});

it('a bill that waits for a full shared account names a remedy that works', async () => {
  let quotaOfAda = 4;
  const arena = await Arena.start({
    machines: createClubs(),
    quotas: ({ id }) => (id === 'ada' ? { entities: quotaOfAda } : undefined),
  });
  const { cluster, leader } = arena;
  const [ada, grace] = [await arena.signIn('ada'), await arena.signIn('grace')];
  await cluster.during(ClubClient.entities(grace.client, 'clubs').get('chess').join('grace', 'card'));
  await cluster.during(ClubClient.entities(ada.client, 'clubs').get('chess').open(90, 200, 'timer'));
  await cluster.pass(10_000, 50);
  const selection = { state: 'waiting' } as const;
  expect(JSON.stringify(leader.replica.messages.list(selection))).toMatch(
    /raise quotas.entities.*the shared timers.*--retry --waiting --all/,
  );

  quotaOfAda = 1_000;
  const { proposer } = leader.groupStatus.node!;
  await cluster.during(proposer.proposeOwn({ kind: 'resolve-messages', action: 'retry', selection }));
  await cluster.pass(15_000, 50);
  expect(leader.replica.quotas.getUsed('decoraft:shared:ada', 'entities')).toBe(89);
});
