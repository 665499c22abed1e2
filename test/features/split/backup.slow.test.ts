import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { machineId } from 'decoraft/internal/protocol';
import type { RaftService } from 'decoraft/parts';
import { restoreBackup, type RestoreOptions, startNode } from 'decoraft/server';
import { mkdtemp } from 'node:fs/promises';
import { Split } from 'decoraft/internal/features/split';
import { toProgram } from 'decoraft/internal/node';
import { describe, expect, it } from 'vitest';
import { Workspace } from '../../../packages/cli/test/command.js';
import { createSplitState } from '../../../packages/decoraft/dist/features/split/split-state.js';
import { Bucket } from '../backup/bucket.js';
import { RoomClient } from '../../toolkit/state-machine/entities/generated/room.client.js';
import { PATIENT } from '../../toolkit/rpc/security/secure-cluster.js';
import { freePeers } from '../../support/node-process.js';
import { collect, createMachines, findKeys, getRooms, MOVES, SplitCluster, STAYS } from './support.js';

const createCode = () => ({
  machines: createMachines(),
  groups: { chat: () => ({ machines: createMachines() }) },
});

/** Splits a group, and returns the backup, with a moment in each phase of the split. */
async function record(root: string, keys: readonly string[]) {
  const bucket = new Bucket();
  const cluster = new SplitCluster({}, { backup: () => ({ to: bucket, intervalMs: 50 }) });
  for (const id of 'abcd') await cluster.startAll(id, createCode());
  const rooms = getRooms((await cluster.connect()).group(root));
  await cluster.during(Promise.all(keys.map((key) => rooms.get(key).post(key))));
  await cluster.until('chat has a backup', () => bucket.keys(/^chat\/.*snapshot$/).length > 0);
  await cluster.pass(200);
  const moments = new Map<string, { at?: Date; isCopying?: boolean }>();
  let isDone = false;
  void cluster
    .assembled('a')
    .splitGroup(root)
    .then(() => (isDone = true));
  await cluster.until('the split has finished', () => {
    const phases = [root, `${root}--2`, `${root}--3`].map((group) => {
      const leader = cluster.replicas(group).find(({ isLeader }) => isLeader);
      const { children, copy } = leader ? leader.replica.get(Split).state : createSplitState();
      const hasBackup = bucket.keys(new RegExp(`^${group}/.*snapshot$`)).length > 0;
      return { hasBackup, isCopying: !!copy?.hasBegun, children };
    });
    const [phase, isCopying] = [JSON.stringify(phases), phases.some((one) => one.isCopying)];
    if (!moments.has(phase)) moments.set(phase, { at: new Date(cluster.clock.now() - 1), isCopying });
    return isDone;
  });
  await cluster.pass(1_000);
  await cluster.close();
  return { bucket, moments: [...moments.values(), {}] };
}

function countStored(raft: RaftService): number {
  return raft.replica.entities.stores.get(machineId('rooms'))!.status.count;
}

/** Starts a restored node, and checks its entities. Returns the number of parts of the group. */
async function checkRestored(
  dataDir: string,
  address: string,
  root: string,
  keys: readonly string[],
): Promise<number> {
  const options = { dataDir, logger: noopLogger, handleSignals: false, insecure: true };
  await using node = await startNode({ id: 'z', peers: { z: address }, ...options, ...createCode() });
  await using client = await connect([address]);
  const rooms = RoomClient.entities(client.group(root), 'rooms', PATIENT);
  const listUnfinished = async () =>
    (await node.getPlacement()).groups.filter(({ split }) => split?.isDone === false);
  await expect.poll(listUnfinished).toEqual([]);
  expect(await Promise.all(keys.map((key) => rooms.get(key).list()))).toEqual(keys.map((key) => [key]));
  expect(await collect(rooms.keys())).toEqual(keys);
  const parts = [...node.groups.values()].filter(({ group }) => group.startsWith(root));
  await expect.poll(() => parts.reduce((sum, part) => sum + countStored(part), 0)).toBe(keys.length);
  for (const [from, to] of [
    [STAYS, MOVES],
    [MOVES, STAYS],
  ] as const) {
    await rooms.get(from).tell('rooms', to, 'hello');
    await expect.poll(() => rooms.get(to).list()).toEqual([to, `${from}: hello`]);
  }
  for (const [at, { appliedIndex }] of parts.slice(1).entries())
    expect(appliedIndex - parts[at]!.appliedIndex).toBeGreaterThan(2 ** 39);
  return parts.length;
}

async function dumpKeys(workspace: Workspace, from: Bucket, at?: Date): Promise<readonly string[]> {
  let lines = '';
  await toProgram(createCode()).dump({
    from,
    at,
    createDirectory: () => mkdtemp(workspace.path('dump-')),
    signal: new AbortController().signal,
    onProgress: () => undefined,
    revealsSecrets: false,
    selects: ({ name }) => name === 'rooms',
    write: async (_table, more) => void (lines += more),
  });
  return Array.from(lines.matchAll(/"_key":"(.*?)"/g), ([, key]) => key!).toSorted();
}

describe('a backup taken during a split', { tags: 'long' }, () => {
  it.each([
    // The copy of 1,500 entities outlasts the first upload of the child.
    ['chat', 2, 1_500],
    ['main', 3, 20],
  ])('of %s has each entity once and finishes the split', async (root, partCount, keyCount) => {
    const keys = findKeys(keyCount, 0, 1).toSorted();
    const { bucket, moments } = await record(root, keys);
    const workspace = new Workspace();
    const addresses = Object.values(await freePeers(moments.map((_, at) => `n${at}`)));
    const restore = (name: string, more: Partial<RestoreOptions>) => {
      return restoreBackup({
        from: bucket,
        directory: workspace.path(name),
        id: 'z',
        address: addresses[0]!,
        ...createCode(),
        replacesSource: true,
        ...more,
      });
    };
    const outcomes = await Promise.all(
      moments.map(async ({ at }, number) => {
        const [address, name] = [addresses[number]!, `${number}`];
        await restore(name, { at, address });
        return checkRestored(workspace.path(name), address, root, keys);
      }),
    );
    expect([outcomes[0], outcomes.at(-1)]).toEqual([1, partCount]);
    expect(outcomes.filter((_, at) => moments[at]!.isCopying)).toContain(partCount);
    for (const { at } of moments) expect(await dumpKeys(workspace, bucket, at)).toEqual(keys);
    const lagging = new Bucket(new Map(bucket.objects));
    for (const key of bucket.keys(/--2\/(?!.*snapshot$)/)) lagging.objects.delete(key);
    expect(await dumpKeys(workspace, lagging)).toEqual(keys);
    await restore('lagging', { from: lagging });
    expect(await checkRestored(workspace.path('lagging'), addresses[0]!, root, keys)).toBe(partCount);
    await expect(restore('skipped', { skip: [`${root}--2`] })).rejects.toThrow(`cannot skip ${root}--2`);
    // A data directory has the placed groups too.
    const from = workspace.path(`${moments.length - 1}`);
    const { groups } = await restore('again', { from, erasures: 'none' });
    expect(groups.filter(({ group }) => group.startsWith(root))).toHaveLength(partCount);
  });
});
