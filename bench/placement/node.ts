/** Node process of `main.ts`. */
import { createFunctionService, entities, type NodeOptions, startNode } from 'decoraft/server';
import { KeyValue } from '../../examples/key-value/src/generated/operations.js';
import { Note, Room } from '../state/generated/operations.js';

process.env['NODE_ENV'] ??= 'production';
process.env['DECORAFT_INSECURE'] ??= 'true';
const [id = '', dataDir = '', peers = '', more = '{}'] = process.argv.slice(2);
const { hasEntities, placed, ...options } = JSON.parse(more) as Partial<NodeOptions> & {
  hasEntities?: boolean;
  placed?: number;
};

const describe = () => ({ machines: { users: new KeyValue() } });
const describeEntities = () => ({ machines: { notes: entities(Note), rooms: entities(Room) } });
const createGroups = (count: number) =>
  Object.fromEntries(
    Array.from({ length: count }, (_, at) => [`g${at}`, hasEntities ? describeEntities : describe]),
  );

const node = await startNode({
  id,
  dataDir,
  peers: JSON.parse(peers) as Record<string, string>,
  ...describe(),
  ...(placed !== undefined && { groups: createGroups(placed) }),
  services: {
    bench: createFunctionService({
      split: (): Promise<unknown> => node.splitGroup('g0'),
      measure: (): unknown => {
        const groups = [...node.groups.values()].slice(1);
        const { system, user } = process.cpuUsage();
        return {
          cpuMs: (user + system) / 1_000,
          replicas: groups.length,
          led: groups.filter((raft) => raft.isLeader).map((raft) => raft.group),
          terms: groups.reduce((sum, raft) => sum + raft.term, 0),
        };
      },
    }),
  },
  ...options,
});
