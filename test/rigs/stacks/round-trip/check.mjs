import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ROOT } from '../../../../scripts/workspace.mjs';
import { startPostgres } from '../postgres-server.mjs';
import { createReader } from '../reader.mjs';

const EXAMPLE = 'examples/realworld';
const PASSWORD = 'correct horse';
const TEXTS = [
  `it's "quoted"`,
  'C:\\new\\u0000\\',
  'a\n\\.\r\nb\t\n',
  '\\N',
  'NULL',
  "'=1",
  '{é,🦀}\u0001\u0002\u2028',
];

const reader = await createReader('examples/realworld/postgresql.md', { ports: [2160, 3000, 5432] });

/** Copies the built example into the reader's clone, and gives it free ports. */
function copyExample() {
  for (const name of ['package.json', 'dist'])
    cpSync(join(ROOT, EXAMPLE, name), join(reader.cwd, EXAMPLE, name), { recursive: true });
  const path = `${EXAMPLE}/dist/main.js`;
  const code = reader.read(path).replaceAll(/\b(?:2160|3000)\b/g, (port) => String(reader.port(port)));
  reader.save(path, code);
}

async function startExample(heading) {
  const [server] = (await reader.follow(heading)).servers;
  await server.waitFor(/The API is at/);
  return server;
}

async function call(method, path, token, body) {
  const headers = token ? { authorization: `Token ${token}` } : {};
  const request = { method, headers, body: JSON.stringify(body) };
  const response = await fetch(`http://127.0.0.1:${reader.port(3000)}/api${path}`, request);
  const text = await response.text();
  assert.ok(response.ok, `${method} ${path} failed: ${text}`);
  return JSON.parse(text);
}

/** Adds a user, an article, a comment and a favourite for each text. */
async function addData() {
  for (const [at, text] of TEXTS.entries()) {
    const account = { username: `user${at}`, email: `user${at}@example.org`, password: PASSWORD };
    const { token } = (await call('POST', '/users', undefined, { user: account })).user;
    await call('PUT', '/user', token, { user: { bio: text, image: at % 2 ? text : null } });
    for (let other = 0; other < at; other++) await call('POST', `/profiles/user${other}/follow`, token);
    const article = { title: `Raft ${text}`, description: text, body: text, tagList: TEXTS.slice(0, at) };
    const { slug } = (await call('POST', '/articles', token, { article })).article;
    await call('POST', `/articles/${slug}/comments`, token, { comment: { body: text } });
    await call('POST', `/articles/${slug}/favorite`, token);
  }
}

/** Logs in, and reads the lists that depend on indexes. */
async function readLists() {
  const user = { email: 'user3@example.org', password: PASSWORD };
  const { token } = (await call('POST', '/users/login', undefined, { user })).user;
  const paths = ['/articles/feed', '/articles?favorited=user1', '/search?text=raft', '/tags'];
  return Promise.all(paths.map((path) => call('GET', path, token)));
}

/** Returns the manifest without its time, and the rows of all tables but the positions, which follow the clock. */
function readDump(folder) {
  const { timeMs: _timeMs, ...manifest } = JSON.parse(reader.read(`${folder}/manifest.json`));
  const tables = manifest.tables.filter(({ name }) => name !== '_positions');
  const rows = tables.map(({ name }) => {
    const lines = reader.read(`${folder}/${name}.jsonl`).split('\n');
    return lines.filter(Boolean).map((line) => JSON.parse(line));
  });
  return { manifest, rows };
}

void test('the data of RealWorld returns unchanged from typed tables in PostgreSQL', async () => {
  copyExample();
  await startPostgres(reader);
  // PostgreSQL writes times with the offset of this zone, which the import must apply.
  reader.env.PGTZ = 'Asia/Kolkata';
  const source = await startExample('Start the example');
  await addData();
  const lists = await readLists();

  await reader.follow('Load a dump into PostgreSQL', 'Write the tables to files');
  for (const [table, column] of Object.entries({ users: 'bio', articles: 'body', comments: 'body' })) {
    const texts = await reader.run(`psql -XAtc 'SELECT json_agg(${column}) FROM ${table}'`);
    assert.deepEqual(new Set(JSON.parse(texts)), new Set(TEXTS));
  }

  await source.kill('SIGINT');
  await startExample('Start an empty cluster');
  assert.equal((await call('GET', '/articles')).articlesCount, 0);
  await reader.follow('Import the files');
  assert.deepEqual(readDump('second'), readDump('first'));
  assert.deepEqual(await readLists(), lists);
});
