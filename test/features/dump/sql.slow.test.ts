/** `decoraft sql` keeps the meaning of every type of field. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { QUERIES, startSpecimens } from './specimens.js';

const ANSWERS = JSON.parse(readFileSync(join(import.meta.dirname, 'postgresql-answers.json'), 'utf8'));

let specimens: Awaited<ReturnType<typeof startSpecimens>>;

beforeAll(async () => void (specimens = await startSpecimens()));
afterAll(() => specimens.close());

it('filters, sums, sorts and joins like PostgreSQL', async () => {
  const columns = QUERIES.map(({ name, ours }) => `(${ours}) as "${name}"`);
  expect(JSON.parse(await specimens.sql(`select ${columns.join()}`))).toEqual(ANSWERS);
});

it.each([
  ['select _key from specimens where cents > 1000', '1'],
  ["select string_agg(_key, ' ' order by _row) from specimens_visits", '10 2 1 9'],
  ["select count(address.bank.cents + prices['tea']) from copies_traits where 'a' = any(tags)", '0'],
  [
    "select whole, wide, extreme, bytes, maybe from specimens_traits where _key = '1'",
    '10,18446744073709551617,NaN,/wA=,',
  ],
  [
    "select amounts, prices from specimens_traits where _key = '1'",
    '"[10,""18446744073709551616""]","[[""tea"",1999]]"',
  ],
  [
    "select to_json(address.bank) from specimens_traits where _key = '2'",
    '"{""cents"":""1152921504606846985""}"',
  ],
  ["select interval 90 minute, timestamptz 'infinity'", '01:30:00,infinity'],
])('%s prints %s', async (query, row) => {
  expect((await specimens.sql(query, '--csv')).split('\n').slice(1)).toEqual([row]);
});

it('prints nested values as JSON, with a tag where the type leaves a doubt', async () => {
  const row = await specimens.sql(
    "select tree, extra, pair, either, due from specimens_traits where _key = '1'",
  );
  expect(JSON.parse(row)).toEqual({
    tree: { size: 10, twigs: [{ size: 20, twigs: [] }] },
    extra: { size: 10 },
    pair: ['a', 10],
    either: 10,
    due: { $date: '2026-03-01T10:00:00.001Z' },
  });
});

it.each([
  ['--json', 'copies.traits.jsonl'],
  ['--csv', 'copies.traits.csv'],
])('prints with %s what an import reads', async (format, file) => {
  const { cwd, decoraft, sql } = specimens;
  const select = (machine: string) => `select * from ${machine}_traits order by _key`;
  writeFileSync(join(cwd, file), await sql(select('specimens'), format));
  await decoraft('import', file, '--overwrite');
  expect(await decoraft('sql', '--json', select('copies'))).toBe(await sql(select('specimens')));
});
