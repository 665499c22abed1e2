import type { Mutation } from '../mutation.js';

const SOURCES = 'packages/decoraft/src';
const test = 'test/host/verification/healing.test.ts';
const damageTest = 'test/host/verification/damage.test.ts';
const countTest = 'packages/decoraft/test/state-machine/divergence.test.ts';

export const VERIFICATION: readonly Mutation[] = [
  {
    name: 'verification: the digest is not compared',
    file: `${SOURCES}/host/verification/digest-check.ts`,
    find: 'this.#own[at]!.digest === firstRun.digest',
    replace: 'true',
    test,
    focus: 'digests',
  },
  {
    name: 'verification: the digest lacks the stored values',
    file: 'packages/decoraft/src/state-machine/replica/calls/protect-fields.ts',
    find: 'log.addWritesTo(digest)',
    replace: 'return',
    test: 'test/host/verification/digest.test.ts',
  },
  {
    name: 'verification: an idle leader does not log its digest',
    file: `${SOURCES}/host/verification/verification.ts`,
    find: 'value === this.#digestAtLastTick',
    replace: 'false',
    test,
  },
  {
    name: 'verification: a diverged node acts as the leader',
    file: `${SOURCES}/host/node/leadership.ts`,
    find: "role === 'leader' && this.#parts.hasDiverged()",
    replace: 'false',
    test,
  },
  {
    name: 'verification: copies have no pause',
    file: `${SOURCES}/host/verification/state-fetcher.ts`,
    find: 'this.#copyCount += 1;',
    replace: '',
    test,
  },
  {
    name: 'verification: a replay ignores the digests',
    file: `${SOURCES}/replay/replay.ts`,
    find: 'if (check) this.#verifyCalls(check);',
    replace: '',
    test,
  },
  {
    name: 'healing: a leader keeps its state against the majority',
    file: `${SOURCES}/host/verification/verification.ts`,
    find: 'nodes.includes(node.id) ||',
    replace: '(nodes.includes(node.id) && !this.firstRun) ||',
    test: damageTest,
  },
  {
    name: 'healing: the digests of a rejected leader still count',
    file: `${SOURCES}/host/verification/verification.ts`,
    find: 'this.#check.discard(since, index);',
    replace: '',
    test: damageTest,
  },
  {
    name: 'healing: a snapshot is copied without a comparison',
    file: `${SOURCES}/host/verification/copy-guard.ts`,
    find: '!this.#isCompared(index, recipient)',
    replace: 'false',
    test: damageTest,
  },
  {
    name: 'healing: a disputed state is copied',
    file: `${SOURCES}/host/verification/copy-guard.ts`,
    find: 'if (dispute)',
    replace: 'if (dispute && false)',
    test: damageTest,
  },
  {
    name: 'healing: a recipient votes for its copy',
    file: `${SOURCES}/host/snapshots/divergence.ts`,
    find: '.filter((id) => id !== recipient)',
    replace: '',
    test: damageTest,
  },
  {
    name: 'healing: a backup takes a snapshot without approval',
    file: `${SOURCES}/server/backup/backup.ts`,
    find: 'await node.copyGuard.approve(snapshot.index);',
    replace: '',
    test: damageTest,
  },
  {
    name: 'healing: the continuous backup uploads without approval',
    file: `${SOURCES}/archive/uploader.ts`,
    find: 'await source.approveSnapshot(stored.index);',
    replace: '',
    test: damageTest,
  },
  {
    name: 'healing: a restart forgets a dispute',
    file: `${SOURCES}/state-machine/features/checks/divergence.ts`,
    find: 'new Comparisons(data?.head)',
    replace: 'new Comparisons()',
    test: countTest,
  },
  {
    name: 'healing: a later majority decides a dispute',
    file: `${SOURCES}/state-machine/features/checks/comparisons.ts`,
    find: 'if (this.dispute) break;',
    replace: '',
    test: countTest,
  },
  {
    name: 'healing: a majority with other calls outvotes the first run',
    file: `${SOURCES}/state-machine/features/checks/comparisons.ts`,
    find: '(report) => report.digest === digest',
    replace: '() => true',
    test: countTest,
  },
  {
    name: 'healing: accept takes the elected node',
    file: `${SOURCES}/host/services/accept-state.ts`,
    find: 'right.divergence!.rightIndex - left.divergence!.rightIndex',
    replace: '0',
    test,
  },
];
