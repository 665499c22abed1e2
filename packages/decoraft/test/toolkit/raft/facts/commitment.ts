import { termAt } from '../support/memory-log.js';
import type { Server } from '../support/server.js';
import { type Fact, assertFact } from './fact.js';
import { hasQuorum } from './quorums.js';

/**
 * A leader advances its commit index only to entries of its own term; older ones are committed with them
 * (§5.4.2, figure 8). These entries are durable on a majority of its configuration, in both halves of a joint
 * one (§6).
 */
export function commitment(): Fact {
  const first = new Map<string, number>();
  const latest = new Map<string, number>();
  const getName = ({ id, incarnation, status }: Server): string =>
    `${id} in term ${status.term} and life ${incarnation}`;
  return {
    stepped: (server, servers) => {
      const { commit, role } = server.status;
      if (role !== 'leader') return;
      const leadership = getName(server);
      const before = latest.get(leadership);
      if (before === undefined) first.set(leadership, commit);
      else if (commit > before) checkQuorum(server, servers);
      latest.set(leadership, commit);
    },
    taken: (server) => {
      const { id, log, status } = server;
      const before = first.get(getName(server)) ?? status.commit;
      if (status.role !== 'leader' || status.commit === before) return;
      assertFact(
        log.term(status.commit) === status.term,
        `leader ${id} commits entry ${status.commit} of its own term ${status.term}`,
      );
    },
  };
}

function checkQuorum({ id, status }: Server, servers: readonly Server[]): void {
  const { commit, configuration, term } = status;
  // Compacted entries were applied, so they were committed.
  const isDurableOn = (at: string): boolean => {
    const disk = servers.find((server) => server.id === at)?.log.disk;
    return disk !== undefined && (termAt(disk, commit) === term || (disk.compacted?.index ?? 0) > commit);
  };
  assertFact(
    hasQuorum(configuration, isDurableOn),
    `entry ${commit}, committed by ${id}, is durable on its majorities`,
  );
}
