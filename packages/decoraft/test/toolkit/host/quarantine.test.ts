import { beforeEach, expect, it } from 'vitest';
import type { CallIdentity } from '../../../src/toolkit/base/index.js';
import { Quarantine } from '../../../src/toolkit/host/containment/quarantine.js';
import type { FailedCall } from '../../../src/toolkit/protocol/index.js';

const method = 'carts.add';
const mallory = { method, user: 'mallory', key: 'lobby' };

let nowMs: number;
let quarantine: Quarantine;

beforeEach(() => {
  nowMs = 1_000_000;
  quarantine = new Quarantine({ now: () => nowMs });
});

it('refuses a user from its second fault on, for longer each time', () => {
  const delays = [1, 2, 3].map(() => {
    fail(mallory);
    return getRefusalMs({ ...mallory, key: 'another' });
  });
  expect(delays).toEqual([undefined, 10_000, 20_000]);
  nowMs += 20_000;
  expect(getRefusalMs(mallory)).toBeUndefined();
});

it('refuses neither other users of the same key, nor the backend, nor other methods', () => {
  for (let count = 0; count < 20; count++) fail(mallory);
  const limits = ['mallory', 'ada', undefined].map((user) => quarantine.getLimitMs({ method, user }, 1_000));
  expect(limits).toEqual([100, 1_000, 1_000]);
  expect(getRefusalMs({ ...mallory, user: 'ada' })).toBeUndefined();
  expect(getRefusalMs({ method, key: 'lobby' })).toBeUndefined();
  expect(getRefusalMs({ ...mallory, method: 'carts.remove' })).toBeUndefined();
});

it('gives each user of a crowd the full limit for one fault only', () => {
  for (const user of ['eve', 'mallory', 'trudy']) fail({ method, user });
  const limits = ['eve', 'ada', undefined].map((user) => quarantine.getLimitMs({ method, user }, 1_000));
  expect(limits).toEqual([100, 1_000, 1_000]);
});

it('refuses the backend only for the key that has had the faults', () => {
  fail({ method, key: 'bad' });
  fail({ method, key: 'bad' });
  expect([getRefusalMs({ method, key: 'bad' }), getRefusalMs({ method, key: 'good' })]).toEqual([
    10_000,
    undefined,
  ]);
});

it('shortens the limit, and pauses the client, if the keys keep changing', () => {
  for (let count = 0; count < 10; count++) fail({ method, key: `key-${count}` }, { session: 4 });
  expect(quarantine.getLimitMs({ method }, 1_000)).toBe(100);
  expect([getRefusalMs({ method, key: 'new' }, 4), getRefusalMs({ method, key: 'new' }, 5)]).toEqual([
    1_000,
    undefined,
  ]);
  nowMs += 30_000;
  fail({ method, key: 'honest but slow' }, { hadShortLimit: true });
  nowMs += 30_000;
  expect(quarantine.getLimitMs({ method }, 1_000)).toBe(1_000);
});

it('refuses a query at once after it has ended a process, unless that may have been a kill', () => {
  fail({ method, user: 'ada' }, { index: undefined, cause: 'crash', hasEndedProcess: true });
  fail(mallory, { index: undefined, cause: 'memory', hasEndedProcess: true });
  expect([getRefusalMs({ method, user: 'ada' }), getRefusalMs(mallory)]).toEqual([undefined, 160_000]);
});

function fail(call: CallIdentity, more: Partial<FailedCall> = {}): void {
  quarantine.add({
    ...call,
    cause: 'time',
    limitMs: 1_000,
    stack: '',
    args: '',
    index: 9,
    timeMs: nowMs,
    ...more,
  });
}

const getRefusalMs = (call: CallIdentity, session?: number) =>
  quarantine.findRefusal(call, session)?.retryAfterMs;
