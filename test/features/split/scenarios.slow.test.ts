import { setImmediate } from 'node:timers/promises';
import { Split } from 'decoraft/internal/features/split';
import type { Dialer } from 'decoraft/internal/rpc';
import { entities } from 'decoraft/server';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Splitter } from '../../../packages/decoraft/src/features/split/split.js';
import { CentAccount } from '../../toolkit/state-machine/entities/cent-account.js';
import { AccountClient } from '../../toolkit/state-machine/entities/generated/account.client.js';
import { FaultyLinks } from '../../support/faulty-links.js';
import { CHILD, StagedCluster } from './staged-cluster.js';
import { collect, count, createMachines, findKeys, MOVES, STAYS } from './support.js';

const PATIENT = { timeoutMs: 60_000 };
const NEW_BUILD = {
  groups: { chat: () => ({ machines: { ...createMachines(), accounts: entities(CentAccount) } }) },
};

let cluster: StagedCluster;

beforeEach(async () => {
  cluster = new StagedCluster();
  await cluster.startAll('abc');
});

afterEach(() => cluster.close());

interface LossyLink {
  /** Drops everything that the nodes send. */
  isDeaf: boolean;
  /** Drops the messages of the client that contain this text. */
  lostText: string | undefined;
}

function createLossyLink(): { link: LossyLink; transport: Dialer } {
  const link: LossyLink = { isDeaf: false, lostText: undefined };
  const isLost = (message: Uint8Array): boolean =>
    link.lostText !== undefined && Buffer.from(message).includes(link.lostText);
  const dial: Dialer['dial'] = async (address, events, options) => {
    const connection = await cluster.network.dial(
      address,
      { ...events, message: (message) => link.isDeaf || events.message(message) },
      options,
    );
    return {
      bufferedBytes: 0,
      send: (message) => isLost(message) || connection.send(message),
      close: (code, reason) => connection.close(code, reason),
    };
  };
  return { link, transport: { dial } };
}

describe('a restart of all nodes loses and repeats nothing', () => {
  it.each([
    ['during the copy', 'copy', false],
    ['during the copy, from snapshots', 'copy', true],
    ['between the hand-over and its arrival in the child', 'hand-over', false],
    ['between the hand-over and its arrival in the child, from snapshots', 'hand-over', true],
    ['before the first snapshot of the child', 'done', false],
  ] as const)('%s', async (_title, stage, hasSnapshots) => {
    const { rooms } = await cluster.connectToRooms();
    const room = rooms.get(MOVES).with(PATIENT);
    const events: string[] = [];
    await cluster.during(room.onPosted((text) => events.push(text)));
    await cluster.during(Promise.all([room.post('before'), room.remind(10_000, 'due')]));
    await cluster.splitUntil('copy');
    await cluster.during(room.post('copied'));
    if (stage !== 'copy') await cluster.continueUntil(stage);
    const posts = [room.post('first'), room.post('second')];
    await cluster.pass(100);
    if (hasSnapshots) await cluster.takeSnapshots();

    await cluster.stopAll();
    await cluster.startAll('abc');
    await cluster.continueUntil('done');

    expect(await cluster.during(Promise.all(posts))).toEqual([3, 4]);
    await cluster.pass(10_000, 50);
    const expected = ['before', 'copied', 'first', 'second', 'due'];
    expect({ events, list: await cluster.during(room.list()) }).toEqual({ events: expected, list: expected });
    expect([cluster.countStored('chat'), cluster.countStored(CHILD)]).toEqual([0, 1]);
    expect(await cluster.findDiverged('chat', CHILD)).toEqual([]);
  });
});

