/** The search of `drill.slow.test.ts`, with processes that get SIGKILL at the steps of `mortal-node.ts`. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Eraser } from 'decoraft/features/erasure';
import { expect, it, onTestFailed, onTestFinished } from 'vitest';
import { freePeers, NodeProcess, until } from '../../support/node-process.js';
import type { Replicas, Step } from './mortal-node.js';
import { call, findPlaces, LASTING_PLACES, PLACES, SHORT_AGES, Town } from './town.js';

const NODES = ['a', 'b', 'c'];
const PROGRAM = ['--import=tsx', fileURLToPath(new URL('mortal-node.ts', import.meta.url))];
const PURGE_STEPS: readonly Step[] = ['segment-begun', 'rows-rewritten', 'snapshot-written', 'log-compacted'];
const KILLS_TIMEOUT_MS = 240_000;

it(
  'kills during an erasure and its purges leave no erased data, and lose no other',
  { tags: 'long', timeout: 480_000 },
  async () => {
    const town = new Town();
    const nodes = await startProcesses(town);
    const callNode = ({ address }: NodeProcess, method: string) =>
      town.backend.node(address).service('drill').call(method, [], { timeoutMs: 60_000 });
    const marker = randomBytes(12).toString('hex');
    const subject = { principal: `${marker}-id`, includesCreated: true };
    await town.store('grace', 'kept');
    await town.store(subject.principal, marker);
    // This session stays idle, so it never acknowledges the reply.
    await call(await town.connect(), 'people', subject.principal).run('echo', marker, 'reply');
    await callNode(nodes[0]!, 'split');
    for (const node of nodes) await callNode(node, 'takeSnapshots');
    for (const folder of [...NODES, 'backup'])
      await until(
        `${folder} has all markers`,
        () => town.findOnDisk(folder, marker).length === PLACES.length,
      );

    // An idle group neither purges nor uploads. The board is a single machine, so it stays in `main`.
    const lines = ['hello', 'hello'];
    const write = async (): Promise<void> => {
      lines.push(String(lines.length));
      await call(town.backend, 'board').with({ timeoutMs: KILLS_TIMEOUT_MS }).run('write', lines.at(-1));
    };
    orderKills(town, ['leader'], ['uploading']);
    await surviveKills(town, nodes, write);

    orderKills(town, ['leader', 'follower'], ['erased']);
    const admin = await town.openAdmin();
    const interrupted = new Eraser(admin, subject).erase().catch(() => 'interrupted');
    await until('the leader has died', () => nodes.some(({ isRunning }) => !isRunning));
    // Otherwise the erasure would continue with the next leader.
    admin.close();
    await surviveKills(town, nodes, write);
    expect(await interrupted).toBe('interrupted');
    expect((await new Eraser(town.admin, subject).find()).entities).not.toEqual([]);

    orderKills(town, ['leader'], ['erased']);
    const [report] = await Promise.all([
      new Eraser(town.admin, subject).erase(),
      surviveKills(town, nodes, write),
    ]);
    const erasedMs = Date.now();
    orderKills(town, ['leader', 'follower'], PURGE_STEPS);
    await surviveKills(town, nodes, write);

    // The reported dates only hold for running nodes. From here on, the cluster is idle.
    const outageMs = Date.now() - erasedMs;
    await until('the date for the nodes', () => Date.now() >= report.goneFromNodesMs + outageMs);
    expect(NODES.flatMap((folder) => town.findFiles(folder, marker))).toEqual([]);
    await until('the date for the backup', () => Date.now() >= report.goneFromBackupMs! + outageMs);
    expect(town.findFiles('.', marker)).toEqual([]);

    for (const node of nodes) {
      const replicas = (await callNode(node, 'describeReplicas')) as Replicas;
      expect(findPlaces(replicas.map(({ state }) => state).join(), 'kept')).toEqual(LASTING_PLACES);
      expect(replicas.some(({ hasDiverged }) => hasDiverged)).toBe(false);
      for (const { group, index } of replicas) await town.untilBackupHas(group, index);
    }
    expect(await call(town.backend, 'board').read('read')).toEqual(lines);
    // With these ages, running nodes would delete the objects that the restore is reading.
    await Promise.all(nodes.map((node) => node.kill()));
    const restored = await town.restore('restored');
    expect(town.findOnDisk('restored', 'kept')).toEqual(LASTING_PLACES);
    const client = await restored.start();
    expect(await call(client, 'people', 'grace').read('read')).toEqual(['kept-field', 2]);
    expect(await call(client, 'board').read('read')).toEqual(lines);
    expect(town.findFiles('.', marker)).toEqual([]);
  },
);

async function startProcesses(town: Town): Promise<readonly NodeProcess[]> {
  const { secret, workspace } = town;
  const peers = await freePeers(NODES);
  const more = { ...SHORT_AGES, secret, backup: { ...SHORT_AGES.backup, to: town.backup, intervalMs: 100 } };
  const nodes = NODES.map((id) => new NodeProcess(id, workspace.path(id), peers, { more, program: PROGRAM }));
  mkdirSync(workspace.path('kills'));
  for (const node of nodes) {
    onTestFinished(() => node.kill());
    onTestFailed(() => console.log(node.output));
    node.start();
  }
  await Promise.all(nodes.map((node) => node.whenReady()));
  await town.open(Object.values(peers));
  return nodes;
}

/** Makes one node of each role die at each step. */
function orderKills(town: Town, roles: readonly ('leader' | 'follower')[], steps: readonly Step[]): void {
  for (const role of roles)
    for (const step of steps) writeFileSync(join(town.workspace.path('kills'), `${role}-${step}`), '');
}

/** Repeats `write` and restarts dead nodes, until all ordered kills have happened and all nodes are ready. */
async function surviveKills(
  town: Town,
  nodes: readonly NodeProcess[],
  write: () => Promise<void>,
): Promise<void> {
  const hasPendingKills = (): boolean => readdirSync(town.workspace.path('kills')).length > 0;
  const writeUntilKilled = async (): Promise<boolean> => {
    await write();
    return !hasPendingKills();
  };
  const keepAlive = async (node: NodeProcess): Promise<boolean> => {
    const isLastLife = !hasPendingKills();
    // A node that fails by itself must not pass for one that was killed.
    if (node.wasKilled) node.start();
    node.assertRunning();
    return isLastLife && node.isReady();
  };
  await Promise.all([
    until('all kills have happened', writeUntilKilled, KILLS_TIMEOUT_MS),
    ...nodes.map((node) => until(`${node.id} has recovered`, () => keepAlive(node), KILLS_TIMEOUT_MS)),
  ]);
}
