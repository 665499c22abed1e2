import { expect, it } from 'vitest';
import { StatusTracker } from '../../../src/toolkit/client/connection/status-tracker.js';

it('a loop ends although a listener has changed the status again', async () => {
  const tracker = new StatusTracker({ first: 'live', isFinal: (status) => status === 'ended', backlog: 1 });
  tracker.onChanged((status) => status === 'resuming' && tracker.become('ended'));
  const seen: string[] = [];
  for await (const status of tracker.changes()) {
    seen.push(status);
    tracker.become('resuming');
    // Otherwise a failure would hang.
    if (status === 'resuming') break;
  }
  expect(seen).toEqual(['live', 'ended']);
});
