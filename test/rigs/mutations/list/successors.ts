import type { Mutation } from '../mutation.js';

const TOOLKIT = 'packages/decoraft/src/toolkit';
const test = 'test/toolkit/host/health/successors.slow.test.ts';
const MEMORY = 'test/toolkit/rpc/visitors/user-memory.test.ts';

/** The troubles that must stay with one node: a backlog, the memory of users, and a sleep. */
export const SUCCESSORS: readonly Mutation[] = [
  {
    name: 'successors: a hand-over ranks by the stored entries',
    test,
    title: 'the ready node takes over',
    focus: 'backlogs',
    file: `${TOOLKIT}/host/peers/raft-messages.ts`,
    find: 'return backlogMs > 0 ?',
    replace: 'return backlogMs < 0 ?',
  },
  {
    name: 'successors: a node that is catching up campaigns first',
    test,
    title: 'the ready node takes over',
    file: `${TOOLKIT}/raft/election.ts`,
    find: 'return hasBacklog || log',
    replace: 'return (hasBacklog && false) || log',
  },
  {
    name: 'successors: a node that is catching up keeps its priority',
    test,
    title: 'its priority',
    file: `${TOOLKIT}/raft/election.ts`,
    find: 'hasBacklog ? 0',
    replace: 'hasBacklog && false ? 0',
  },
  {
    name: 'successors: a leader that is catching up stays',
    test,
    title: 'only its log can win',
    file: `${TOOLKIT}/host/health/node-health.ts`,
    find: "(undefined, ['ready'])",
    replace: '(undefined, [])',
  },
  {
    name: 'memory: an evicted user evicts the next',
    test: MEMORY,
    title: 'stop evicting',
    file: `${TOOLKIT}/rpc/security/room.ts`,
    find: 'holder.mayEvict && ',
    replace: '',
  },
  {
    name: 'memory: a refused result is computed again and again',
    test: MEMORY,
    title: 'computed again',
    file: `${TOOLKIT}/host/services/refused-results.ts`,
    find: 'if (bytes < MIN_BYTES) return;',
    replace: 'if (bytes > -MIN_BYTES) return;',
  },
  {
    name: 'time: a wrong wall clock counts as a sleep',
    test: 'packages/decoraft/test/toolkit/host/boot-clock.test.ts',
    file: `${TOOLKIT}/host/common/boot-clock.ts`,
    find: 'Math.min(sleptMs, jumpMs)',
    replace: 'jumpMs',
  },
];
