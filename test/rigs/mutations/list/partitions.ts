import type { Mutation } from '../mutation.js';

const SOURCE = 'packages/decoraft/src';
const RULES = 'test/toolkit/state-machine/partitions/rules.test.ts';
const SPLIT = 'test/toolkit/state-machine/partitions/split.slow.test.ts';

export const PARTITIONS: readonly Mutation[] = [
  {
    name: 'partitions: a call leaves its partition',
    test: RULES,
    file: `${SOURCE}/toolkit/state-machine/transaction/nested-calls.ts`,
    find: 'assertReachesEntity(this.#frame, bound.machine, key);',
    replace: '',
  },
  {
    name: 'partitions: a join reads the index of another partition',
    test: RULES,
    file: `${SOURCE}/toolkit/state-machine/transaction/nested-calls.ts`,
    find: 'assertReachesIndex(this.#frame, bound, range.prefix);',
    replace: '',
  },
  {
    name: 'partitions: an entity takes an index key of another partition',
    test: RULES,
    file: `${SOURCE}/toolkit/state-machine/store/indexes/read-entry.ts`,
    find: 'isLocal && own.length > 0',
    replace: 'isLocal && own.length < 0',
  },
  {
    name: 'partitions: rows move by the hash of their whole key',
    test: RULES,
    file: `${SOURCE}/features/split/table-mover.ts`,
    find: 'this.#split.getRouting(id).isPartitioned ? ALL_SLOTS : child',
    replace: 'child',
  },
  {
    name: 'partitions: a purge deletes the rows of a partition that stays',
    test: RULES,
    file: `${SOURCE}/features/split/table-mover.ts`,
    find: 'slot > 0 && this.#split',
    replace: 'slot < 0 && this.#split',
  },
  {
    name: 'partitions: a split group changes the meaning of its keys',
    test: RULES,
    file: `${SOURCE}/toolkit/state-machine/replica/upgrades.ts`,
    find: 'active && isReady &&',
    replace: 'active && !isReady &&',
  },
  {
    name: 'partitions: a command overtakes one that has gone to the root',
    test: SPLIT,
    file: `${SOURCE}/toolkit/client/commands/command-executor.ts`,
    find: 'isHeld: () => this.#holdCount > 0',
    replace: 'isHeld: () => false',
  },
  {
    name: 'partitions: the wait for messages ends after one round',
    test: SPLIT,
    file: `${SOURCE}/toolkit/client/message-wait.ts`,
    find: 'added === addedBefore ||',
    replace: 'added !== addedBefore ||',
  },
  {
    name: 'partitions: a class of the root gets an ordinary slot',
    focus: 'teams',
    file: `${SOURCE}/features/split/split-group.ts`,
    find: 'routing.staysInRoot ? ROOT_SLOT :',
    replace: 'false ? ROOT_SLOT :',
  },
];
