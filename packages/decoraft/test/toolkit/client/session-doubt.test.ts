import { expect, it } from 'vitest';
import { DecoraftError, VirtualClock } from '../../../src/toolkit/base/index.js';
import { SessionDoubt } from '../../../src/toolkit/client/commands/session-doubt.js';
import type { SessionId } from '../../../src/toolkit/protocol/index.js';

it.each([
  [8_999, 'SessionExpired'],
  [9_000, 'Unavailable'],
])('after a pause of %i ms, an expiry that precedes the timer aborts the signal with %s', (pauseMs, code) => {
  // The process is paused, so the time passes, but no timer runs.
  let nowMs = 0;
  const clock = Object.assign(new VirtualClock(), { monotonicMs: () => nowMs });
  const doubt = new SessionDoubt(1 as SessionId, clock);
  doubt.confirm(0, 10_000);
  const { signal } = doubt;
  nowMs = pauseMs;
  doubt.end(new DecoraftError('SessionExpired', 'the session has expired'));
  expect(signal?.reason).toMatchObject({ code });
});
