/**
 * Tests the machine of `examples/chat` on one node. The pages in `test/examples/chat.process.test.ts` rely on
 * it.
 */
import { connect } from 'decoraft/client';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ChatRoom } from '../../examples/chat/src/chat-room.machine.js';
import { ChatRoomClient } from '../../examples/chat/src/generated/chat-room.client.js';
import '../../examples/chat/src/generated/operations.js';
import { closeAll } from '../support/later.js';
import { until } from '../support/node-process.js';
import { DENIED, startWithUsers } from './users.js';

let node: Awaited<ReturnType<typeof startWithUsers>>;

beforeEach(async () => {
  node = await startWithUsers({ rooms: entities(ChatRoom) });
});

afterEach(closeAll);

/** A client that has not joined a room. `chat` is the lobby. `listRooms` needs the role `backend`. */
async function person(id: string, ...roles: string[]) {
  const cluster = await node.signIn(id, ...roles);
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
    const { chat, listRooms, rooms } = await person('Ada', 'backend');
    await chat.join();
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
    const [ada, bob, eve] = [await person('Ada'), await person('Bob'), await person('Eve')];
    const notifications: (readonly string[])[] = [];
    await ada.chat.onPresence((names) => notifications.push(names));
    await ada.chat.join();
    await bob.chat.join();
    expect(await eve.chat.join()).toEqual(['Ada', 'Bob', 'Eve']);
    expect(await bob.chat.leave()).toBe(true);
    expect(await bob.chat.leave()).toBe(false);
    await eve.cluster.close();
    await until('the events arrive', () => notifications.length === 5);
    expect(notifications).toEqual([['Ada'], ['Ada', 'Bob'], ['Ada', 'Bob', 'Eve'], ['Ada', 'Eve'], ['Ada']]);
    expect(await ada.chat.present()).toEqual(['Ada']);
  });

  it('is removed when the last member leaves, unless it has messages', async () => {
    const [ada, bob] = [await person('Ada', 'backend'), await person('Bob')];
    const notifications: (readonly string[])[] = [];
    await ada.chat.onPresence((names) => notifications.push(names));
    await bob.chat.join();
    await bob.rooms.get('kitchen').join();
    await bob.rooms.get('kitchen').say('hello');
    expect(await bob.rooms.get('elsewhere').leave()).toBe(false);
    expect(await ada.listRooms()).toEqual(['kitchen', 'lobby']);
    await bob.cluster.close();
    await expect.poll(ada.listRooms).toEqual(['kitchen']);
    await ada.chat.join();
    await expect.poll(() => notifications).toEqual([['Bob'], [], ['Ada']]);
  });

  it('takes names from tokens, and admits no stranger', async () => {
    const [ada, bob] = [await person('Ada'), await person('Bob')];
    await expect(connect([node.address])).rejects.toMatchObject({ code: 'Unauthenticated' });
    await ada.chat.join();
    await bob.chat.join();
    await bob.chat.say('I am Ada');
    await bob.chat.leave();
    expect(await bob.chat.history(1)).toMatchObject([{ author: 'Bob' }]);
    expect(await bob.chat.present()).toEqual(['Ada']);
    await expect(bob.listRooms()).rejects.toMatchObject(DENIED);
  });

  it('keeps the messages of others when a user floods it', { tags: 'slow' }, () => {
    const rooms = testMachine(entities(ChatRoom));
    const chat = rooms.get('lobby');
    for (const [id, count] of Object.entries({ Ada: 1, Bob: 401 })) {
      rooms.$principal = { id, roles: [] };
      chat.join();
      for (let sent = 0; sent < count; sent++) chat.say('hello');
    }
    expect(chat.history(10, 5)).toMatchObject([{ id: 1, author: 'Ada' }, { id: 4 }]);
  });

  it('accepts messages only from members, and rejects empty and too long ones', async () => {
    const { chat, rooms } = await person('Ada');
    await expect(chat.say('hello')).rejects.toThrow('CommandRejected: join lobby');
    await chat.join();
    for (const text of ['', '  ', 'x'.repeat(501)]) {
      await expect(chat.say(text)).rejects.toThrow(`text must have 1 to 500 characters, got ${text.length}`);
    }
    await expect(rooms.get('x'.repeat(41)).join()).rejects.toThrow('room must have 1 to 40 characters');
    expect(await chat.history(10)).toEqual([]);
  });
});
