export const pages = ['docs/data/coming-from.md'];

export const setUp = { theirs: () => ({}), ours: () => ({}) };

export const scenarios = [
  {
    rows: [
      'a table, a row | a table, a document | a class, an entity; or a table inside an entity',
      'a transaction | a mutation | a @cmd method',
      'SELECT | a query | a @qry method',
      'JOIN | ctx.db.get in a query | ref in a query',
      'CREATE INDEX | .index() | @index',
      'a GIN index on an array | a table of pairs | an index with keys',
      'UNIQUE | a check in the mutation | unique: true',
      'count(*) | the aggregate component | countPrefix',
      'ON DELETE CASCADE | a loop in the mutation | sendEach',
      'WHERE | .filter() | where in a query',
      'row-level security | a check in each function | an access rule',
      'LISTEN and NOTIFY | reactive queries | events and live queries',
      'a table of jobs | the scheduler, actions | timers, queues and workflows',
      'ALTER TABLE | a migration function | migrate',
    ],
    reason: 'These rows only translate names. The pages that they link to are executed.',
  },
];
