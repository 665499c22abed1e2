import type { Mutation } from '../mutation.js';

const SOURCE = 'packages/decoraft/src/state-machine';
const test = 'test/upgrades/rollback.slow.test.ts';

/** Switches back to an earlier release. */
export const ROLLBACKS: readonly Mutation[] = [
  {
    name: 'after a rollback, the newer class resets its new field',
    test,
    file: `${SOURCE}/replica/machines/versioned-machine.ts`,
    find: '(field) => ignoredFields.includes(field)',
    replace: '() => false',
  },
  {
    name: 'after a rollback, the group returns to the bad release',
    test,
    file: `${SOURCE}/replica/machines/release-history.ts`,
    find: 'id === code?.id && release === code.release',
    replace: 'false',
  },
  {
    name: 'after a rollback, a message of the bad release blocks its queue',
    test,
    file: `${SOURCE}/features/split/messages.ts`,
    find: 'mayBeOlder && !isWithdrawn &&',
    replace: 'mayBeOlder &&',
  },
];
