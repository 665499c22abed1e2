/** A node of `transfers.ts`. Takes the arguments of a `NodeProcess`. */
import { entities, startNode } from 'decoraft/server';
import { Wallet } from './generated/operations.js';

const [id = '', dataDir = '', peers = ''] = process.argv.slice(2);

await startNode({
  id,
  dataDir,
  peers: JSON.parse(peers) as Record<string, string>,
  machines: { wallets: entities(Wallet) },
  placement: {},
});
