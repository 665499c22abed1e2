/**
 * Tests the machine of `examples/chat` on one node. The pages in `test/examples/chat.process.test.ts` rely on
 * it.
 */
import { type Cluster, connect } from 'decoraft/client';
import { type DecoraftNode, entities, startNode } from 'decoraft/server';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ChatRoom } from '../../examples/chat/src/chat-room.machine.js';
import { ChatRoomClient } from '../../examples/chat/src/generated/chat-room.client.js';
import '../../examples/chat/src/generated/operations.js';
import { freePeers, until } from '../support/node-process.js';

let node: DecoraftNode;
let clusters: Cluster[];

beforeEach(async () => {
  clusters = [];
  node = await startNode({
    id: 'a',
    dataDir: ':memory:',
    peers: await freePeers(['a']),
    machines: { rooms: entities(ChatRoom) },
    logger: { log: () => undefined },
  });
});

afterEach(async () => {
  for (const cluster of clusters) await cluster.close();
  await node.close();
});

/** A client that has not joined a room. `chat` is the lobby. */
async function person() {
  const cluster = await connect([node.address]);
  clusters.push(cluster);
  const rooms = ChatRoomClient.entities(cluster, 'rooms', { timeoutMs: 60_000 });
  const listRooms = async (): Promise<readonly string[]> => {
    const keys: string[] = [];
    for await (const key of rooms.keys()) keys.push(key);
    return keys;
  };
  return { cluster, rooms, listRooms, chat: rooms.get('lobby') };
}

describe('a chat room', () => {
  it('returns its history in pages, each from oldest to newest', async () => {
    const { chat, listRooms, rooms } = await person();
    await chat.join('Ada');
    for (let number = 1; number <= 7; number++) expect(await chat.say(`${number}`)).toBe(number);
    const ids = async (count: number, before?: number): Promise<readonly number[]> =>
      (await chat.history(count, before)).map(({ id }) => id);
    expect(await ids(3)).toEqual([5, 6, 7]);
    expect(await ids(3, 5)).toEqual([2, 3, 4]);
    expect(await ids(3, 2)).toEqual([1]);
    expect(await ids(3, 1)).toEqual([]);
    expect(await rooms.get('elsewhere').history(3)).toEqual([]);
    expect(await chat.history(1)).toMatchObject([{ id: 7, author: 'Ada', text: '7' }]);
    expect(await listRooms()).toEqual(['lobby']);
  });

  it('lists present members, without those that left or whose session ended', async () => {
    const [ada, bob, eve] = [await person(), await person(), await person()];
    const notifications: (readonly string[])[] = [];
    await ada.chat.onPresence((names) => notifications.push(names));
    await ada.chat.join('Ada');
    await bob.chat.join('Bob');
    expect(await eve.chat.join('Eve')).toEqual(['Ada', 'Bob', 'Eve']);
    expect(await bob.chat.leave()).toBe(true);
    expect(await bob.chat.leave()).toBe(false);
    await eve.cluster.close();
    await until('the events arrive', () => notifications.length === 5);
    expect(notifications).toEqual([['Ada'], ['Ada', 'Bob'], ['Ada', 'Bob', 'Eve'], ['Ada', 'Eve'], ['Ada']]);
    expect(await ada.chat.present()).toEqual(['Ada']);
  });

  it('is removed when the last member leaves, unless it has messages', async () => {
    const [ada, bob] = [await person(), await person()];
    const notifications: (readonly string[])[] = [];
    await ada.chat.onPresence((names) => notifications.push(names));
    await bob.chat.join('Bob');
    await bob.rooms.get('kitchen').join('Bob');
    await bob.rooms.get('kitchen').say('hello');
    expect(await bob.rooms.get('elsewhere').leave()).toBe(false);
    expect(await ada.listRooms()).toEqual(['kitchen', 'lobby']);
    await bob.cluster.close();
    await expect.poll(ada.listRooms).toEqual(['kitchen']);
    await ada.chat.join('Ada');
    await expect.poll(() => notifications).toEqual([['Bob'], [], ['Ada']]);
  });

  it('accepts messages only from members, and rejects empty and too long ones', async () => {
    const { chat, rooms } = await person();
    await expect(chat.say('hello')).rejects.toThrow('CommandRejected: join lobby');
    await chat.join('Ada');
    for (const text of ['', '  ', 'x'.repeat(2_001)]) {
      await expect(chat.say(text)).rejects.toThrow(`text must have 1 to 2000 characters, got ${text.length}`);
    }
    await expect(chat.join('')).rejects.toThrow('name must have 1 to 40 characters, got 0');
    await expect(rooms.get('x'.repeat(41)).join('Ada')).rejects.toThrow('room must have 1 to 40 characters');
    expect(await chat.history(10)).toEqual([]);
  });
});
