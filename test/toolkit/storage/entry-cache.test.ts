import { getStatistics } from 'decoraft/internal/storage';
import { SimulatedDisk } from 'decoraft/internal/storage/simulated';
import { durableStorage } from 'decoraft/parts';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Board } from '../state-machine/commands/message-limits/board.machine.js';
import { BoardClient } from '../state-machine/commands/message-limits/generated/board.client.js';
import '../state-machine/commands/message-limits/generated/operations.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

const IDS = ['a', 'b', 'c'];
const TEXT_BYTES = 100_000;

let cluster: VirtualCluster;
let board: BoardClient;
let leader: string;
let followers: string[];

beforeEach(async () => {
  cluster = await VirtualCluster.start(
    {},
    {
      machines: () => ({ board: new Board() }),
      getStorage: (_, clock) =>
        durableStorage('/data', { disk: new SimulatedDisk().forProcess(), segmentBytes: 1 << 20, clock }),
    },
  );
  leader = await cluster.leader();
  followers = IDS.filter((id) => id !== leader);
  board = new BoardClient(await cluster.connect(), 'board');
});

afterEach(() => cluster.close());

async function write(count: number): Promise<void> {
  for (let at = 0; at < count; at++) await cluster.during(board.put('x'.repeat(TEXT_BYTES)));
  await cluster.pass(500);
}

const countCached = (id: string): number =>
  Math.floor(getStatistics(cluster.node(id).log!)!.cachedBytes / TEXT_BYTES);

it('nodes keep few entries in memory that all members have', async () => {
  await write(10);
  expect(IDS.map(countCached)).toEqual([2, 2, 2]);
});

it('a leader keeps the entries that a member lacks, and its successor reads them from the disk', async () => {
  const [absent = '', successor = ''] = followers;
  await cluster.stopNode(absent);
  await write(10);
  expect([leader, successor].map(countCached)).toEqual([10, 2]);

  await cluster.stopNode(leader);
  await cluster.startNode(absent);
  await write(1);

  expect(cluster.node(absent).stateHash).toBe(cluster.node(successor).stateHash);
});
