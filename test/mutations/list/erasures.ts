import type { Mutation } from '../mutation.js';

const SOURCES = 'packages/decoraft/src';
const test = 'test/erasure/erase.slow.test.ts';

export const ERASURES: readonly Mutation[] = [
  {
    name: 'erasure: the rows of an entity stay',
    test,
    file: `${SOURCES}/state-machine/features/erasure/feature.ts`,
    find: 'tables.destroy({ ...store.machine, key });',
    replace: 'void tables;',
  },
  {
    name: 'erasure: a restore erases the new data of a user who has returned',
    test,
    file: `${SOURCES}/replay/erase-again.ts`,
    find: 'erasures.memory.getTimeMs(fingerprint) < timeMs',
    replace: 'erasures.memory.getTimeMs(fingerprint) <= timeMs',
  },
];
