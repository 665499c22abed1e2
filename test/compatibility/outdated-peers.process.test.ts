/** The nodes of a release before the previous one may not share a cluster with today's. */
import { CounterClient } from '@decoraft/collections/client';
import { connect } from 'decoraft/client';
import { getNewestSemantics } from 'decoraft/internal/state-machine';
import { ClusterAdmin } from 'decoraft/server';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Workspace } from '../../packages/cli/test/command.js';
import { freePeers, NodeProcess, until } from '../support/node-process.js';
import { getBuild } from './build.js';
import { listSemantics } from './deployment.js';
import { LIMIT_MS, SECRET } from './project.js';
import { RELEASED, ROOT } from './released.js';

const PROGRAM = `
import { Counter } from '@decoraft/collections';
import { startNode } from 'decoraft/server';

const [id, dataDir, peers, options] = process.argv.slice(2);
await startNode({ id, dataDir, peers: JSON.parse(peers), machines: { counter: new Counter() }, ...JSON.parse(options) });
`;

async function start(program: string, ...nodes: NodeProcess[]): Promise<void> {
  for (const node of nodes) node.start([program]);
  await Promise.all(nodes.map((node) => node.whenReady()));
}

it.each([
  { version: '1.0.0-rc.5', semantics: 1, signal: 'SIGTERM' },
  { version: '1.0.0-rc.5', semantics: 1, signal: 'SIGKILL' },
  { version: '1.0.0-rc.6', semantics: 2, signal: 'SIGTERM' },
] as const)(
  'a node stops next to one of $version, but opens its data once all have stopped with $signal',
  { timeout: 2 * LIMIT_MS },
  async ({ semantics, signal, version }) => {
    const { commit } = RELEASED.find((released) => released.version === version)!;
    const workspace = new Workspace({});
    const [old, today] = [await getBuild(commit), ROOT].map((build, at) => {
      const folder = workspace.path(`program-${at}`);
      mkdirSync(folder);
      symlinkSync(join(build, 'node_modules'), join(folder, 'node_modules'));
      writeFileSync(join(folder, 'node.mjs'), PROGRAM);
      return join(folder, 'node.mjs');
    }) as [string, string];
    const peers = await freePeers(['a', 'b', 'c']);
    const more = { secret: SECRET };
    const nodes = Object.keys(peers).map((id) => new NodeProcess(id, workspace.path(id), peers, { more }));
    const stopAll = async () => void (await Promise.all(nodes.map((node) => node.kill(signal))));
    onTestFinished(stopAll);
    const c = nodes[2]!;
    const addresses = Object.values(peers);
    const admin = new ClusterAdmin({ addresses, secret: SECRET, timeoutMs: LIMIT_MS });
    onTestFinished(() => admin.close());
    async function increment(): Promise<number> {
      await using cluster = await connect(addresses, { secret: SECRET, connectTimeoutMs: LIMIT_MS });
      return await new CounterClient(cluster, 'counter', { timeoutMs: LIMIT_MS }).increment();
    }

    await start(old, ...nodes);
    await admin.setUpgradesHeld(true);
    expect(await increment()).toBe(1);

    // A rolling update would stop the next node as soon as this one is ready.
    await c.kill(signal);
    c.start([today]);
    await until('c has stopped', async () => {
      expect(await c.isReady()).toBe(false);
      return !c.isRunning;
    });
    expect(c.output).toMatch(/node [ab] runs a version of Decoraft before .* first; or stop all nodes/);
    await start(old, c);
    expect(await increment()).toBe(2);

    // The hold keeps the old semantics active, also through a further restart.
    await stopAll();
    await start(today, ...nodes);
    await c.kill(signal);
    await start(today, c);
    expect(await listSemantics(c)).toEqual([semantics]);
    await admin.setUpgradesHeld(false);
    await expect.poll(() => listSemantics(c)).toEqual([getNewestSemantics().version]);
    expect(await increment()).toBe(3);
    for (const node of nodes) node.assertRunning();
  },
);
