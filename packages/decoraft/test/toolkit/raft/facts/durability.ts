import { lastIndexOf } from '../support/memory-log.js';
import { type Fact, assertFact } from './fact.js';

/**
 * A server that acknowledges, votes or campaigns has the corresponding state on disk (figure 2; thesis §3.8).
 * A later term on disk is enough, because nothing of the earlier term can be revoked then.
 */
export function durability(): Fact {
  return {
    sent: ({ id, log, status }, message) => {
      const { hardState } = log.disk;
      const lastIndex = lastIndexOf(log.disk);
      const { kind, term } = message;
      if (hardState.term > term) return;
      const what = `${kind} of ${id} in term ${term}`;
      if (kind === 'append-response' && !message.rejected) {
        assertFact(hardState.term === term, `the ${what} speaks for a durable term`);
        assertFact(lastIndex >= message.matchIndex, `the ${what} acknowledges what is durable`);
      }
      if (kind === 'vote-response' && message.granted) {
        assertFact(hardState.term === term && hardState.vote === message.to, `the ${what} is durable`);
      }
      if (kind === 'vote-request') {
        assertFact(
          hardState.term === term && hardState.vote === id,
          `the own vote of the ${what} is durable`,
        );
        // A server that already follows a leader, which truncated its log, no longer counts votes.
        const isCandidate = status.role === 'candidate';
        assertFact(!isCandidate || lastIndex >= message.lastIndex, `the log of the ${what} is durable`);
      }
    },
  };
}
