import type { Mutation } from '../mutation.js';

const FEATURES = 'packages/decoraft/src/state-machine/features';
const FOLDER = 'packages/decoraft/src/state-machine/replica/tables';

export const TABLES: readonly Mutation[] = [
  {
    name: 'tables: a command that runs again keeps the rows of its first attempt',
    file: `${FOLDER}/call-tables.ts`,
    find: 'this.#draft = undefined;',
    replace: '',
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
    file: `${FOLDER}/rewrite.ts`,
    find: 'if (hasReachedEnd && head.failedBehaviour === 0)',
    replace: 'if (head.failedBehaviour === 0)',
    test: 'test/tables/upgrades.test.ts',
  },
  {
    name: 'tables: a row migrates twice',
    file: `${FOLDER}/table-rows.ts`,
    find: 'Math.max(row.version, this.head?.version ?? 0)',
    replace: 'this.head?.version ?? 0',
    test: 'test/tables/upgrades.test.ts',
  },
  {
    name: 'tables: a range shows rows that its command has deleted',
    file: `${FOLDER}/overlay.ts`,
    find: 'if (!this.changes.has(key)) {',
    replace: 'if (key) {',
    test: 'test/tables/sqlite.slow.test.ts',
  },
  {
    name: 'tables: the garbage of a table includes its new rows',
    file: `${FOLDER}/table-store.ts`,
    find: 'gapStart = toPrefixRange(gapEnd).to;',
    replace: 'gapStart = gapEnd;',
    test: 'test/tables/tables.test.ts',
  },
  {
    name: 'tables: a filter that is undefined selects every row',
    file: 'packages/decoraft/src/base/selection.ts',
    find: 'checkFilters(place, selection, filters);',
    replace: '',
    test: 'test/tables/tables.test.ts',
  },
  {
    name: 'tables: a page lacks the row at its end cursor',
    file: 'packages/decoraft/src/rows/ordered-keys.ts',
    find: 'if (through !== undefined) raise(base + through);',
    replace: "if (through !== undefined) raise(base + through + ' ');",
    test: 'test/tables/tables.test.ts',
  },
  {
    name: 'tables: an index takes long strings with the same start for equal',
    file: 'packages/decoraft/src/rows/ordered-keys.ts',
    find: 'JSON.stringify(text)));',
    replace: 'JSON.stringify(text.length)));',
    test: 'test/tables/upgrades.test.ts',
  },
  {
    name: 'tables: a live list shows a page that has outgrown its limit',
    file: 'packages/react/src/live-list.ts',
    find: 'if (value && isComplete(page, value)) page.complete = value;',
    replace: 'if (value) page.complete = value;',
    test: 'test/web/live-list.test.ts',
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
