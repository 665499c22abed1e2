import type { RaftStatus } from 'decoraft/internal/raft';
import { type Check, InvariantViolated } from 'decoraft/internal/testing';

interface LastHeartbeat {
  readonly leader: string;
  readonly term: number;
  readonly atMs: number;
}

/**
 * Checks that nodes in contact with their leader elect no other, except for a leadership transfer (thesis
 * §4.2.3, §6.2). A node that is disconnected only from the leader must not depose it. This loses no data, so
 * no other check detects it.
 *
 * @param nowMs Simulated time.
 * @param loyalForMs Well below the shortest election timeout, because clocks drift.
 */
export function loyaltyFacts(nowMs: () => number, loyalForMs: number): Check {
  const lastHeartbeats = new Map<string, LastHeartbeat>();
  /** Nodes that campaign at their leader's request, with the term. */
  const chosen = new Set<string>();
  /** Nodes whose request was refused, with the term of the refusal. They enter it, and so lose their leader (§5.1). */
  const refused = new Set<string>();
  /** Nodes that lost their disk. Checks do not receive their messages. */
  const unseen = new Set<string>();
  /** Candidates whose vote requests claim a leadership transfer, with the term. */
  const claimedTransfers = new Set<string>();
  const seen = new Map<string, { readonly life: number; readonly status: RaftStatus }>();
  return {
    steppedUnseen: (id) => void unseen.add(id),
    sent: (message) => {
      if (message.kind === 'timeout-now') chosen.add(`${message.to}/${message.term + 1}`);
      if (message.kind === 'vote-request' && message.transfer)
        claimedTransfers.add(`${message.from}/${message.term}`);
      if ('granted' in message && !message.granted) refused.add(`${message.to}/${message.term}`);
      if (message.kind !== 'heartbeat-response') return;
      lastHeartbeats.set(message.from, { leader: message.to, term: message.term, atMs: nowMs() });
    },
    stepped: ({ id, life, raft: { status } }) => {
      if (!status) return;
      const before = seen.get(id);
      seen.set(id, { life, status });
      const { term, vote } = status;
      if (before?.life !== life || term === before.status.term || vote === '' || vote === id) return;
      if (unseen.has(vote)) return;
      // One step may handle a refusal and a request of a later term, so the status skips the refusal's term.
      for (let entered = before.status.term + 1; entered <= term; entered++)
        if (refused.has(`${id}/${entered}`)) return;
      const last = lastHeartbeats.get(id);
      const { leader, term: termBefore } = before.status;
      if (last?.leader !== leader || last.term !== termBefore || chosen.has(`${vote}/${term}`)) return;
      // A node that lost its disk before the first election may lead. Its `timeout-now` never reaches this check.
      if (unseen.has(leader) && claimedTransfers.has(`${vote}/${term}`)) return;
      const agoMs = nowMs() - last.atMs;
      if (agoMs >= loyalForMs) return;
      const finding = `${id} voted in term ${term} for ${vote}, ${agoMs} ms after a heartbeat from ${leader}, the leader of term ${termBefore}`;
      throw new InvariantViolated({
        fact: 'loyal-to-its-leader',
        finding,
        nodes: [id, vote, leader],
        indexes: [],
      });
    },
  };
}
