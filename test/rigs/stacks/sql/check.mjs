/** Compares `decoraft sql` with a real PostgreSQL. `RECORD=1` saves the answers of PostgreSQL for the test in CI. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { FIELDS, KEYS, QUERIES, startSpecimens } from '../../../features/dump/specimens.js';
import { startPostgres } from '../postgres-server.mjs';
import { createReader } from '../reader.mjs';

const ANSWERS = new URL('../../../features/dump/postgresql-answers.json', import.meta.url);

const reader = await createReader('docs/copies/dump.md', { ports: [5432] });

const quote = (text) => `'${text.replaceAll("'", "''")}'`;

function toPlain(_key, value) {
  if (value instanceof Map) return Object.fromEntries(value);
  return typeof value === 'bigint' ? String(value) : value;
}

/** Starts from the original value, so that a mistake of the dump cannot reach both sides. */
function toLiteral(value, type) {
  if (value === null || value === undefined) return 'null';
  if (type === 'jsonb') return quote(JSON.stringify(value, toPlain));
  if (type === 'bytea') return quote(`\\x${Buffer.from(value).toString('hex')}`);
  if (type.endsWith('[]'))
    return `array[${[...value].map((item) => toLiteral(item, 'text')).join()}]::${type}`;
  return quote(value instanceof Date ? value.toISOString() : String(value));
}

async function psql(statements) {
  reader.save('query.sql', statements);
  return (await reader.run('psql -XAtq -v ON_ERROR_STOP=1 -f query.sql')).replace(/\n$/, '');
}

async function fillPostgres() {
  const columns = Object.entries({ _key: ['text', ...KEYS], _row: FIELDS.whole, ...FIELDS });
  const rows = KEYS.map((_, at) => columns.map(([, [type, ...values]]) => toLiteral(values[at], type)));
  await psql(`
    create table specimens_traits (${columns.map(([name, [type]]) => `${name} ${type}`).join()});
    insert into specimens_traits values ${rows.map((row) => `(${row.join()})`).join()};
    create table specimens as select _key from specimens_traits;`);
}

void test('filters, sums, sorts and joins give the answers of PostgreSQL, for every type of field', async (context) => {
  await startPostgres(reader);
  await fillPostgres();
  const specimens = await startSpecimens();
  context.after(() => specimens.close());
  const ours = {};
  const theirs = {};
  for (const query of QUERIES) {
    theirs[query.name] = await psql(query.theirs);
    ours[query.name] = await specimens.sql(query.ours).then((row) => JSON.parse(row).answer, String);
  }
  if (process.env.RECORD) writeFileSync(ANSWERS, `${JSON.stringify(theirs, undefined, 2)}\n`);
  assert.deepEqual(ours, theirs);
  assert.deepEqual(JSON.parse(readFileSync(ANSWERS, 'utf8')), theirs);
});
