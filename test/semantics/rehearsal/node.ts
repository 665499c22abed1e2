/** One node of the rehearsal: `node.ts current|next ID DATA_DIR PEERS OPTIONS`. */
import type { NodeOptions } from 'decoraft/server';
import { addVersion, NEXT } from '../next-version.js';
import { start } from '../recording.js';

const [release, id = '', dataDir = '', peers = '', options = ''] = process.argv.slice(2);
if (release === 'next') addVersion(NEXT);
await start({
  id,
  dataDir,
  peers: JSON.parse(peers) as Record<string, string>,
  handleSignals: true,
  logger: { log: (level, message) => console.log(level, message) },
  ...(JSON.parse(options) as Partial<NodeOptions>),
});