describe('a split', () => {
  it('reaches followers of the parent and the child that skip the hand-over by a snapshot', async () => {
    const { rooms } = await cluster.connectToRooms();
    await cluster.during(Promise.all([STAYS, MOVES].map((key) => rooms.get(key).post('before'))));
    await cluster.splitUntil('copy');
    const skipped = ['chat', CHILD].map((group) => cluster.node('c', group).lastIndex);
    await cluster.stopNode('c');
    await cluster.continueUntil('done');
    await cluster.during(Promise.all([STAYS, MOVES].map((key) => rooms.get(key).post('without c'))));
    await cluster.pass(500);
    await cluster.takeSnapshots();
    for (const [at, group] of ['chat', CHILD].entries())
      expect((await cluster.findLeader(group)).log!.firstIndex()).toBeGreaterThan(skipped[at]! + 3);

    await cluster.startAll('c');
    expect(await cluster.findDiverged('chat', CHILD)).toEqual([]);
    await cluster.leadBy('c', ['chat', CHILD]);

    const { rooms: fresh } = await cluster.connectToRooms({}, [cluster.address('c')]);
    expect(
      await cluster.during(Promise.all([STAYS, MOVES].map((key) => fresh.get(key).post('led by c')))),
    ).toEqual([3, 3]);
    expect(await cluster.during(collect(fresh.keys()))).toEqual([STAYS, MOVES].toSorted());
  });

  // Seed 974000027: the child needed the new settings to switch, and a hundred entities preceded them in the queue.
  it('keeps copying at full speed while the child runs other releases', async () => {
    let calls = 0;
    const hashClasses = vi.spyOn(Splitter.prototype, 'hashClasses').mockImplementation(() => String(calls++));
    onTestFinished(() => hashClasses.mockRestore());
    const { rooms } = await cluster.connectToRooms();
    const splitting = cluster.assembled('a').splitGroup('chat');
    const isWaiting = () =>
      cluster.replicas('chat').some(({ waiting }) => JSON.stringify(waiting).includes('other releases'));
    await cluster.until('the parent waits for the releases of its child', isWaiting);
    await cluster.pass(3_000, 50);

    await cluster.during(Promise.all(findKeys(100, 1).map((key) => rooms.get(key).post('late'))));
    await cluster.pass(5_000, 50);
    expect(cluster.countStored(CHILD)).toBe(100);
    hashClasses.mockRestore();
    await cluster.during(splitting);
  });

  it('finishes during a change of members, and the new member receives its result', async () => {
    const { rooms } = await cluster.connectToRooms();
    await cluster.during(Promise.all([STAYS, MOVES].map((key) => rooms.get(key).post('before'))));
    await cluster.startAll('d');
    const getMembers = async () =>
      (await cluster.findLeader('chat')).members.map(({ id, role }) => `${id} ${role}`);
    const leader = await cluster.findLeader('chat');
    // The learner then never catches up.
    leader.on('membersChanged', function silence({ members }) {
      if (members.length < 4) return;
      leader.off('membersChanged', silence);
      cluster.links.get('d')!.silence(...Array.from('abc', (id) => cluster.address(id)));
    });
    await cluster.during(cluster.assembled('a').setDraining('c', true));
    await cluster.until('d is a member', () => leader.members.length === 4);

    await cluster.splitUntil('done');
    expect(await getMembers()).toContain('d learner');
    await cluster.during(rooms.get(MOVES).post('after'));
    cluster.links.get('d')!.heal();
    await cluster.until('c runs only main', () => cluster.assembled('c').groups.size === 1);

    expect((await getMembers()).toSorted()).toEqual(['a voter', 'b voter', 'd voter']);
    expect(await cluster.findDiverged('chat', CHILD)).toEqual([]);
    expect(await cluster.during(rooms.get(MOVES).list())).toEqual(['before', 'after']);
  });

  it('returns the cached reply for a command whose reply was lost before the hand-over', async () => {
    const { link, transport } = createLossyLink();
    const [{ rooms }, other] = [await cluster.connectToRooms({ transport }), await cluster.connectToRooms()];
    const room = rooms.get(MOVES).with(PATIENT);
    await cluster.during(room.post('before'));
    await cluster.splitUntil('copy');
    link.isDeaf = true;
    const posts = [room.post('lost')];
    await cluster.pass(50);
    await cluster.continueUntil('done');
    expect(await cluster.during(other.rooms.get(MOVES).post('other'))).toBe(3);
    posts.push(room.post('next'));

    for (const id of 'abc') cluster.network.sever(cluster.address(id));
    link.isDeaf = false;

    expect(await cluster.during(Promise.all(posts))).toEqual([2, 4]);
    expect(await cluster.during(room.list())).toEqual(['before', 'lost', 'other', 'next']);
  });

  it('runs a command once, although its reply `Moved` was lost', async () => {
    const { link, transport } = createLossyLink();
    const { rooms } = await cluster.connectToRooms({ transport });
    const room = rooms.get(MOVES).with(PATIENT);
    await cluster.during(room.post('before'));
    await cluster.splitUntil('done');
    link.isDeaf = true;
    const lost = room.post('lost');
    await cluster.pass(500);
    link.isDeaf = false;

    expect(await cluster.during(lost)).toBe(2);
    expect(await cluster.during(room.list())).toEqual(['before', 'lost']);
  });

  it('lets no command overtake one that has not reached the parent yet', async () => {
    const { link, transport } = createLossyLink();
    const { rooms } = await cluster.connectToRooms({ transport });
    const room = rooms.get(MOVES).with(PATIENT);
    await cluster.during(room.post('before'));
    await cluster.splitUntil('done');
    link.lostText = 'first';
    const first = room.post('first');
    await cluster.pass(50);
    // The query finds the child, so the next command would go there directly.
    expect(await cluster.during(room.with({ overtakeCommands: true }).list())).toEqual(['before']);
    const second = room.post('second');
    await cluster.pass(500);
    link.lostText = undefined;

    expect(await cluster.during(Promise.all([first, second]))).toEqual([2, 3]);
  });
});

