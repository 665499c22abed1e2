/** A node of `main.ts`, with default quotas. Its secret comes from the environment. */
import { Counter, ReplicatedMap } from '@decoraft/collections';
import { entities, startNode } from 'decoraft/server';
import { Profiles } from '../../test/rpc/security/generated/operations.js';
import { Hoard, Pile } from '../../test/rpc/security/hoard.js';

process.env['NODE_ENV'] ??= 'production';
process.env['DECORAFT_TEST_UNRELEASED'] = 'true';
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
