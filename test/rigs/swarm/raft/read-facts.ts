import { type Check, InvariantViolated } from 'decoraft/internal/testing';

/**
 * Checks that the read index of a leader covers everything known to be committed when the read was requested
 * (thesis §6.4). Clients notice a violation only if one sees a newer write and another reads stale data
 * afterwards.
 */
export function readFacts(): Check {
  let committed = 0;
  /** Commit index at the time of each request, by requester and request number. */
  const commitAtRequest = new Map<string, number>();
  return {
    stepped: ({ raft: { status } }) => void (committed = Math.max(committed, status?.commit ?? 0)),
    sent: (message) => {
      if (message.kind === 'read-index-request') {
        const key = `${message.from}/${message.context}`;
        // Request numbers restart after a node restarts, while responses to earlier requests may still be in
        // flight.
        commitAtRequest.set(key, Math.min(commitAtRequest.get(key) ?? Infinity, committed));
      }
      if (message.kind !== 'read-index-response') return;
      const { context, from, index, term, to } = message;
      const minIndex = commitAtRequest.get(`${to}/${context}`) ?? 0;
      if (index >= minIndex) return;
      const finding = `${from} in term ${term} sent read index ${index} to ${to}, but entry ${minIndex} was committed`;
      throw new InvariantViolated({
        fact: 'linearizable-reads',
        finding,
        nodes: [from, to],
        indexes: [index, minIndex],
      });
    },
  };
}
