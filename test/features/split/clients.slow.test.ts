import { NamedSubscription } from 'decoraft/client';
import { Split } from 'decoraft/internal/features/split';
import { afterEach, describe, expect, it } from 'vitest';
import { count, getRooms, MOVES, SplitCluster, STAYS } from './support.js';

let cluster: SplitCluster;

afterEach(() => cluster.close());

const getChild = () => cluster.getReplica('chat--2');

/** Splits `chat` on six nodes, so that the child has three of its own. */
async function splitApart(): Promise<void> {
  await cluster.split();
  const { groups } = await cluster.during(cluster.assembled('a').getPlacement());
  const [parent, child] = groups.map(({ nodes }) => nodes);
  expect(child!.filter((id) => parent!.includes(id))).toEqual([]);
}

describe('a client of a split group', () => {
  it('passes on what it has seen in a child with its read token', async () => {
    cluster = await SplitCluster.create();
    const [writer, reader] = [await cluster.connectToRooms(), await cluster.connectToRooms()];
    await cluster.split();
    await cluster.during(writer.rooms.get(MOVES).post('hello'));
    const token = writer.chat.readToken();
    expect(await cluster.during(reader.rooms.get(MOVES).with({ readToken: token }).list())).toEqual([
      'hello',
    ]);
    const other = (await cluster.connect()).group('chat');
    other.observeToken(token);
    expect([token.split('-').length, other.readToken()]).toEqual([2, token]);
  });

  it('ends a subscription that has moved without its knowledge', async () => {
    cluster = await SplitCluster.create();
    const { rooms } = await cluster.connectToRooms();
    const subscription = rooms.get(MOVES).onPosted();
    await cluster.during(subscription.ready);
    // Closes in the turn that reports the subscription as missing, before the client has found the child.
    let closing: Promise<void> | undefined;
    subscription.onStatusChanged(({ kind }) => {
      if (kind === 'resuming') closing ??= subscription.close();
    });
    await cluster.split();
    await cluster.during(closing!);
    await cluster.pass(200);
    expect(getChild().subscriptions.size).toBe(0);
  });

  it('loses and renews its session in all parts together', async () => {
    cluster = await SplitCluster.create();
    const { rooms } = await cluster.connectToRooms();
    await cluster.split();
    const room = rooms.get(MOVES);
    const posted: unknown[] = [];
    const stop = await cluster.during(room.onPosted((text) => posted.push(text)));
    const gap = new Promise((resolve) => stop.onGap(resolve));
    await cluster.during(room.enter());
    const root = cluster.getLeader('chat');
    const sessions = Array.from(root.replica.sessions.alive(), ({ id }) => id);
    await cluster.during(root.proposer.proposeOwn({ kind: 'expire-sessions', sessions }));
    expect(await cluster.during(gap)).toMatchObject({ code: 'SessionExpired' });
    for (const key of [STAYS, MOVES]) await cluster.during(rooms.get(key).post('again'));
    expect(await cluster.during(room.list())).toEqual(['left', 'again']);
    await cluster.until('the callback receives the event', () => posted.includes('again'));
  });

  it('is told to name the root', async () => {
    cluster = await SplitCluster.create();
    await cluster.split();
    const part = getRooms((await cluster.connect()).group('chat--2'));
    await expect(cluster.during(part.get(MOVES).post('hello'))).rejects.toThrow('use the group chat');
    await expect(cluster.during(part.get(STAYS).list())).rejects.toThrow('use the group chat');
  });

  it('is refused while a named subscription is full, and its consumer then receives every event', async () => {
    cluster = await SplitCluster.create('abc', { groupLimits: { pendingEvents: 10 } });
    const { rooms } = await cluster.connectToRooms();
    await cluster.split();
    const named = new NamedSubscription(rooms, { name: 'all', events: ['onPosted'], whenFull: 'refuse' });
    await cluster.during(named.create());
    const post = (text: string) => cluster.during(rooms.get(MOVES).post(text));
    for (const text of count(20)) await post(text);
    await cluster.pass(500);
    await expect(post('too many')).rejects.toMatchObject({ code: 'Overloaded' });
    // Sessions and messages still pass.
    await cluster.during((await cluster.connectToRooms()).rooms.get(MOVES).mail('hello'));
    const values: string[] = [];
    void named.consume((events) => values.push(...events.map(({ value }) => value)));
    await cluster.until('all events have arrived', () => values.length >= 20);
    expect(values).toEqual(count(20));
  });
});

describe('while a child is down', () => {
  it('its parent serves with bounded queues, and the child catches up afterwards', async () => {
    cluster = await SplitCluster.create('abcdef', { groupLimits: { messages: 8 } });
    await splitApart();
    const [{ rooms }, guest] = [await cluster.connectToRooms(), await cluster.connectToRooms()];
    await cluster.during(guest.rooms.get(MOVES).enter());
    const down = cluster
      .replicas('chat--2')
      .slice(0, 2)
      .map(({ id }) => id);
    for (const id of down) await cluster.stopNode(id);
    const tell = (text: string) => cluster.during(rooms.get(STAYS).tell('rooms', MOVES, text));
    for (const text of count(8)) await tell(text);
    await cluster.pass(200);
    await expect(tell('too many')).rejects.toThrow('8 messages would wait for the group chat--2');
    for (const _ of count(10)) {
      const visitor = await cluster.connectToRooms();
      await cluster.during(visitor.rooms.get(STAYS).enter());
      await cluster.during(visitor.chat.close());
    }
    await cluster.during(guest.chat.close());
    const late = await cluster.connectToRooms();
    await cluster.during(late.rooms.get(STAYS).enter());
    expect(cluster.getReplica('chat').get(Split).findLink('chat--2')!.outgoing).toHaveLength(8);

    await cluster.startAll(down.join(''));
    await cluster.during(late.rooms.get(MOVES).enter());
    await cluster.pass(2_000);
    const texts = await cluster.during(rooms.get(MOVES).list());
    expect(texts.filter((text) => text !== 'left')).toEqual(count(8).map((text) => `${STAYS}: ${text}`));
    expect(texts).toContain('left');
    expect(getChild().sessions.size).toBe(2);
  });
});

describe('splitGroup', () => {
  it('explains what it cannot split', async () => {
    cluster = await SplitCluster.create();
    await expect(cluster.split('chats')).rejects.toThrow('the groups with entities are: chat');
    await expect(cluster.split('main')).rejects.toThrow('has no entities');
    const node = cluster.assembled('a');
    const groups = { 'chat--2': () => ({ machines: {} }) };
    await expect(cluster.startNode('z', { groups })).rejects.toThrow('like the groups that a split creates');
    const results = await cluster.during(
      Promise.allSettled([node.splitGroup('chat'), node.splitGroup('chat')]),
    );
    expect(results).toMatchObject([
      { value: ['chat--2'] },
      { reason: { message: expect.stringContaining('the split that creates chat--2 has not finished') } },
    ]);
  });
});
