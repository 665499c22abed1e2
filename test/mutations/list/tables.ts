import type { Mutation } from '../mutation.js';

const FEATURES = 'packages/decoraft/src/state-machine/features';
const FOLDER = 'packages/decoraft/src/state-machine/replica/tables';

export const TABLES: readonly Mutation[] = [
  {
    name: 'tables: a command that runs again keeps the rows of its first attempt',
    file: `${FOLDER}/call-tables.ts`,
    find: '= [undefined, [], 0];',
    replace: '= [this.#draft, [], 0];',
    test: 'test/tables/tables.test.ts',
  },
  {
    name: 'tables: the rows of a migrated Map are stored again by each command',
    file: `${FOLDER}/call-tables.ts`,
    find: 'initialRows.delete(instance);',
    replace: '',
    test: 'test/tables/upgrades.test.ts',
  },
  {
    name: 'tables: the sweep of entities loses the rows of a migrated Map',
    file: `${FEATURES}/entities/entity-store.ts`,
    find: 'tables?.commit();',
    replace: 'void tables;',
    test: 'test/tables/upgrades.test.ts',
  },
  {
    name: 'tables: a live query misses the clearing of its table',
    file: `${FOLDER}/draft.ts`,
    find: 'this.rows.set(toTablePrefix(this.owner, head), undefined);',
    replace: 'void toTablePrefix;',
    test: 'test/tables/tables.test.ts',
  },
  {
    name: 'tables: an index of a table answers after the first step of its build',
    file: `${FOLDER}/table-rows.ts`,
    find: 'if (used < limit && head.failedBehaviour === 0)',
    replace: 'if (head.failedBehaviour === 0)',
    test: 'test/tables/upgrades.test.ts',
  },
  {
    name: 'tables: a row migrates twice',
    file: `${FOLDER}/table-rows.ts`,
    find: 'Math.max(row.version, this.#head!.version)',
    replace: 'this.#head!.version',
    test: 'test/tables/upgrades.test.ts',
  },
  {
    name: 'tables: a range shows rows that its command has deleted',
    file: `${FOLDER}/overlay.ts`,
    find: 'if (!isChanged) yield row;',
    replace: 'yield row;',
    test: 'test/tables/sqlite.slow.test.ts',
  },
  {
    name: 'tables: the garbage of a table includes its new rows',
    file: `${FOLDER}/table-store.ts`,
    find: 'from = toPrefixRange(to).to;',
    replace: 'from = to;',
    test: 'test/tables/tables.test.ts',
  },
  {
    name: 'tables: rows count towards no quota',
    file: `${FEATURES}/entities/entity-instances.ts`,
    find: 'metered?.verify(changed?.bytes);',
    replace: 'metered?.verify(changed && 0);',
    test: 'test/tables/tables.test.ts',
  },
  {
    name: 'tables: a split misses the changes of rows that it has sent',
    file: `${FEATURES}/split/table-mover.ts`,
    find: 'if (isSent && row',
    replace: 'if (!isSent && row',
    test: 'test/tables/split.test.ts',
  },
  {
    name: 'tables: a second attempt of a split keeps the rows of the first',
    file: `${FEATURES}/split/split.ts`,
    find: 'this.tables.removeSome(0) || ',
    replace: '',
    test: 'test/tables/split.test.ts',
  },
];