describe('an upgrade', () => {
  async function restartWithNewBuild(ids: string): Promise<void> {
    for (const id of ids) {
      await cluster.closeNode(id);
      await cluster.startAll(id, NEW_BUILD);
    }
  }

  it('prevents a split while it is held, and while only some nodes have it', async () => {
    await cluster.during((await cluster.findLeader('chat')).holdUpgrades());
    await expect(cluster.split()).rejects.toThrow('cannot split chat during an upgrade');
    await cluster.during((await cluster.findLeader('chat')).releaseUpgrades());
    const { id } = await cluster.findLeader('chat');
    const others = 'abc'.replace(id, '');
    await restartWithNewBuild(others[0]!);
    await cluster.pass(3_000, 50);
    await expect(cluster.split()).rejects.toThrow('cannot split chat during an upgrade');
    await restartWithNewBuild(others[1] + id);
    await cluster.until('the group has upgraded', () => cluster.node('a', 'chat').versions['accounts'] === 2);
    expect(await cluster.split()).toEqual([CHILD]);
  });

  it.each([
    ['that begins during the copy migrates each entity once', false],
    ['that is held during the copy reaches neither group until it is released', true],
  ])('%s', async (_title, isHeld) => {
    const { chat } = await cluster.connectToRooms();
    const accounts = AccountClient.entities(chat, 'accounts', PATIENT);
    await cluster.during(accounts.get(STAYS).transfer(MOVES, 30));
    await cluster.splitUntil('copy');
    if (isHeld) await cluster.during((await cluster.findLeader('chat')).holdUpgrades());
    await restartWithNewBuild('abc');
    const getVersions = () => ['chat', CHILD].map((group) => cluster.node('a', group).versions['accounts']);
    await cluster.pass(10_000, 50);
    expect(getVersions()).toEqual([isHeld ? 1 : 2, 1]);
    await cluster.during(accounts.get(MOVES).transfer(STAYS, 5));
    cluster.unblock();
    if (isHeld) {
      await cluster.pass(3_000, 50);
      expect(getVersions()).toEqual([1, 1]);
      await cluster.during((await cluster.findLeader('chat')).releaseUpgrades());
      await cluster.until('the child has upgraded', () => getVersions()[1] === 2);
    }
    await cluster.continueUntil('done');

    await cluster.during(accounts.get(MOVES).transfer(STAYS, 1));
    await cluster.pass(500);
    expect(
      await cluster.during(Promise.all([STAYS, MOVES].map((key) => accounts.get(key).getBalance()))),
    ).toEqual([76, 124]);
    expect(getVersions()).toEqual([2, 2]);
    expect(await cluster.findDiverged('chat', CHILD)).toEqual([]);
  });
});

