/** The log and the backup keep every entry for days, also one that has stored nothing. */
import { StateMachine } from 'decoraft';
import { encodeSessionPositions, GROUP_METHOD, type SubscriptionId } from 'decoraft/internal/protocol';
import { defineOperations } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { expect, it, vi } from 'vitest';
import { createRequest, readReply } from '../../../features/http/support.js';
import { toCall } from '../security/raw-user.js';
import { Arena } from './arena.js';
import { Sink } from './generated/operations.js';
import { PoolClient } from './generated/pool.client.js';
import { SinkClient } from './generated/sink.client.js';

const EVE = { id: 'eve', roles: [] };
const QUOTA_BYTES = 5_000;
const quotas = ({ id }: { id: string }) => (id === 'eve' ? { loggedBytes: QUOTA_BYTES } : undefined);
const REFUSED = toCall('pool', 'act', { kind: 'throw', padding: 'x'.repeat(200) });
const ROUNDS = 100;

/** Prepares an attack, and returns one round of it. */
type Attack = (arena: Arena) => Promise<(round: number) => Promise<unknown>>;

function sendCommands({ token = 'eve', node = 'a', count = 1, isRepeated = false }): Attack {
  return async (arena) => {
    const eve = await arena.dial(token, node);
    const session = await eve.openSession();
    const calls = Array.from({ length: count }, () => REFUSED);
    return (round) => {
      const acknowledged = isRepeated ? 0 : round * count;
      return eve.propose({
        kind: 'command',
        origin: { session, sequence: acknowledged + 1, acknowledged },
        calls,
      });
    };
  };
}

const ATTACKS: Record<string, Attack> = {
  'refused commands': sendCommands({}),
  batches: sendCommands({ count: 4 }),
  'retries of one command': sendCommands({ isRepeated: true }),
  'commands that a follower forwards': sendCommands({ node: 'b' }),
  'a large principal': sendCommands({ token: `eve,${'r'.repeat(900)}` }),
  async sessions(arena) {
    const eve = await arena.dial('eve');
    return async () => eve.propose({ kind: 'close-session', session: await eve.openSession() });
  },
  async subscriptions(arena) {
    const pool = (await arena.signIn('eve')).open();
    return async () => (await pool.onPublished('topic', () => undefined))();
  },
  async 'the results of steps'(arena) {
    await (await arena.signIn('eve')).download(ROUNDS, 1_000);
    return async () => undefined;
  },
  async 'an endless timer'(arena) {
    await (await arena.signIn('eve')).open().loop();
    return async () => arena.cluster.clock.advance(150);
  },
};

it.each(Object.entries(ATTACKS))('a user cannot fill the log with %s', async (name, attack) => {
  const arena = await Arena.start({ quotas }, name.includes('follower') ? ['a', 'b'] : ['a']);
  const { cluster } = arena;
  const ada = await arena.signIn('ada');
  await cluster.during(ada.perform('command', { kind: 'nothing' }));
  const before = arena.loggedBytes;
  const runRound = await cluster.during(attack(arena));
  for (let round = 0; round < ROUNDS; round++) await arena.attempt(runRound(round));
  expect(arena.loggedBytes - before).toBeLessThan(1.5 * QUOTA_BYTES);
  expect(arena.problems.join()).toContain('5000 loggedBytes per hour');
  await cluster.during(ada.perform('command', { kind: 'nothing' }));
});

it('by default, refused commands add less than twice storedBytes, and then the client waits for the rate', async () => {
  const arena = await Arena.start({ quotas: { workMs: Infinity } });
  const pool = (await arena.signIn('eve')).open();
  const action = { kind: 'throw', padding: 'x'.repeat(60_000) } as const;
  for (let round = 0; round < 300; round++) await arena.attempt(pool.with({ timeoutMs: 200 }).act(action));
  expect(arena.problems.filter((each) => each.includes('CommandRejected'))).toHaveLength(210);
  await arena.cluster.during(pool.with({ timeoutMs: 20_000 }).act({ kind: 'nothing' }));
});

it('a user at the quota fetches its replies and closes its session, and a new connection does not help', async () => {
  const arena = await Arena.start({ quotas: { loggedBytes: 100_000 } });
  const { cluster } = arena;
  const eve = await cluster.during(arena.dial('eve'));
  const session = await cluster.during(eve.openSession());
  const calls = [toCall('pool', 'act', { kind: 'nothing' })];
  const send = (sequence: number) =>
    cluster.during(eve.propose({ kind: 'command', origin: { session, sequence, acknowledged: 0 }, calls }));
  const reply = await send(1);
  cluster.assembled('a').server.getAccount(EVE)!.countLogged(101_000);
  await expect(send(2)).rejects.toMatchObject({ code: 'Overloaded', data: { quota: 'loggedBytes' } });
  expect(await send(1)).toEqual(reply);
  await cluster.during(eve.propose({ kind: 'close-session', session }));
  eve.channel.close();
  await cluster.pass(25_000, 250);
  const again = await cluster.during(arena.dial('eve'));
  await expect(cluster.during(again.openSession())).rejects.toThrow('loggedBytes');
});

