/** A server of Hocuspocus with its default settings. Arguments: its port, the port of Redis, the URL of PostgreSQL. */
import { Database } from '@hocuspocus/extension-database';
import { Redis } from '@hocuspocus/extension-redis';
import { Server } from '@hocuspocus/server';
import pg from 'pg';

const [port, redisPort, connectionString] = process.argv.slice(2);
const pool = new pg.Pool({ connectionString });
await pool.query('CREATE TABLE IF NOT EXISTS documents (name text PRIMARY KEY, state bytea)');
const database = new Database({
  fetch: async ({ documentName }) =>
    (await pool.query('SELECT state FROM documents WHERE name = $1', [documentName])).rows[0]?.state ?? null,
  store: ({ documentName, state }) =>
    pool.query('INSERT INTO documents VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET state = $2', [
      documentName,
      state,
    ]),
});
const extensions = [new Redis({ host: '127.0.0.1', port: Number(redisPort) }), database];
await new Server({ address: '127.0.0.1', port: Number(port), quiet: true, extensions }).listen();
