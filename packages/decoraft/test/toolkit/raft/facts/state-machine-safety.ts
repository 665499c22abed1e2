import type { Entry } from '../../../../src/toolkit/raft/index.js';
import { entryAt } from '../support/memory-log.js';
import type { Server } from '../support/server.js';
import { type Fact, assertFact } from './fact.js';

/**
 * Committed entries are never lost or changed, no two servers apply different entries at one index, and every
 * leader has all committed entries (figure 3: state machine safety, leader completeness).
 */
export function stateMachineSafety(): Fact {
  const committed: Entry[] = [];
  return {
    taken: (server) => {
      const { id, log, status } = server;
      for (let at: number = log.firstIndex(); at <= Math.min(status.commit, log.lastIndex()); at++) {
        const entry = entryAt(log.content, at);
        assertFact(entry !== undefined, `${id} has entry ${at}, which it considers committed`);
        const known = committed[at] ?? entry;
        assertFact(known.term === entry.term && known.data === entry.data, `${id} has committed entry ${at}`);
        committed[at] = known;
      }
      checkApplied(server, committed);
      if (status.role !== 'leader') return;
      for (let at: number = log.firstIndex(); at < committed.length; at++) {
        const entry = committed[at];
        // A leader that does not know of a later term cannot have the entries committed in it.
        if (!entry || entry.term > status.term) break;
        const own = entryAt(log.content, at);
        assertFact(own?.term === entry.term && own.data === entry.data, `leader ${id} has entry ${at}`);
      }
    },
  };
}

function checkApplied({ applied, id, log }: Server, committed: readonly Entry[]): void {
  const first = applied[0]?.index ?? 0;
  for (const [at, entry] of applied.entries()) {
    assertFact(entry.index === first + at, `${id} applies every entry once and in order, at ${entry.index}`);
    assertFact(
      committed[entry.index]?.data === entry.data,
      `${id} applies the committed entry at ${entry.index}`,
    );
    if (entry.index <= (log.disk.compacted?.index ?? 0)) continue;
    const durable = entryAt(log.disk, entry.index);
    assertFact(durable?.data === entry.data, `${id} applies entry ${entry.index} only after it is durable`);
  }
}
