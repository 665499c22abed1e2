/** `node.js ID DIRECTORY PEERS OPTIONS`, with the last two as JSON. */
import { Files, type NodeOptions, startNode } from 'decoraft/server';
import { groups, machines, membership } from './code.js';
import { services } from './generated/server.js';

const [id = '', dataDir = '', peers = '', options = ''] = process.argv.slice(2);

await startNode({
  id,
  dataDir,
  peers: JSON.parse(peers) as Record<string, string>,
  machines,
  groups,
  membership,
  services: { ...services, files: new Files({ directory: `${dataDir}-files` }) },
  http: true,
  ...(JSON.parse(options) as Partial<NodeOptions>),
});
