import type { Mutation } from '../mutation.js';

/** Reads and leases: C35 to C38. */
export const READS: readonly Mutation[] = [
  {
    name: 'a read is served without confirmation by a quorum',
    point: 'C35',
    theme: 'reads',
    file: 'packages/decoraft/src/raft/reads.ts',
    find: 'readRounds.findIndex(({ sequence }) => sequence > proven)',
    replace: 'readRounds.findIndex(({ sequence }) => sequence > proven + 1_000_000)',
  },
  {
    name: 'a read begins before the first commit of the term',
    point: 'C35',
    theme: 'tied',
    file: 'packages/decoraft/src/raft/reads.ts',
    find: "if (role !== 'leader' || waitingReads.length === 0 || log.committed < termStartIndex) return false;",
    replace:
      "if (role !== 'leader' || waitingReads.length === 0 || log.committed < 0 * termStartIndex) return false;",
  },
  {
    name: 'a session read ignores the last index that its client saw',
    point: 'C36',
    theme: 'elections',
    file: 'packages/decoraft/src/host/services/query-service.ts',
    find: '  return replica.appliedIndex >= minIndex;\n',
    replace: '  return replica.appliedIndex >= 0 * minIndex;\n',
  },
  {
    name: 'a read does not wait until its index is applied',
    point: 'C36',
    theme: 'tied',
    file: 'packages/decoraft/src/host/node/linearizable-reads.ts',
    find: '    await this.waitApplied(await confirmed, caller);\n',
    replace: '    await confirmed;\n',
  },
  {
    name: 'a lease lasts two election timeouts',
    point: 'C37',
    theme: 'leases',
    file: 'packages/decoraft/src/raft/lease.ts',
    find: '  return electionTicks - 2 - Math.ceil(electionTicks / 10);\n',
    replace: '  return electionTicks * 2;\n',
  },
  {
    name: 'a lease is renewed without confirmation by a quorum',
    point: 'C37',
    theme: 'leases',
    file: 'packages/decoraft/src/raft/lease.ts',
    find: 'leaseRounds.findLast(({ sequence }) => sequence <= proven)',
    replace: 'leaseRounds.findLast(({ sequence }) => sequence <= proven + 1_000_000)',
  },
  {
    name: 'followers that are refused by their leader disregard its lease',
    point: 'C37',
    theme: 'firewalls',
    file: 'packages/decoraft/src/raft/failover.ts',
    find: "  if (readOnlyOption === 'lease') return;\n",
    replace: "  if (readOnlyOption === 'lease') state.voteSuppressionTicks = 0;\n",
  },
  {
    name: 'a lease stays valid during a leadership transfer',
    point: 'C38',
    theme: 'leases',
    file: 'packages/decoraft/src/raft/lease.ts',
    find: "if (settings.readOnlyOption !== 'lease' || leaseRevoked || leadTransferee !== NO_NODE) return false;",
    replace: "if (settings.readOnlyOption !== 'lease') return false;",
  },
];
