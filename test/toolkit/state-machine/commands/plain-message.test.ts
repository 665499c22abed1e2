import { DecoraftError } from 'decoraft/client';
import { type ErrorCode, NEXT_STEP } from 'decoraft/internal/base';
import { entities } from 'decoraft/server';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { Room, Slot } from './plain-message/generated/operations.js';
import { RoomClient } from './plain-message/generated/room.client.js';

const FIXED = 'the request could not be completed';

describe('plainMessage of a command', () => {
  let cluster: VirtualCluster;
  let room: RoomClient;

  beforeAll(async () => {
    const machines = () => ({ room: new Room(), slots: entities(Slot) });
    cluster = await VirtualCluster.start(undefined, { machines });
    room = new RoomClient(await cluster.connect(), 'room');
  });

  afterAll(() => cluster.close());

  const readText = (call: Promise<unknown>) =>
    cluster.during(call.catch((error: DecoraftError) => error.plainMessage));

  it.each([
    ['Error', 'Closed: come back; we open at 9.'],
    ['RangeError', 'Too many seats.'],
    ['own class', 'Sold out.'],
    ['other entity', 'This slot is taken; try another.'],
  ])('is the whole text that the application has thrown: %s', async (how, text) => {
    expect(await readText(room.fail(how))).toBe(text);
  });

  it.each([
    ['limit', FIXED],
    ['timer', FIXED],
    ['bug', FIXED],
    ['library', FIXED],
    ['Node.js', FIXED],
    ['DecoraftError', FIXED],
    ['empty Error', FIXED],
    ['missing entity', 'this item does not exist'],
    ['unique index', 'this value is already taken; choose another one'],
  ])('is a fixed sentence for other failures: %s', async (how, text) => {
    expect(await readText(room.fail(how))).toBe(text);
  });

  it('is the message of a schema, but not that of a wrong type', async () => {
    expect(await readText(room.rename(''))).toBe('Enter a name.');
    expect(await readText(room.fail(5 as never))).toBe(FIXED);
  });
});

it.each([
  ['Overloaded', { quota: 'storedBytes' }, 'your account has reached a limit'],
  ['Overloaded', { quota: 'loggedBytes', retryAfterMs: 5 }, 'too many requests; try again later'],
  ['InvalidArgument', { quota: 'commandBytes' }, 'the request is too large'],
  ['NoSpace', undefined, 'the service is unavailable; try again later'],
] as const)('plainMessage of %s with %j is for end users', (code, data, expected) => {
  expect(new DecoraftError(code, 'a problem; raise a limit', { data }).plainMessage).toBe(expected);
});

it('plainMessage has no part of a message for developers, whatever the code', () => {
  const message = 'a problem; raise a limit';
  for (const code of Object.keys(NEXT_STEP) as ErrorCode[])
    expect(new DecoraftError(code, message, { data: { message } }).plainMessage).not.toMatch(/problem|raise/);
});

it('plainMessage keeps the text of an error of the page, but not that of the browser', () => {
  expect(DecoraftError.from(new Error('wrong password')).plainMessage).toBe('wrong password');
  for (const error of [new TypeError('Failed to fetch'), new DOMException('Failed to store')])
    expect(DecoraftError.from(error).plainMessage).not.toContain('Failed');
});
