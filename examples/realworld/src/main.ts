import { serve } from '@hono/node-server';
import { connect } from 'decoraft/client';
import { createSecret, startNode } from 'decoraft/server';
import { createApi } from './api/index.js';
import { machines } from './generated/server.js';

// Without a lasting secret, users must log in again after each start.
const secret = process.env['DECORAFT_SECRET'] ?? createSecret();
const peers = { a: '127.0.0.1:2160' };
await startNode({ id: 'a', peers, secret, dataDir: './data/realworld', machines });
const cluster = await connect([peers.a], { secret });

serve({ fetch: createApi(cluster, secret).fetch, hostname: '127.0.0.1', port: 3000 }, () =>
  console.log('The API is at http://127.0.0.1:3000/api. Stop it with Ctrl+C.'),
);
