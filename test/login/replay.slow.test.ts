/** A replay through other code must find the members that each command has found. */
import { connect } from 'decoraft/client';
import { openSource } from 'decoraft/internal/features/replay';
import { entities, startNode } from 'decoraft/server';
import { pathToFileURL } from 'node:url';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createAppClient } from '../../packages/better-auth/src/generated/client.js';
import { Workspace } from '../../packages/cli/test/command.js';
import { freePeers, until } from '../support/node-process.js';
import { RosterClient } from './generated/roster.client.js';
import { Roster } from './generated/operations.js';
import { createAuthMachines } from './support.js';

it('the candidate reads the copies of members as they were at each command', async () => {
  const workspace = new Workspace({ 'app.mjs': 'export const { machines } = createCode();' }).install();
  const createCode = () => ({ machines: { ...createAuthMachines(), rosters: entities(Roster) } });
  vi.stubGlobal('createCode', createCode);
  onTestFinished(() => void vi.unstubAllGlobals());
  const backup = { to: pathToFileURL(workspace.path('backup')).href, intervalMs: 100 };
  const options = { id: 'a', peers: await freePeers(['a']), backup, dataDir: workspace.path('data') };
  await using node = await startNode({
    ...options,
    ...createCode(),
    handleSignals: false,
    logger: { log() {} },
  });
  await using client = await connect([node.address], { sessionTimeoutMs: 60_000 });
  const { authStore } = createAppClient(client);
  const roster = RosterClient.entities(client, 'rosters').get('acme');
  const model = { name: 'member', unique: [], references: [] };

  async function change(id: string, kind: 'create' | 'delete'): Promise<number[]> {
    const set = { id, organizationId: 'acme', userId: id, role: 'member' };
    await authStore.write([{ model, id, change: kind === 'create' ? { kind, set } : { kind, where: [] } }]);
    await until('the copy has arrived', () => authStore.areCopied([`acme/${id}`]));
    return roster.count();
  }

  await change('ada', 'create');
  await change('bob', 'create');
  expect(await change('ada', 'delete')).toEqual([1, 2, 1]);
  const { appliedIndex } = node.raft;
  await until('the log is uploaded', async () => {
    const { histories } = await (await openSource(backup.to)).readHistories('main');
    return histories.some(({ chains }) => chains.at(-1)!.end.index >= appliedIndex);
  });

  const { errors, output } = await workspace.run(
    ...'history replay backup --app app.mjs --candidate rosters'.split(' '),
  );
  expect(output, errors).toContain('No key differs.');
});
