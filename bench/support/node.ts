/** The default node of `withNodes`: the key-value example's machine, and a service with statistics. */
import { createFunctionService, startNode } from 'decoraft/server';
import { KeyValue } from '../../examples/key-value/src/generated/operations.js';

// As in production: development mode also watches queries, which costs time.
process.env['NODE_ENV'] ??= 'production';
process.env['DECORAFT_INSECURE'] ??= 'true';
const [id = '', dataDir = '', peers = '', more = '{}'] = process.argv.slice(2);

const node = await startNode({
  id,
  dataDir,
  peers: JSON.parse(peers) as Record<string, string>,
  machines: { users: new KeyValue() },
  services: {
    bench: createFunctionService({
      cpuMicroseconds: () => process.cpuUsage().user + process.cpuUsage().system,
      renewCertificates: (): Promise<void> => node.server.renewCertificates(),
      pid: () => process.pid,
      readRounds: () => node.raft.status?.readRounds ?? 0,
    }),
  },
  ...(JSON.parse(more) as object),
});
