import { type Check, InvariantViolated } from 'decoraft/internal/testing';

/**
 * Checks that the core and its storage agree on the end of the log between events, when all output was
 * processed.
 */
export function storeFacts(): Check {
  return {
    stepped: ({ id, raft: { log, status } }) => {
      if (!log || !status || status.lastIndex === log.lastIndex()) return;
      const stored = log.lastIndex();
      const finding = `the log of ${id} ends at ${status.lastIndex}, but its store ends at ${stored}`;
      throw new InvariantViolated({
        fact: 'log-ends-where-its-store-ends',
        finding,
        nodes: [id],
        indexes: [stored],
      });
    },
  };
}
