import type { Mutation } from '../mutation.js';

const CALLS = 'packages/decoraft/src/state-machine/replica/calls';
const test = 'test/access/nodes.test.ts';

/** One user reaches what belongs to another. */
export const USERS: readonly Mutation[] = [
  {
    name: 'a nearly full node turns the message of a user into a dead letter',
    test: 'test/space/users.test.ts',
    file: 'packages/decoraft/src/state-machine/replica/group-ledger.ts',
    find: '{ ...need, room: null }',
    replace: 'need',
  },
  {
    name: 'the message of a user still waits when the node has room again',
    test: 'test/space/users.test.ts',
    file: 'packages/decoraft/src/host/duties/space-quota.ts',
    find: 'if (node.isLeader) this.#retryWaitingForRoom(node);',
    replace: '',
  },
  {
    name: 'a low limit on messages stops the run of a user',
    test: 'test/space/users.test.ts',
    file: 'packages/decoraft/src/state-machine/replica/group-ledger.ts',
    find: 'return mustFinish ?',
    replace: 'return false ?',
  },
  {
    name: 'the entries of a user cost no loggedBytes',
    test: 'test/limits/logged-bytes.slow.test.ts',
    file: 'packages/decoraft/src/host/node/proposer.ts',
    find: 'countLogged(FRAME_BYTES + data.length, cause)',
    replace: 'countLogged(FRAME_BYTES, cause)',
  },
  {
    name: 'accepted work does not wait for loggedBytes',
    test: 'test/limits/logged-bytes.slow.test.ts',
    file: 'packages/decoraft/src/rpc/security/quotas.ts',
    find: '+ costMs / ACCEPTED_SHARE',
    replace: '+ 0 / ACCEPTED_SHARE',
  },
  {
    name: 'debts: the messages of other users overtake a waiting one',
    focus: 'crowded',
    test: 'test/messages/room.test.ts',
    file: 'packages/decoraft/src/state-machine/semantics/version-7.ts',
    find: 'keepsOrder: true',
    replace: 'keepsOrder: false',
  },
  {
    name: 'debts: a light message waits like any other',
    test: 'test/messages/room.test.ts',
    file: 'packages/decoraft/src/state-machine/semantics/version-7.ts',
    find: 'lightMessage: 3',
    replace: 'lightMessage: 2',
  },
  {
    name: 'debts: other parts ignore them',
    test: 'test/security/backlogs.test.ts',
    file: 'packages/decoraft/src/state-machine/replica/group-ledger.ts',
    find: 'return remote > toAllowance(need)',
    replace: 'return remote < 0',
  },
  {
    name: 'slow hosts: a user pays for the elapsed time',
    test: 'test/limits/ordinary-users.slow.test.ts',
    file: 'packages/decoraft/src/rpc/security/work-timer.ts',
    find: 'this.#clock.cpuMs?.() ?? timeMs',
    replace: 'timeMs',
  },
  {
    name: 'slow hosts: a timer keeps the shortened limit',
    test: 'test/containment/scenarios.test.ts',
    file: 'packages/decoraft/src/host/containment/containment.ts',
    find: 'call.hasFullLimit ?',
    replace: 'false ?',
  },
  {
    name: 'a user piles up messages in another part',
    test: 'test/security/backlogs.test.ts',
    file: 'packages/decoraft/src/state-machine/features/split/backlogs.ts',
    find: 'Math.max(this.#getOwn(subject),',
    replace: 'Math.min(this.#getOwn(subject),',
  },
  {
    name: 'two parts that are full for a user wait for each other',
    test: 'test/security/backlogs.test.ts',
    file: 'packages/decoraft/src/state-machine/replica/group-ledger.ts',
    find: 'if (claim.isReplacement && (debts || ownership.hasNeighbours)) return undefined;',
    replace: '',
  },
  {
    name: 'a rule of access does not see commands',
    test,
    file: `${CALLS}/run-command.ts`,
    find: "position.principal && position.cause === 'client'",
    replace: "position.principal && position.cause === 'session-end'",
  },
  {
    name: 'a subscriber keeps its stream when it loses access',
    test,
    file: `${CALLS}/run-command.ts`,
    find: 'guard.changed(machine);',
    replace: '',
  },
  {
    name: 'users share a live result that depends on the caller',
    test,
    file: `${CALLS}/live-queries.ts`,
    find: 'call.caller.wasRead ? getOwnId() : id',
    replace: 'id',
  },
  {
    name: 'a provider grants the roles of the cluster',
    test: 'packages/decoraft/test/rpc/security.test.ts',
    file: 'packages/decoraft/src/rpc/security/role-claims.ts',
    find: '!isReserved(name)',
    replace: "!isReserved('')",
  },
  {
    name: 'the seed of an entry is constant',
    test,
    file: 'packages/decoraft/src/host/node/proposer.ts',
    find: 'ports.random,',
    replace: '() => 0 * ports.random(),',
  },
];
