import { expect, it } from 'vitest';
import type { SessionId } from '../../../src/toolkit/protocol/index.js';
import { SessionTickets } from '../../../src/toolkit/state-machine/sessions/session-tickets.js';
import { FIRST_SEMANTICS } from '../../../src/toolkit/state-machine/semantics/versions.js';

const opening = (issuedAtMs: number) =>
  ({ kind: 'open-session', timeoutMs: 5_000, ticket: { issuedAtMs, nonce: 7 } }) as const;

it('refuses the tickets that it has dropped, and keeps those of open sessions, also in a snapshot', () => {
  const first = new SessionTickets({ semantics: FIRST_SEMANTICS });
  for (let id = 1; id <= 5_000; id++) first.record(id as SessionId, opening(id));
  for (let id = 2; id < 5_000; id++) first.sessionRemoved(id as SessionId);
  const restored = new SessionTickets({ semantics: FIRST_SEMANTICS });
  restored.section.decode(first.section.save(), undefined as never)();
  for (const tickets of [first, restored]) {
    expect(() => tickets.findSession(opening(903))).toThrow('SessionExpired');
    tickets.sessionRemoved(5_000 as SessionId);
    expect(() => tickets.findSession(opening(904))).toThrow('SessionExpired');
    expect([1, 905, 5_001].map((at) => tickets.findSession(opening(at)))).toEqual([1, 905, undefined]);
  }
  expect(Buffer.compare(restored.section.save()!.head, first.section.save()!.head)).toBe(0);
});
