import { expect, it } from 'vitest';
import { checkGroupLimits, DEFAULT_GROUP_LIMITS } from '../../../src/toolkit/protocol/index.js';

it('group limits are integers from 1 to the largest encodable count', () => {
  expect(checkGroupLimits({ ...DEFAULT_GROUP_LIMITS })).toEqual(DEFAULT_GROUP_LIMITS);
  expect(checkGroupLimits({ sessions: 1, timers: 0xffff_ffff })).toEqual({
    sessions: 1,
    timers: 0xffff_ffff,
  });
  expect(checkGroupLimits({ sessions: undefined })).toEqual({});
  for (const value of [0, -1, 1.5, NaN, Infinity, 2 ** 32, '5', null]) {
    expect(() => checkGroupLimits({ pendingEvents: value })).toThrow(
      `InvalidArgument: groupLimits: pendingEvents must be an integer from 1 to 4294967295, got ${value === '5' ? "'5'" : String(value)}`,
    );
  }
});

it('an unknown limit is rejected by name, even if all objects inherit that name', () => {
  for (const name of ['session', '__proto__', 'constructor']) {
    const given = Object.fromEntries([[name, 5]]);
    expect(() => checkGroupLimits(given)).toThrow(`groupLimits: unknown option ${name}; use sessions, `);
  }
});
