import { ReplicatedMap } from '@decoraft/collections';
import { createFunctionService, Files, startNode } from 'decoraft/server';

const [id, dataDir, peers] = process.argv.slice(2);
await startNode({
  id,
  dataDir,
  peers: JSON.parse(peers),
  machines: { map: new ReplicatedMap() },
  services: {
    files: new Files({ directory: `${dataDir}-files` }),
    process: createFunctionService({ getId: () => process.pid }),
  },
});
