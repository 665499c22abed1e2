import { type Fact, assertFact } from './fact.js';

/**
 * A read includes every entry that any server knew to be committed when the read was requested (thesis §6.4).
 */
export function linearizableReads(): Fact {
  const min = new Map<number, number>();
  return {
    readRequested: (_server, context, servers) => {
      min.set(context, Math.max(...servers.map(({ status }) => status.commit)));
    },
    taken: ({ id, reads }) => {
      for (const { context, index } of reads) {
        const needed = min.get(context);
        assertFact(needed !== undefined, `read ${context} of ${id} was requested`);
        assertFact(index >= needed, `read ${context} of ${id} at ${index} sees entry ${needed}`);
      }
    },
  };
}
