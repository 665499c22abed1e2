/**
 * `npm run bench -- login [USERS]`: the requests of Better Auth with 1,000 users, and again with 20,000. Each user has
 * a session. The node runs in this process, with a disk. Passwords are not hashed.
 */
import { authMachines, decoraftAdapter } from '@decoraft/better-auth/server';
import { betterAuth } from 'better-auth';
import { admin } from 'better-auth/plugins';
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePeers } from '../../test/support/node-process.js';
import { median } from '../support/quantiles.js';

const ROUNDS = 21;
const BATCH = 50;

process.env['NODE_ENV'] = 'production';
const dataDir = mkdtempSync(join(tmpdir(), 'decoraft-login-'));
const peers = await freePeers(['a']);
const node = await startNode({ id: 'a', peers, dataDir, machines: authMachines, insecure: true });
const cluster = await connect([node.address]);
const auth = betterAuth({
  baseURL: 'http://127.0.0.1',
  secret: crypto.randomUUID(),
  database: decoraftAdapter(cluster),
  emailAndPassword: { enabled: true, password: { hash: async (text) => text, verify: async () => true } },
  plugins: [admin({ defaultRole: 'admin' })],
});
const { adapter } = await auth.$context;
const body = { name: 'Ada', email: 'ada@example.org', password: 'correct horse' };
const response = await auth.api.signUpEmail({ body, asResponse: true });
const headers = { cookie: response.headers.getSetCookie().join('; ') };
const listUsers = (query: object) => auth.api.listUsers({ headers, query: { limit: 20, ...query } });

const requests = {
  'sign up': () => auth.api.signUpEmail({ body: { ...body, email: `${crypto.randomUUID()}@example.org` } }),
  'sign in': () => auth.api.signInEmail({ body }),
  'check a session': () => auth.api.getSession({ headers }),
  'list the newest 20 users': () => listUsers({ sortBy: 'createdAt', sortDirection: 'desc' }),
  'list 20 users of a role, by name': () =>
    listUsers({ filterField: 'role', filterValue: 'user', sortBy: 'name' }),
  'search the start of an address': () => listUsers({ searchValue: 'u777@', searchOperator: 'starts_with' }),
  'search within an address': () => listUsers({ searchValue: 'u777@', searchOperator: 'contains' }),
};

async function addUser(name: string): Promise<void> {
  const user = await adapter.create({
    model: 'user',
    data: { name, email: `${name}@example.org`, role: 'user' },
  });
  const expiresAt = new Date(Date.now() + 86_400_000);
  await adapter.create({
    model: 'session',
    data: { userId: user['id'], token: name, expiresAt, updatedAt: new Date() },
  });
}

let users = 0;
for (const target of [1_000, Number(process.argv[2] ?? 20_000)]) {
  for (; users < target; users += BATCH)
    await Promise.all(Array.from({ length: BATCH }, (_, at) => addUser(`u${users + at}`)));
  console.log(`${users} users, median in ms:`);
  for (const [name, request] of Object.entries(requests)) {
    const timesMs: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      const startMs = performance.now();
      await request();
      timesMs.push(performance.now() - startMs);
    }
    console.log(`  ${name}: ${median(timesMs).toFixed(1)}`);
  }
}
await cluster.close();
await node.close();
rmSync(dataDir, { recursive: true });
