import { Queues } from '@decoraft/collections';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { beforeEach, describe, expect, it } from 'vitest';
import { emptyCaches } from '../../../support/caches.js';
import { Room } from './generated/operations.js';

describe.each(['sleep', 'stay awake'])('entities that %s', (state) => {
  if (state === 'sleep') beforeEach(emptyCaches);
  const start = (receivers = {}) => testMachine(entities(Room), { name: 'rooms', receivers });

  it('exist from their first successful command until they are destroyed', () => {
    const rooms = start();
    expect(rooms.get('lobby').describe()).toBe('lobby has 0 letters');
    expect(() => rooms.get('attic').post('forbidden')).toThrow('not in this room');
    expect(rooms.keys()).toEqual([]);

    for (const key of ['lobby', 'attic', 'lobby']) rooms.get(key).post(`to ${key}`);
    expect(() => rooms.get('attic').post('forbidden')).toThrow('not in this room');
    expect(rooms.keys()).toEqual(['attic', 'lobby']);
    expect(rooms.get('lobby').describe()).toBe('lobby has 16 letters');
    expect(rooms.get('attic').list()).toEqual(['to attic']);

    rooms.get('attic').remind(10, 'too late');
    rooms.get('attic').close();
    rooms.$advance(10);
    expect(rooms.keys()).toEqual(['lobby']);
    expect(rooms.get('attic').onPosted()).toEqual(['to attic', 'closed']);
    expect(rooms.get('attic').post('again')).toBe(1);
  });

  it('have their own timers', () => {
    const rooms = start();
    for (const [at, key] of ['a', 'b', 'c'].entries()) {
      rooms.get(key).remind(300 - 100 * at, 'first');
      rooms.get(key).remind(1_000, 'second');
    }
    expect(rooms.get('b').forget()).toBe(true);
    rooms.$advance(200);
    expect(['a', 'b', 'c'].map((key) => rooms.get(key).list())).toEqual([[], ['first'], ['first']]);
    rooms.$advance(800);
    expect(['a', 'b', 'c'].map((key) => rooms.get(key).list().length)).toEqual([2, 1, 2]);
  });

  it('learn of the end of those sessions that have commanded them', () => {
    const rooms = start();
    const keys = Array.from({ length: 600 }, (_, at) => `room-${at}`);
    const first = rooms.$session;
    for (const key of keys) rooms.get(key).enter();
    rooms.$session = rooms.$openSession();
    rooms.get('other').enter();
    rooms.$endSession(first);
    expect(keys.filter((key) => rooms.get(key).list().join() !== 'left')).toEqual([]);
    expect(rooms.get('other').list()).toEqual([]);
  });

  it('send messages in order, later, and only from commands that succeed', () => {
    const queues = new Queues();
    const rooms = start({ queues });
    for (const text of ['one', 'two']) rooms.get('a').tell('rooms', 'b', text);
    expect(() => rooms.get('a').tell('rooms', 'b', 'regret')).toThrow('never mind');
    rooms.get('a').mail('hello');
    rooms.$advance(0);
    expect(rooms.get('b').list()).toEqual(['a: one', 'a: two']);
    expect(queues.list('mail', 0)).toMatchObject([{ body: { room: 'a', text: 'hello' } }]);
  });
});

it.each([
  ['rooms', '', 'the key of an entity must be a string of 1 to 256 characters'],
  ['roms', 'b', 'the group runs no machine roms'],
  ['queues', 'b', 'queues is a single machine; omit the key b'],
])('a message to %s[%j] fails its sender', (machine, key, message) => {
  const rooms = testMachine(entities(Room), { name: 'rooms', receivers: { queues: new Queues() } });
  expect(() => rooms.get('a').tell(machine, key, 'hello')).toThrow(message);
});

it('the roles of a class apply to its entities, and only backends list their keys', () => {
  const rooms = testMachine(entities(Room), { principal: { id: 'ada', roles: ['member'] } });
  expect(rooms.get('a').post('hello')).toBe(1);
  expect(() => rooms.keys()).toThrow('PermissionDenied');
  rooms.$principal = { id: 'eve', roles: [] };
  expect(() => rooms.get('a').list()).toThrow('PermissionDenied');
});

it('mistakes name their remedy', () => {
  expect(() => entities(new Room() as never)).toThrow('write entities(Room), not entities(new Room())');
  expect(() => testMachine(new Room()).close()).toThrow('register it with entities(…)');
  expect(() => testMachine(entities(Room)).get('x'.repeat(257)).post('')).toThrow('1 to 256 characters');
});
