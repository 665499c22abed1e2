import type { Mutation } from '../mutation.js';

const SOURCES = 'packages/decoraft/src';
const test = 'test/host/verification/healing.test.ts';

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
];
