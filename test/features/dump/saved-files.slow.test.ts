/** A file that a spreadsheet or an editor has saved imports as a clean one does, or is refused with its cause. */
import { DuckDBInstance } from '@duckdb/node-api';
import { StateMachine } from 'decoraft';
import { machineId } from 'decoraft/internal/protocol';
import { defineOperations } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import * as fc from 'fast-check';
import { writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { scaled, SEED } from '../../support/seeds.js';
import { decoraft, startCluster, useWorkspace, workspace } from './support.js';

class Song extends StateMachine {
  title = '';
  price = null;
  added = null;
}
const FIELDS = { title: 'string', price: 'number | null', added: 'Date | null' };
defineOperations(Song, 'machine Song', { state: { fields: FIELDS } });

useWorkspace();

async function start() {
  const { node } = await startCluster(() => ({ machines: { songs: entities(Song) } }));
  return {
    count: () => node.raft.replica.entities.stores.get(machineId('songs'))?.status.count ?? 0,
    read: (key: string) => node.raft.replica.machines.inspect(machineId('songs'))!.readFields(key),
  };
}

const load = (...source: string[]): Promise<string> =>
  decoraft('import --into songs --key id --overwrite', ...source);

const SONGS = [
  { title: "'Til Dawn", price: 1.125, added: new Date('2024-11-25') },
  { title: "Zoë Rollin'", price: 0.5, added: null },
];
const CLEAN = "id,title,price,added\n1,'Til Dawn,1.125,2024-11-25\n2,Zoë Rollin',0.5,\n";

it('reads each dialect as the clean file, with and without a query', async () => {
  const { count, read } = await start();
  const others = ['1', '2'].map((id) => JSON.stringify({ id, title: '?', price: 0, added: '2000-01-01' }));
  workspace.write('others.jsonl', others.join('\n'));
  const objects = SONGS.map((song, at) => ({ id: at + 1, ...song }));
  const files = {
    'semicolons.csv': `\uFEFF${CLEAN.replaceAll(',', ';').replaceAll('\n', '\r\n')}`,
    'tabs.tsv': CLEAN.replaceAll(',', '\t'),
    'mac.csv': CLEAN.replaceAll(',', '|').replaceAll('\n', '\r'),
    'capitals.csv': CLEAN.replace(/.*/, (header) => header.toUpperCase()),
    'cleared.csv': `\n,\n${CLEAN.replace('\n2', '\n  \n,,,\n\n2')},,,\n"","","",""\n`,
    'unnamed.csv': CLEAN.replaceAll('\n', ',,\n'),
    'typed.csv': "title, id, price , added\n'Til Dawn, 1, 1.125 , 2024-11-25\nZoë Rollin',   2,0.5, \n",
    'quoted.csv': CLEAN.replaceAll(/.+/g, (line) => `"${line.replaceAll(',', '","')}"`),
    'title=all/notepad.json': `\uFEFF${JSON.stringify(objects, undefined, 2).replaceAll('\n', '\r\n')}`,
  };
  for (const [name, text] of Object.entries(files)) workspace.write(name, text);
  const database = await DuckDBInstance.create();
  const connection = await database.connect();
  const rows = `read_csv('${workspace.path('tabs.tsv')}', quote = '')`;
  await connection.run(`copy (from ${rows}) to '${workspace.path('title=all/export.parquet')}'`);
  connection.closeSync();
  database.closeSync();

  const names = [...Object.keys(files), 'title=all/export.parquet'];
  const queries = names.filter((name) => !name.endsWith('.csv')).map((name) => `--sql=from '${name}'`);
  for (const source of [...names, ...queries]) {
    await load('others.jsonl');
    expect(`${await load(source)} from ${source}`).toBe(`songs: 2 replaced\n from ${source}`);
    expect([read('1'), read('2')]).toEqual(SONGS);
  }
  expect(count()).toBe(2);
});

it('stores nothing of a file whose meaning is in doubt, and names the line, the value and the fix', async () => {
  const { count } = await start();
  for (const [text, problem] of [
    ['Our songs,\n,\nid,title\n1,hush\n', /a.csv:1: id: is missing.*found are "Our songs".*remove any title/],
    [
      '\nOur songs\nid,title\n1,hush\n',
      /a.csv:3: .*2 cells, and the header in line 2 has 1.*"Our songs".*any title/,
    ],
    ['1,Dawn\n', /a.csv:1: id: is missing.*found are "1", "Dawn"/],
    ['', /a.csv is empty/],
    ['id,name\n1,hush\n', /a.csv:1: name: there is no such field.*found are "id", "name"/],
    ['id,title,Title\n1,hush,b\n', /a.csv:1: two columns have the name title/],
    ['id,title,\n1,a,\n2,b,hush\n', /a.csv:1: column2: there is no such field/],
    ['id,title\n1,a\nid,title\n2,b\n', /a.csv:3: the row repeats the header/],
    ['id,price\n1,2\n2,3.5\nTotal,5.5\n', /a.csv:4: the row "Total" adds up the rows above it; remove it/],
    ['id,title\n1,a\n,hush\n', /a.csv:3: id: is empty/],
    ['id,title\n1.0,a\n2.0,b\n', /a.csv:3: id: all keys end with .0, as "2.0" does.*csv_texts/],
    ['id,title,added\n\n1,"a\r\n\nb",\n,,\n2,c,01/02/2024\n', /a.csv:7: added: "01\/02\/2024" .*YYYY-MM-DD/],
    ['id,price\n1,"1,25"\n', /a.csv:2: price: "1,25" must be a number.*decimal point/],
    ['id;price\n1;7\n2;1.234\n', /a.csv:3: price: the point in "1.234" may separate thousands.*1.2340/],
    ['id\ttitle\n1\ta\n2\t\\N\n', /a.csv:3: title: \\N may stand for NULL.*format csv.*csv_texts/],
    ['id\ttitle\n1\t"hush\n2\tb"\n', /a.csv:2: cell 2 begins with a quote/],
    ['id,title\n1,\\N\n', /a.csv:2: title: \\N may stand for NULL/],
    ['id\ttitle\n1\thush\\nb\\\\c\n', /a.csv:2: title: a backslash may begin an escape.*format csv/],
    ["id,title\n1,a\n2,'=hush\n", /a.csv:3: title: the first apostrophe.*csv_unescaped.*csv_texts/],
    ['id,title\n1,"a\nb"\n2\n3,hush\n', /a.csv:4: .*the row has 1 cell, and the header in line 1 has 2/],
    ['id,title\n1,a\n2,"hush\n3,c\n', /a.csv:3: .*stray quote/],
    ['id,title\n1,"hush" b\n2,c\n', /a.csv:2: .*stray quote/],
    [`id,title\n1,${'hush'.repeat(600_000)}\n2,c\n`, /a.csv:2: .*exceeds 2 MB/],
    ['id, title\n1,  "hush"\n', /a.csv:2: several spaces precede a quote/],
    [Buffer.from('id,title\n1,a\n2,Zoë\n', 'latin1'), /a.csv.*must be a complete file in UTF-8/],
    [Buffer.from('\uFEFFid,title\r\n1,a\r\n', 'utf16le'), /a.csv.*must be a complete file in UTF-8/],
  ] as const) {
    writeFileSync(workspace.path('a.csv'), text);
    const output = await load('a.csv');
    expect(output).toMatch(problem);
    expect(output).toMatch(/^1: (?!.*hush)/s);
  }
  expect(count()).toBe(0);
});

it('names what keeps a file from being JSON Lines', async () => {
  await start();
  for (const [name, text, problem] of [
    ['a.jsonl', '[{"id":1}]', 'an array the ending .json'],
    ['a.jsonl', '{"id":1},\n{"id":2}', 'remove the comma'],
    ['a.jsonl', '{"id":1}\r{"id":2}', 'carriage return'],
    ['a.jsonl', '{"ID":1}', 'The columns found are "ID"'],
    ['a.jsonl', '{"id":1,"added":45621}', 'added: "45621" must be a Date'],
    [
      'a.jsonl',
      '{"id":{"$oid":"65f1"}}',
      'id: has a value in the Extended JSON of MongoDB, with $oid; export',
    ],
    ['a.jsonl', '{"id":1,"price":{"$numberLong":"5"}}', 'mongoexport --type=csv'],
    ['a.txt', 'id,title', 'CSV the ending .csv'],
    ['a.xlsx', 'PK', 'save its sheet as CSV'],
  ] as const) {
    workspace.write(name, text);
    expect(await load(name)).toContain(problem);
  }
});

it('accepts the remedies that its refusals name', async () => {
  const { read } = await start();
  workspace.write('a.csv', 'id;price;added\n1;1.234;25.11.2024\n');
  expect(await load("--sql=from 'a.csv'")).toMatch(/^1: .*a.csv:2: price: the point.*csv_texts\('a.csv'\)/);
  expect(await load("--sql=from read_csv('a.csv', delim = ';')")).toMatch(/^2: .*can lose rows.*csv_texts/s);
  const columns =
    "id, translate(price, ',.', '.') as price, strptime(added, ['%d.%m.%y', '%d.%m.%Y'])::date as added";
  await load(`--sql=select ${columns} from csv_texts('a.csv')`);
  expect(read('1')).toMatchObject({ price: 1234, added: new Date('2024-11-25') });

  workspace.write('a.csv', 'id; title;price\n1; 1.234;1.2340\n2; " a; ";1.235\ntotal; b;9\n');
  expect(await load('a.csv')).toBe('songs: 2 created, 1 replaced\n');
  expect([read('1'), read('2')]).toMatchObject([
    { title: '1.234', price: 1.234 },
    { title: ' a; ', price: 1.235 },
  ]);
});

it('keeps or removes an escape as the query says, and keeps backslashes that are no escapes', async () => {
  const { read } = await start();
  const readTitles = () => ['1', '2'].map((key) => read(key)!['title']);
  workspace.write('a.csv', "id,title\n1,'=1\n2,\\N\n");
  await load("--sql=from csv_texts('a.csv')");
  expect(readTitles()).toEqual(["'=1", '\\N']);
  await load("--sql=from csv_unescaped('a.csv')");
  expect(readTitles()).toEqual(['=1', '\\N']);

  workspace.write('a.tsv', 'id\ttitle\n1\tC:\\new\\Songs\n2\t"\\N"\n');
  await load('a.tsv', '--tsv-quotes=csv');
  expect(readTitles()).toEqual(['C:\\new\\Songs', '\\N']);
});

it.each(['a.tsv', "--sql=from 'a.tsv'", "--sql=from csv_texts('a.tsv')"])(
  'refuses a quoted cell of TSV, and accepts both remedies: %s',
  async (source) => {
    const { count, read } = await start();
    const titles = ['12" single', '"Heroes"', '""', '"a ""b"""'];
    const readTitles = () => titles.map((_, at) => read(String(at))!['title']);
    workspace.write('a.tsv', `id\ttitle\n${titles.map((title, at) => `${at}\t${title}\n`).join('')}`);
    expect(await load(source)).toMatch(
      /^1: .*a.tsv:3: cell 2 begins with a quote.*--tsv-quotes text.*--tsv-quotes csv/,
    );
    expect(count()).toBe(0);
    await load(source, '--tsv-quotes=text');
    expect(readTitles()).toEqual(titles);
    await load(source, '--tsv-quotes=csv');
    expect(readTitles()).toEqual(['12" single', 'Heroes', '', 'a "b"']);
  },
);

it('reads TSV whose quotes are text, also if they are unbalanced or in its only column', async () => {
  const { read } = await start();
  workspace.write('a.tsv', 'id\ttitle\n1\t"Dawn\n2\tDusk"\n3\t"Noon" live\n4\t\n');
  expect(await load('a.tsv')).toContain('a.tsv:2: cell 2 begins with a quote');
  await load('a.tsv', '--tsv-quotes=text');
  expect(['1', '2', '3', '4'].map((key) => read(key)!['title'])).toEqual([
    '"Dawn',
    'Dusk"',
    '"Noon" live',
    '',
  ]);

  workspace.write('a.tsv', 'id\n"a, b"\n');
  expect(await load('a.tsv')).toContain('a.tsv:2: cell 1 begins with a quote');
  await load('a.tsv', '--tsv-quotes=text');
  expect(read('"a, b"')).toBeDefined();

  workspace.write('a.tsv', 'id\ttitle\n1\t"Dawn"\n2\t\\N\n');
  expect(await load('a.tsv', '--tsv-quotes=text')).toContain('a.tsv:3: title: \\N may stand for NULL');
});

it('reads all files of a pattern, if they have the same columns', async () => {
  const { read } = await start();
  workspace.write('part1.csv', 'id,title\n1,Dawn\n');
  workspace.write('part2.csv', 'Title;ID\nDusk;2\n');
  await load("--sql=from 'part*.csv'");
  expect([read('1'), read('2')]).toMatchObject([{ title: 'Dawn' }, { title: 'Dusk' }]);
  workspace.write('part3.csv', 'id\n3\n');
  expect(await load("--sql=from 'part*.csv'")).toContain('part3.csv:1: the header differs from part1.csv:1');
  workspace.write('part3.csv', `id,title\n3\n${'4,a\n'.repeat(200_000)}`);
  expect(await load("--sql=from 'part*.csv'")).toContain('part3.csv:2: this is not valid CSV');
});

it('prints a text that begins like a formula with an apostrophe, and leaves numbers and JSON alone', async () => {
  await start();
  const query = `select '=1+1' as "@a", '-5' as b, '''=8' as c, '''t Zand' as d, 'x;=1' as e, -5 as f,
    -9007199254740993 as g, -0.12345678901234567890 as h, '-1'::json as i`;
  expect(await decoraft('sql --csv', query)).toBe(
    `'@a,b,c,d,e,f,g,h,i\n'=1+1,'-5,''=8,'t Zand,"x;=1",-5,-9007199254740993,-0.12345678901234567890,-1\n`,
  );
  expect(JSON.parse(await decoraft('sql --json', query))).toMatchObject({ '@a': '=1+1', c: "'=8" });
});

it('imports each text that it has printed as CSV, and prints none as a formula', async () => {
  const unit = fc.oneof(
    { weight: 9, arbitrary: fc.constantFrom(...Array.from(`'''=+-@＝\t\r\n\0 ",;|#\\1a\uFEFF`)) },
    fc.string({ unit: 'binary', minLength: 1, maxLength: 1 }),
  );
  // DuckDB's library drops a byte order mark at the start of each text that it returns.
  const texts = fc.string({ unit, maxLength: 6 }).filter((text) => !text.startsWith('\uFEFF'));
  const titles = await fc.sample(texts, { numRuns: scaled(500), seed: SEED });
  const rows = titles.map((title, at) => ({ _key: `@${at}`, title }));
  workspace.write('songs.jsonl', rows.map((row) => JSON.stringify(row)).join('\n'));
  await start();
  await decoraft('import songs.jsonl');
  const csv = await decoraft('sql --csv', 'select title, _key from songs');
  const cells = csv.match(/"(?:[^"]|"")*"|[^,\n]+/g)!;
  expect(cells.filter((cell) => /^"?(?:[\t\r\n]|\s*[=+\-@＝])/.test(cell))).toEqual([]);

  workspace.write('songs.csv', csv);
  const { read } = await start();
  for (const source of ['songs.csv', "--sql=from 'songs.csv'"])
    expect(await decoraft('import --into songs', source)).toMatch(/^1: .*csv_unescaped\('songs.csv'\)/s);
  const unescaped = "--sql=from csv_unescaped('songs.csv')";
  expect(await decoraft('import --into songs', unescaped)).toMatch(/^songs: [\d,]+ created\n$/);
  expect(rows.map(({ _key }) => read(_key)!['title'])).toEqual(titles);
});
