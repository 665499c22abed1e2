import type { RaftStatus } from '../../../../src/toolkit/raft/index.js';
import { type Fact, assertFact } from './fact.js';

/** Term, commit and applied index of a running server never decrease; applied ≤ commit ≤ last index. */
export function monotony(): Fact {
  const before = new Map<string, RaftStatus>();
  return {
    stepped: ({ id, incarnation, status }) => {
      const life = `${id} in life ${incarnation}`;
      assertFact(status.commit <= status.lastIndex, `the commit index of ${life} is within its log`);
      assertFact(status.applied <= status.commit, `what ${life} applied is committed`);
      const earlier = before.get(life);
      if (earlier) {
        assertFact(earlier.term <= status.term, `the term of ${life} never decreases`);
        assertFact(earlier.commit <= status.commit, `the commit index of ${life} never decreases`);
        assertFact(earlier.applied <= status.applied, `the applied index of ${life} never decreases`);
      }
      before.set(life, status);
    },
  };
}
