import type { Mutation } from '../mutation.js';

/** A list differs from its entities, or shows too much. */
export const INDEXES: readonly Mutation[] = [
  {
    name: 'indexes: an index responds before it is built',
    test: 'test/state-machine/indexes/builds.test.ts',
    file: 'packages/decoraft/src/state-machine/store/indexes/machine-indexes.ts',
    find: 'if (pending === 0) return',
    replace: 'if (pending >= 0) return',
  },
  {
    name: 'indexes: a page includes entities that have moved',
    test: 'test/state-machine/indexes/parts.test.ts',
    file: 'packages/decoraft/src/state-machine/store/indexes/open-index.ts',
    find: 'if (ownership.holds(store.id, entity))',
    replace: 'if (entity)',
  },
  {
    name: 'indexes: a page continues beyond the end that a part has read',
    test: 'test/state-machine/indexes/parts.test.ts',
    file: 'packages/decoraft/src/protocol/indexes.ts',
    find: 'compare(position, end) <= 0',
    replace: "position !== ''",
  },
  {
    name: 'indexes: a bound widens the prefix of a range',
    test: 'test/state-machine/indexes/lists.test.ts',
    file: 'packages/decoraft/src/rows/ordered-keys.ts',
    find: 'row > from ? row : from',
    replace: 'row',
  },
  {
    name: 'indexes: a live page skips the access rule of its index',
    test: 'test/state-machine/indexes/parts.test.ts',
    file: 'packages/decoraft/src/state-machine/replica/calls/run-query.ts',
    find: 'bound.read(args), principal)',
    replace: 'bound.read(args), undefined)',
  },
  {
    name: 'indexes: a refused command keeps its index entries',
    test: 'test/state-machine/indexes/parts.test.ts',
    file: 'packages/decoraft/src/state-machine/transaction/commit.ts',
    find: 'change.hasFinalFields = true;',
    replace:
      'change.hasFinalFields = true; if (record) record.stored.entity.header.entries = record.entries;',
  },
  {
    name: 'indexes: an entity that a new index cannot cover refuses all commands',
    test: 'test/state-machine/indexes/builds.test.ts',
    file: 'packages/decoraft/src/state-machine/store/indexes/machine-indexes.ts',
    find: 'if (stored === undefined || hadValidEntry) throw error;',
    replace: 'if (hadValidEntry !== null) throw error;',
  },
  {
    name: 'indexes: a command spoils an entity that a build has not reached',
    test: 'test/state-machine/indexes/builds.test.ts',
    file: 'packages/decoraft/src/state-machine/store/indexes/machine-indexes.ts',
    find: 'return isComplete ? stored :',
    replace: 'return isComplete !== null ? stored :',
  },
  {
    name: 'indexes: a live page fails while its index is built',
    test: 'test/state-machine/indexes/cluster.test.ts',
    file: 'packages/decoraft/src/client/reads/live-pages.ts',
    find: 'if (isBuilding(thrown))',
    replace: 'if (isBuilding(undefined))',
  },
];
