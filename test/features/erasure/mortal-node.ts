/**
 * A node of `kills.process.test.ts`. It sends itself SIGKILL when its group `main` reaches a step for which
 * the test has left a file, such as `kills/leader-erased`. A signal from outside would miss such short steps.
 */
import { readFileSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';
import { nodeDisk } from 'decoraft/internal/storage';
import { createFunctionService, type NodeOptions, startNode } from 'decoraft/server';
import { createCode } from './code.js';

export type Step =
  | 'erased'
  | 'uploading'
  | 'segment-begun'
  | 'rows-rewritten'
  | 'snapshot-written'
  | 'log-compacted';

export type Replicas = ReturnType<typeof describeReplicas>;

const [id = '', dataDir = '', peers = '', more = ''] = process.argv.slice(2);

function maybeDie(step: Step): void {
  try {
    // Only one node can delete the file.
    unlinkSync(join(dataDir, '../kills', `${node.raft.isLeader ? 'leader' : 'follower'}-${step}`));
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === 'ENOENT') return;
    throw thrown;
  }
  process.kill(process.pid, 'SIGKILL');
}

const listReplicas = () => [node.raft, ...node.groups.values()];

function describeReplicas() {
  return listReplicas().map(({ group, groupStatus, replica }) => ({
    group,
    index: replica.appliedIndex,
    hasDiverged: groupStatus.meters.hasDiverged,
    state: Buffer.from(replica.snapshot()).toString('latin1'),
  }));
}

async function takeSnapshots(): Promise<void> {
  for (const replica of listReplicas()) await replica.takeSnapshot();
}

async function split(): Promise<void> {
  await node.splitGroup('main');
}

const node: Awaited<ReturnType<typeof startNode>> = await startNode({
  ...createCode(),
  ...(JSON.parse(more) as Partial<NodeOptions>),
  id,
  dataDir,
  peers: JSON.parse(peers) as Record<string, string>,
  services: { drill: createFunctionService({ describeReplicas, split, takeSnapshots }) },
});

const { replica } = node.raft;
const { onErased } = replica.options;
replica.listen({
  onErased(entity) {
    if (!entity) maybeDie('erased');
    onErased?.(entity);
  },
});

const history = node.raft.log!.history!;
const beginSegment = history.beginSegment.bind(history);
history.beginSegment = async () => {
  await beginSegment();
  maybeDie('segment-begun');
};

const outdateSnapshot = history.outdateSnapshot.bind(history);
history.outdateSnapshot = () => {
  maybeDie('rows-rewritten');
  outdateSnapshot();
};

const finishPurge = history.finishPurge.bind(history);
history.finishPurge = (record) => {
  maybeDie('log-compacted');
  return finishPurge(record);
};

// These two kills leave a whole snapshot under a temporary name.
const rename = nodeDisk.rename.bind(nodeDisk);
nodeDisk.rename = (from, to) => {
  if (from === join(dataDir, 'snapshot.tmp')) maybeDie('snapshot-written');
  const isUpload = from.includes('/backup/main/');
  if (isUpload && readFileSync(from).includes('-reply')) maybeDie('uploading');
  return rename(from, to);
};