describe('the session of an idle client', () => {
  it('stays alive in a child that the client has never called, and ends there when it expires in the root', async () => {
    const links = new FaultyLinks(cluster.network, cluster.clock);
    const guest = await cluster.connectToRooms({ sessionTimeoutMs: 5_000, transport: links });
    const { rooms } = await cluster.connectToRooms();
    await cluster.during(guest.rooms.get(MOVES).enter());
    await cluster.split();
    await cluster.split(CHILD);
    await cluster.pass(15_000, 50);
    expect(await cluster.during(rooms.get(MOVES).list())).toEqual([]);

    for (const id of 'abc') links.refuse(cluster.address(id));
    await cluster.pass(10_000, 50);
    expect(await cluster.during(rooms.get(MOVES).list())).toEqual(['left']);
  });

  it.each(['copy', 'hand-over'] as const)(
    'ends once in an entity if it ends during the %s',
    async (stage) => {
      const [guest, { rooms }] = [await cluster.connectToRooms(), await cluster.connectToRooms()];
      await cluster.during(guest.rooms.get(MOVES).enter());
      await cluster.splitUntil(stage);
      await cluster.during(guest.chat.close());
      await cluster.continueUntil('done');
      await cluster.pass(500);
      expect(await cluster.during(rooms.get(MOVES).list())).toEqual(['left']);
    },
  );
});

describe('messages arrive once and in order', () => {
  it('if they wait in a queue while both their sender and their receiver move', async () => {
    const { rooms } = await cluster.connectToRooms();
    const [sender, receiver] = [findKeys(1, 1, 4)[0]!, findKeys(1, 3, 4)[0]!];
    const tell = (text: string) => cluster.during(rooms.get(sender).tell('rooms', receiver, text));
    await tell('0');
    await cluster.split();
    cluster.block('chat', CHILD);
    await tell('1');
    await cluster.split('chat');
    await tell('2');
    await cluster.split(CHILD);
    await tell('3');
    expect(await cluster.during(rooms.get(receiver).list())).toHaveLength(1);

    cluster.unblock();
    await cluster.pass(2_000);
    expect(await cluster.during(rooms.get(receiver).list())).toEqual(
      count(4).map((text) => `${sender}: ${text}`),
    );
    expect(['chat', CHILD, 'chat--3', 'chat--4'].map((group) => cluster.countStored(group))).toEqual([
      0, 0, 1, 1,
    ]);
  });

  it.each([
    ['in another group', MOVES],
    ['that moves with it', findKeys(2, 1, 4)[1]!],
  ])(
    'if their sender moves while many of them are pending, for a receiver %s',
    { tags: 'long' },
    async (_title, receiver) => {
      const { rooms } = await cluster.connectToRooms();
      const sender = findKeys(1, 1, 4)[0]!;
      const tell = (text: string) => rooms.get(sender).tell('rooms', receiver, text);
      await cluster.split();
      await cluster.splitUntil('copy');
      const texts = count(1_500);
      // The clock does not advance, so the parent only passes on a few messages with each entry.
      await Promise.all(texts.slice(0, -1).map(tell));
      cluster.unblock();
      while (!cluster.getReplica('chat--3').get(Split).isReady) await setImmediate();
      await tell(texts.at(-1)!);
      await rooms.get(sender).post('passes the message on');
      await cluster.pass(1, 0.1);
      await cluster.pass(1_000, 50);
      const received = await cluster.during(rooms.get(receiver).list());
      expect(received.findIndex((text, at) => text !== `${sender}: ${at}`)).toBe(-1);
      expect(received).toHaveLength(texts.length);
    },
  );
});
