/** Dates, bigints and null in keys. `rows/ordered-keys.test.ts` has their order. */
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { expect, it } from 'vitest';
import { listEntities, readAll } from '../indexes/support.js';
import { createReplica, SharedLog } from '../nested/support.js';
import { Meeting } from './generated/operations.js';

const ROOM = 2n ** 70n;
const MAY = new Date('2030-05-01');
const JUNE = new Date('2030-06-01');

function createMeetings() {
  const meetings = testMachine(entities(Meeting));
  meetings.get('a').book(ROOM, null);
  meetings.get('b').book(ROOM, JUNE);
  meetings.get('c').book(ROOM, MAY);
  meetings.get('d').book(ROOM + 1n, MAY);
  return meetings;
}

it('cursors and counts take each type, and null sorts last', async () => {
  const { byRoom } = createMeetings();
  const items = await readAll(async (after) => byRoom({ prefix: [ROOM], after, limit: 1 }));
  expect(items.map(({ key }) => key)).toEqual([MAY, JUNE, null].map((start) => [ROOM, start]));
  expect([byRoom.count([ROOM]), byRoom.count([ROOM, MAY]), byRoom.count([ROOM, null])]).toEqual([3, 1, 1]);
  expect(() => byRoom({ prefix: [1 as never], limit: 1 })).toThrow('InvalidArgument');
});

it('a bound only selects null if it names it', () => {
  const { byRoom } = createMeetings();
  const list = (bounds: object) => listEntities(byRoom({ prefix: [ROOM], ...bounds, limit: 9 }))!.join('');
  expect(list({ min: [ROOM, JUNE] })).toBe('b');
  expect(list({ max: [ROOM, JUNE] })).toBe('cb');
  expect(list({ min: [ROOM, JUNE], max: [ROOM, null] })).toBe('ba');
  expect(list({ min: [ROOM, null] })).toBe('a');
});

it('in a unique index, equal dates collide, but nulls do not', () => {
  const meeting = createMeetings().get('c');
  expect(() => meeting.book(ROOM, new Date(JUNE))).toThrow('byRoom: this value is already taken');
  expect(() => meeting.book(1n, MAY)).toThrow("index('start'): this value is already taken");
  meeting.book(ROOM, null);
  meeting.book(1n, null);
});

it('an access rule receives the prefix null', () => {
  const meetings = createMeetings();
  meetings.$principal = { id: 'ann', roles: [] };
  expect(listEntities(meetings.byStart({ prefix: null, limit: 9 }))).toEqual(['a']);
  expect(() => meetings.byStart({ prefix: MAY, limit: 9 })).toThrow('PermissionDenied');
});

it('no reader shares a date with the cache', () => {
  const log = new SharedLog([createReplica({ meetings: entities(Meeting) })]);
  log.call('meetings.book', 'a', ROOM, MAY);
  for (let run = 0; run < 5; run++) expect(log.query('meetings.scribble', 'a')).toEqual([+MAY, +MAY]);
});
