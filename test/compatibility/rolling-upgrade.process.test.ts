import { getNewestSemantics } from 'decoraft/internal/state-machine';
import { ClusterAdmin } from 'decoraft/server';
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { NodeProcess } from '../support/node-process.js';
import { getBuild } from './build.js';
import { Deployment, GROUPS, listSemantics } from './deployment.js';
import { listEntryShapes } from './entries.js';
import { LIMIT_MS, Project, SECRET } from './project.js';
import { getRecording, RELEASED, ROOT } from './released.js';

// Nodes and clients only mix with those of the previous release.
const { commit, version } = RELEASED.at(-1)!;

describe(`the build of ${version}`, { timeout: 2 * LIMIT_MS }, () => {
  let scratch: string;
  let old: Project;
  let today: Project;

  beforeAll(async () => {
    scratch = mkdtempSync(join(tmpdir(), 'decoraft-rolling-'));
    const sources = join(getRecording(version), 'project');
    old = new Project(join(scratch, 'old'), { decoraft: await getBuild(commit), sources });
    today = new Project(join(scratch, 'today'), { decoraft: ROOT, sources });
    await Promise.all([old.releaseAndBuild(), today.releaseAndBuild()]);
  }, 2 * LIMIT_MS);

  afterAll(() => rmSync(scratch, { recursive: true, force: true }));

  it("has a client that reads pages of indexes from a cluster that today's build has founded", async () => {
    const deployment = await Deployment.create(join(scratch, 'founded'));
    onTestFinished(() => deployment.kill());
    await deployment.start(today);
    await deployment.runStep(old, 'write', { first: {} }, { only: ['entities', 'indexes', 'positions'] });
  });

  it('has nodes and clients that work through a rolling upgrade, and through the way back', async () => {
    const deployment = await Deployment.create(join(scratch, 'upgraded'), ['a', 'b', 'c']);
    onTestFinished(() => deployment.kill());
    const [a, b, c] = deployment.nodes as [NodeProcess, NodeProcess, NodeProcess];
    await deployment.start(old);
    await deployment.decoraft(old, 'group', 'split', 'branches', '--timeout', '120');
    await deployment.decoraft(old, 'machine', 'upgrades', 'hold');
    const checkSteadyClient = startSteadyClient(old, deployment);
    await checkSteadyClient();

    async function restart(project: Project, ...nodes: NodeProcess[]): Promise<void> {
      for (const node of nodes) {
        node.assertRunning();
        await node.kill('SIGTERM');
        await deployment.start(project, [node]);
        await checkSteadyClient();
      }
    }

    // A new node applies the entries of old leaders.
    await restart(today, c);
    await moveLeaders(deployment, [a, a, b]);
    // The call rejects unless the command exits with 0.
    await expect.poll(() => deployment.decoraft(today, 'status')).toContain('survives the failure of 1 more');
    // A removed machine cannot return during a hold, so only the second round removes one.
    const first = await deployment.runStep(old, 'write', { first: {} }, { skipped: ['administration'] });

    // An old node applies the entries of new leaders.
    await restart(today, b);
    await moveLeaders(deployment, [c, b, c]);
    const notes = { ...first, ...(await deployment.runStep(old, 'write', { second: {} })) };
    await restart(today, a);
    const readsFromNewNodes = await deployment.runStep(old, 'read', notes);

    // The way back: the old build opens the files that the new one has written.
    await restart(old, a, b, c);
    const reads = await deployment.runStep(old, 'read', notes);
    expect(readsFromNewNodes).toMatchObject(reads);
    const known = await listEntryShapes(join(getRecording(version), 'backup'));
    const unknown = [...(await listEntryShapes(deployment.backup))].filter((shape) => !known.has(shape));
    expect(unknown, 'during a hold, a leader may only log what the old build knows').toEqual([]);

    await restart(today, a, b, c);
    await deployment.decoraft(today, 'machine', 'upgrades', 'release');
    await expect.poll(() => listSemantics(a)).toEqual(GROUPS.map(() => getNewestSemantics().version));
    await checkSteadyClient();
    expect(await deployment.runStep(old, 'read', notes)).toMatchObject(reads);
    await deployment.runStep(old, 'finish', notes);
    expect(deployment.listDivergences()).toEqual([]);
  });
});

/** Returns a function that rejects if the client has lost its lock, an event or a result of its live query. */
function startSteadyClient(project: Project, { variables }: Deployment): () => Promise<void> {
  const options = { cwd: project.folder, env: { ...process.env, ...variables } };
  const child = spawn(process.execPath, ['dist/client/steady.js'], options);
  onTestFinished(() => void child.kill('SIGKILL'));
  let errors = '';
  child.stderr.on('data', (text) => (errors += text));
  // If the client has ended, the check below reports its output.
  child.stdin.on('error', () => undefined);
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return async () => {
    child.stdin.write('intact\n');
    const { value } = await lines.next();
    expect(value, errors).toBe('intact');
  };
}

/** Takes one node for each of {@link GROUPS}. The cluster would move a leader again if one node led both placed groups. */
async function moveLeaders({ nodes }: Deployment, leaders: readonly NodeProcess[]): Promise<void> {
  const addresses = nodes.map(({ address }) => address);
  for (const [at, group] of GROUPS.entries()) {
    const admin = new ClusterAdmin({ addresses, group, secret: SECRET });
    onTestFinished(() => admin.close());
    // The node may still be catching up.
    await expect.poll(() => admin.transferLeadership(leaders[at]!.id)).toBeUndefined();
  }
}
