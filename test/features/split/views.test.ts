import { Split } from 'decoraft/internal/features/split';
import { SLOT_COUNT } from 'decoraft/internal/protocol';
import { expect, it, onTestFinished } from 'vitest';
import { describePlacement } from '../../../packages/cli/src/cluster/describe-placement.js';
import { createDataBrowser } from '../../../packages/decoraft/dist/toolkit/dashboard/data-browser.js';
import { MOVES, SplitCluster } from './support.js';

it('status counts keys for the parent until its child has received them', () => {
  const common = {
    nodes: ['a'],
    joining: [],
    leaving: [],
    leader: 'a',
    diskBytes: 0,
    commandsPerSecond: 0,
    problems: [],
  };
  const createChild = (name: string, parent: string, from: number, isDone: boolean) => ({
    ...common,
    name,
    split: { parent, from, to: SLOT_COUNT, index: 0, isDone },
  });
  const groups = [
    { ...common, name: 'chat' },
    createChild('main--2', 'main', 0, true),
    createChild('main--3', 'main--2', SLOT_COUNT / 2, false),
  ];
  const lines = describePlacement({ groups, nodes: [] }, false).filter(Boolean);
  expect(lines.map((line) => line.replaceAll(/ {2,}/g, '|'))).toEqual([
    'GROUP|LEADER|NODES|MOVE|KEYS|DISK|COMMANDS/S',
    'chat|a|a|-|-|0 B|0',
    'main--2|a|a|-|100 %|0 B|0',
    'main--3|a|a|-|receiving 50 % from main--2|0 B|0',
    'main is split, and holds 0 % of its keys itself.',
    '3 placed groups: 0 moving, 0 without a leader.',
  ]);
});

it('the data browser of a child that is still importing names its parent', async () => {
  const cluster = await SplitCluster.create();
  onTestFinished(() => cluster.close());
  await cluster.during((await cluster.connectToRooms()).rooms.get(MOVES).post('hello'));
  const splitting = cluster.assembled('a').splitGroup('chat');
  const { replica } = await cluster.until('a replica has begun to import', () =>
    cluster
      .replicas('chat--2')
      .map((raft) => raft.groupStatus)
      .find((part) => !part.replica.get(Split).isReady && part.replica.get(Split).state.to > 0),
  );
  const browser = createDataBrowser(replica, cluster.clock);
  const pages = [[], ['rooms'], ['rooms', MOVES]].map(async (path) =>
    browser.page!({}, { path, after: undefined, search: '', limit: 50, nowMs: 0 }),
  );
  const facts = (await Promise.all(pages)).map((page) => page?.facts?.at(-1)?.value);
  expect(facts).toEqual([undefined, 'chat', 'Continue in the group chat']);
  await cluster.during(splitting);
});
