import fc from 'fast-check';
import { expect, it } from 'vitest';
import { Session } from '../../src/client/commands/session.js';
import type { SessionId } from '../../src/protocol/index.js';

it('a session acknowledges up to the first missing reply, whatever order replies arrive in', () => {
  fc.assert(
    fc.property(fc.shuffledSubarray(Array.from({ length: 30 }, (_, at) => at)), (order) => {
      const session = new Session(1 as SessionId);
      const origins = Array.from({ length: 30 }, () => session.next());
      const settled = new Set<number>();
      for (const at of order) {
        const origin = origins[at];
        if (!origin) continue;
        session.settle(origin);
        settled.add(origin.sequence);
        let complete = 0;
        while (settled.has(complete + 1)) complete++;
        // next() takes a sequence number that is never settled, so it does not affect the result.
        expect(session.next().acknowledged).toBe(complete);
      }
    }),
  );
});
