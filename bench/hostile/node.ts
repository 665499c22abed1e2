/** A node of `main.ts`, with default quotas. Its secret comes from the environment. */
import { Counter, ReplicatedMap } from '@decoraft/collections';
import { entities, startNode } from 'decoraft/server';
import { Hoard, Pile, Profiles } from './generated/operations.js';

process.env['NODE_ENV'] ??= 'production';
const [id = '', dataDir = '', peers = ''] = process.argv.slice(2);

await startNode({
  id,
  dataDir,
  peers: JSON.parse(peers) as Record<string, string>,
  machines: {
    profiles: new Profiles(),
    map: new ReplicatedMap(),
    orders: new Counter(),
    hoards: entities(Hoard),
    pile: new Pile(),
  },
  http: true,
});
