/** Node process of the benchmarks in this folder. */
import { Queues, RateLimits, ReplicatedMap, ReplicatedSet, ResultStore } from '@decoraft/collections';
import { createFunctionService, entities, startNode } from 'decoraft/server';
import { getHeapStatistics } from 'node:v8';
import { Customers, Journal, Note, Purchase, Reminder, Till } from './generated/operations.js';

process.env['NODE_ENV'] ??= 'production';
if (!process.env['DECORAFT_SECRET']) process.env['DECORAFT_INSECURE'] ??= 'true';
const [id = '', dataDir = '', peers = '', more = '{}'] = process.argv.slice(2);

export interface NodeStatus {
  readonly term: number;
  readonly isLeader: boolean;
  readonly appliedIndex: number;
  readonly snapshotIndex: number;
  readonly heapMB: number;
  readonly residentMB: number;
  readonly cpuMs: number;
}

const node = await startNode({
  id,
  dataDir,
  peers: JSON.parse(peers) as Record<string, string>,
  machines: {
    customers: new Customers(),
    map: new ReplicatedMap(),
    set: new ReplicatedSet(),
    queues: new Queues(),
    store: new ResultStore(),
    limits: new RateLimits(),
    purchases: entities(Purchase),
    reminders: entities(Reminder),
    journals: entities(Journal),
    notes: entities(Note),
  },
  services: {
    till: new Till(),
    bench: createFunctionService({
      split: (): Promise<unknown> => node.splitGroup('main'),
      takeSnapshot: (): Promise<number> => node.raft.takeSnapshot(),
      status: (): NodeStatus => ({
        term: node.raft.status?.term ?? 0,
        isLeader: node.raft.isLeader,
        appliedIndex: node.raft.appliedIndex,
        snapshotIndex: node.raft.log?.snapshot()?.index ?? 0,
        heapMB: getHeapStatistics().used_heap_size / 1e6,
        residentMB: process.memoryUsage.rss() / 1e6,
        cpuMs: (process.cpuUsage().user + process.cpuUsage().system) / 1_000,
      }),
    }),
  },
  ...(JSON.parse(more) as object),
});
