/** A node of `transfers.ts`. Takes the version of its build, then the arguments of a `NodeProcess`. */
import { entities, startNode } from 'decoraft/server';
import { CentWallet } from './cent-wallet.js';
import { Wallet } from './generated/operations.js';

const [version, id = '', dataDir = '', peers = ''] = process.argv.slice(2);

await startNode({
  id,
  dataDir,
  peers: JSON.parse(peers) as Record<string, string>,
  machines: { wallets: version === '1' ? entities(Wallet) : entities(CentWallet) },
  placement: {},
});