it('no quota refuses the end of a session, but a user far above one gets few new sessions', async () => {
  class Visits extends StateMachine {
    readonly ended: string[] = [];

    override sessionEnded(): void {
      if (this.context.principal?.id === 'eve') this.ended.push('x'.repeat(1_000));
    }
  }
  defineOperations(Visits, '\nmachine Visits\n');
  const visits = new Visits();
  const arena = await Arena.start({ machines: { visits }, quotas: { storedBytes: 1_000 } });
  const runRound = await arena.cluster.during(ATTACKS['sessions']!(arena));
  let sessions = 0;
  for (let round = 0; round < ROUNDS; round++) await arena.attempt(runRound(round).then(() => sessions++));
  await arena.cluster.pass(1_000);
  expect(visits.ended).toHaveLength(sessions);
  expect(sessions).toBeOneOf([64, 65]);
});

it('the acknowledgements of a user at the quota are logged later', async () => {
  const arena = await Arena.start({ quotas: { loggedBytes: 360_000 } });
  const { cluster } = arena;
  const ada = await arena.signIn('ada');
  const eve = await cluster.during(arena.dial('eve'));
  const session = await cluster.during(eve.openSession());
  const origin = { session, sequence: 1, acknowledged: 0 };
  const subscribing = eve.propose({ kind: 'subscribe', origin, ...toCall('pool', 'onPublished', 'ada') });
  const subscription = (await cluster.during(subscribing)).index as SubscriptionId;
  cluster.assembled('a').server.getAccount(EVE)!.countLogged(361_000);
  const { replica } = arena.leader;
  for (let round = 0; round < 5; round++) {
    await cluster.during(ada.perform('command', { kind: 'publish' }));
    const positions = [{ subscription, position: { index: replica.appliedIndex, ordinal: 0 } }];
    await cluster.during(eve.call(GROUP_METHOD.keepAlive, encodeSessionPositions({ session, positions })));
    await cluster.pass(300);
  }
  expect(replica.subscriptions.get(subscription)!.pendingCount).toBe(4);
  await cluster.until('all are logged', () => replica.subscriptions.get(subscription)!.pendingCount === 0);
});

it('a user pays for a message that another part of a split group logs', async () => {
  const arena = await Arena.start({ groups: { parts: () => ({ machines: { sinks: entities(Sink) } }) } }, [
    'a',
    'b',
    'c',
  ]);
  const { cluster } = arena;
  const node = cluster.assembled('a');
  await cluster.until('the group has a leader', () => node.groups.get('parts')?.leader);
  await cluster.during(node.splitGroup('parts'));
  const { client } = await arena.signIn('eve');
  const sender = SinkClient.entities(client.group('parts'), 'sinks').get('sender');
  const countLogged = vi.spyOn(node.server.getAccount(EVE)!, 'countLogged');
  for (const key of 'abcdef')
    await cluster.during(sender.tell({ kind: 'nothing', key, padding: 'x'.repeat(9_000) }));
  expect(countLogged).toHaveBeenCalledWith(
    expect.toSatisfy((bytes: number) => bytes > 9_000),
    'turns',
  );
});

it('HTTP responds with 429 and the time to wait', async () => {
  const arena = await Arena.start({ quotas });
  const node = arena.cluster.assembled('a');
  node.server.getAccount(EVE)!.countLogged(2 * QUOTA_BYTES);
  const request = createRequest('http://a/api/pool/loop', {}, { authorization: 'Bearer eve' });
  const { body, headers } = await arena.cluster.during(readReply(node.http.fetch(request)));
  expect(body).toMatchObject({ status: 429, mayHaveHappened: false, data: { quota: 'loggedBytes' } });
  expect(Number(headers.get('retry-after'))).toBeGreaterThan(3_500);
});

it('a client keeps its lease while its commands are refused', async () => {
  const arena = await Arena.start({ quotas });
  const { cluster } = arena;
  const client = await cluster.connect({ token: 'eve', sessionTimeoutMs: 5_000 });
  const act = () => cluster.during(new PoolClient(client, 'pool').act({ kind: 'nothing' }));
  await cluster.during(client.confirmSession());
  cluster
    .assembled('a')
    .server.getAccount(EVE)!
    .countLogged(2 * QUOTA_BYTES);
  for (let second = 0; second < 10; second++) {
    await expect(act()).rejects.toMatchObject({ code: 'Overloaded', data: { quota: 'loggedBytes' } });
    await cluster.pass(1_000, 100);
  }
  expect(arena.leader.replica.sessions.ofPrincipal('eve')).toHaveLength(1);
});
