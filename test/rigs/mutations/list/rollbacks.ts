import type { Mutation } from '../mutation.js';

const SOURCE = 'packages/decoraft/src/toolkit/state-machine';
const test = 'test/toolkit/state-machine/upgrades/rollback.slow.test.ts';
const APPLICATION = 'test/toolkit/state-machine/upgrades/application.test.ts';

/** Switches back to an earlier release. */
export const ROLLBACKS: readonly Mutation[] = [
  {
    name: 'after a rollback, the newer class resets its new field',
    test,
    file: `${SOURCE}/machines/versioned-machine.ts`,
    find: '(field) => ignoredFields.includes(field)',
    replace: '() => false',
  },
  {
    name: 'a new part keeps a migration that its root has cancelled',
    test: 'test/toolkit/state-machine/indexes/parts.test.ts',
    file: `${SOURCE}/replica/upgrades.ts`,
    find: 'isReady ? current : allowed',
    replace: 'isReady ? current : current',
  },
  {
    name: 'a new part keeps a migration that has failed in its root',
    test,
    title: 'for a split after a failed switch',
    file: 'packages/decoraft/src/features/split/feature.ts',
    find: 'return isAhead || ',
    replace: 'return ',
  },
  {
    name: 'a new part keeps an index whose build has failed in its root',
    test: 'test/toolkit/state-machine/indexes/parts.test.ts',
    file: 'packages/decoraft/src/features/split/feature.ts',
    find: ' || own.release > other.release',
    replace: '',
  },
  {
    name: 'after a rollback, the group returns to the bad release',
    test,
    file: `${SOURCE}/machines/machine-versions.ts`,
    find: 'id === code?.id && release === code.release',
    replace: 'false',
  },
  {
    name: 'after a rollback, a message of the bad release blocks its queue',
    test,
    file: 'packages/decoraft/src/features/split/messages.ts',
    find: 'mayBeOlder && !isWithdrawn &&',
    replace: 'mayBeOlder &&',
  },
  {
    name: 'a rollback separates a caller from its receiver',
    focus: 'savers',
    test: APPLICATION,
    file: `${SOURCE}/features/rollback/plan.ts`,
    find: 'for (const { after, before } of changes) {',
    replace: 'for (const { after, before } of changes.slice(1)) {',
  },
  {
    name: 'a failed migration lets the other classes switch',
    focus: 'savers',
    test: APPLICATION,
    file: `${SOURCE}/replica/upgrades.ts`,
    find: 'this.#fail(release, result, index);',
    replace: 'this.#commit(release, prepared, index); this.#fail(release, result, index);',
  },
  {
    name: 'a class that is left over calls into another release',
    test: APPLICATION,
    file: `${SOURCE}/transaction/receivers.ts`,
    find: 'assertSameRelease(origin.machine, receiver);',
    replace: '',
  },
  {
    name: 'idle entities keep an old release in the heap',
    test: 'test/project/unloading.slow.test.ts',
    file: `${SOURCE}/store/entities/entity-instances.ts`,
    find: 'store.evictReplaced(limit)',
    replace: 'store.evictReplaced(0 * limit)',
  },
  {
    name: 'a candidate runs its own timer and the retry',
    file: 'packages/decoraft/src/features/repair/candidate.ts',
    find: 'args && !isStrayRetry',
    replace: 'args',
    test: 'test/features/repair/candidate.test.ts',
    title: 'does not make the candidate run it twice',
  },
  {
    name: 'a repair replaces a state that its plan has not shown',
    file: 'packages/decoraft/src/features/repair/repair.service.ts',
    find: 'if (refusal) return refusal;',
    replace: '',
    test: 'test/features/repair/command-line.slow.test.ts',
    title: 'lists the victims',
  },
  {
    name: 'a repair ignores an intervention',
    file: 'packages/cli/src/history/repair/group-repair.ts',
    find: 'if (doubtIndex === undefined) return undefined;',
    replace: 'if (doubtIndex !== -1) return undefined;',
    test: 'test/features/repair/command-line.slow.test.ts',
    title: 'lists the victims',
  },
];
