/** One node of the board example, with the arguments of `NodeProcess`. */
import { entities, startNode } from 'decoraft/server';
import { Board } from '../../examples/board/dist/generated/operations.js';

const [id, dataDir, peers, more] = process.argv.slice(2);
await startNode({
  id,
  dataDir,
  peers: JSON.parse(peers),
  machines: { boards: entities(Board) },
  ...JSON.parse(more),
});
