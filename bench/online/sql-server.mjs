/**
 * `chores.machine.ts` by hand, with `ws` and PostgreSQL. After an edit, it reads the list and the members once, and
 * sends the list to each viewer. It has no TLS, tokens or quotas: the URL of a connection names its user and squad.
 */
import { createServer } from 'node:http';
import { Pool } from 'pg';
import { WebSocketServer } from 'ws';

const SCHEMA = `
  CREATE TABLE teammates (id text PRIMARY KEY, name text);
  CREATE TABLE squads (key text PRIMARY KEY, members text[]);
  CREATE TABLE chores (key text PRIMARY KEY, squad text, text text, stamp int, author text);
  CREATE INDEX ON chores (squad, stamp);`;
const STATEMENTS = {
  create: `WITH squad AS (INSERT INTO squads VALUES ($1, $2))
    INSERT INTO teammates SELECT id, upper(id) FROM unnest($2::text[]) id`,
  write: `INSERT INTO chores SELECT $3, key, $4, $5, $2 FROM squads WHERE key = $1 AND $2 = ANY (members)
    ON CONFLICT (key) DO UPDATE SET text = $4, stamp = $5, author = $2 WHERE chores.stamp <= $5`,
  read: `SELECT to_json(members) AS members, (SELECT json_agg(latest) FROM (
      SELECT key, text, stamp, author, name FROM chores JOIN teammates ON id = author
      WHERE squad = $1 ORDER BY stamp DESC LIMIT 50) latest) AS chores
    FROM squads WHERE key = $1`,
};

const [address, connectionString] = process.argv.slice(2);
const pool = new Pool({ connectionString, idleTimeoutMillis: 0 });
const run = (name, ...values) => pool.query({ name, text: STATEMENTS[name], values });
const viewersBySquad = new Map();

async function sendLists(squad, viewers) {
  if (viewers.length === 0) return;
  const [{ chores, members }] = (await run('read', squad)).rows;
  const admitted = new Set(members);
  const shared = Buffer.from(JSON.stringify({ list: chores }));
  for (const { socket, user, view } of viewers) {
    if (!admitted.has(user)) continue;
    const own = view === 'personal' && chores.map((chore) => ({ ...chore, isOwn: chore.author === user }));
    socket.send(own ? JSON.stringify({ list: own }) : shared);
  }
}

const methods = {
  async create({ squad }, users) {
    viewersBySquad.set(squad, []);
    await run('create', squad, users);
  },
  async write({ squad, user }, { key, stamp, text }) {
    await run('write', squad, user, key, text, stamp);
    await sendLists(squad, viewersBySquad.get(squad));
  },
  async watch(page, view) {
    const viewer = { ...page, view };
    viewersBySquad.get(page.squad).push(viewer);
    await sendLists(page.squad, [viewer]);
  },
};

await pool.query(SCHEMA);
const { hostname, port } = new URL(`http://${address}`);
const server = createServer((_, response) => response.end('ready')).listen(Number(port), hostname);
new WebSocketServer({ server }).on('connection', (socket, { url }) => {
  const [, squad, user] = url.split('/');
  socket.on('message', (message) => {
    const { id, input, method } = JSON.parse(message);
    void methods[method]({ socket, squad, user }, input).then(() => socket.send(JSON.stringify({ id })));
  });
});
