/** `recordings/older-format` has a data directory and a backup of 1.0.0-rc.3. */
import { noopLogger } from 'decoraft/internal/base';
import { nodeId } from 'decoraft/internal/raft';
import { durableStorage } from 'decoraft/internal/storage';
import { ClusterAdmin, type NodeOptions, startNode } from 'decoraft/server';
import { cpSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Eraser } from 'decoraft/features/erasure';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { Counter } from '../../examples/counter/src/generated/operations.js';
import { Workspace } from '../../packages/cli/test/command.js';
import { freePeers, until } from '../support/node-process.js';

const REFUSAL = /has format version \d+, .*`decoraft dump.* with the old version.*`decoraft import`/;

const COMMANDS = [
  'member inspect data',
  'member force-new-cluster data --id a --address host:1',
  ...['data', 'archive'].flatMap((from) => [
    `backup list ${from}`,
    `backup restore ${from} --to new --id a --address host:1`,
    `history replay ${from} --app app.mjs`,
    `dump --from ${from} --to new --app app.mjs`,
    `sql select --from ${from} --erasures none --app app.mjs`,
  ]),
];

describe('an older format is refused and left as it is', () => {
  let workspace: Workspace;
  let before: object;

  beforeEach(() => {
    workspace = new Workspace({ 'app.mjs': 'export const machines = {};' }).install();
    cpSync(join(import.meta.dirname, 'recordings/older-format'), workspace.root, { recursive: true });
    before = readFiles(workspace);
  });

  afterEach(() => expect(readFiles(workspace)).toEqual(before));

  it('by a node', async () => {
    await expect(start({ dataDir: workspace.path('data') })).rejects.toThrow(REFUSAL);
  });

  it('by a storage', async () => {
    await expect(durableStorage(workspace.path('data')).open({ nodeId: nodeId('a') })).rejects.toThrow(
      REFUSAL,
    );
  });

  it.each(COMMANDS)('by `decoraft %s`', async (command) => {
    const { code, errors, output } = await workspace.run(...command.split(' '));
    expect(output + errors).toMatch(REFUSAL);
    expect(code).not.toBe(0);
    expect(workspace.has('new')).toBe(false);
  });

  it('by the continuous backup of each group, and by an erasure', { tags: 'slow' }, async () => {
    const logged: string[] = [];
    await using node = await start({
      dataDir: ':memory:',
      groups: { added: () => ({ machines: { counter: new Counter() } }) },
      backup: { to: pathToFileURL(workspace.path('archive')).href },
      logger: { log: (_level, _message, fields) => void logged.push(JSON.stringify(fields ?? {})) },
    });
    await until('the new group is refused', () =>
      logged.some((line) => REFUSAL.test(line) && line.includes('"added"')),
    );
    const admin = new ClusterAdmin({ addresses: [node.address] });
    onTestFinished(() => admin.close());
    await expect(new Eraser(admin, { principal: 'ada' }).erase()).rejects.toThrow(REFUSAL);
  });
});

async function start(options: Partial<NodeOptions>) {
  const peers = await freePeers(['a']);
  const machines = { counter: new Counter() };
  return startNode({ id: 'a', peers, machines, logger: noopLogger, handleSignals: false, ...options });
}

/** The time of a folder also reveals a file that was created and removed again. */
function readFiles(workspace: Workspace): object {
  return ['data', 'archive'].flatMap((folder) => {
    const names = readdirSync(workspace.path(folder), { recursive: true, encoding: 'utf8' });
    return ['.', ...names].map((name) => {
      const path = workspace.path(join(folder, name));
      const status = statSync(path);
      return { path, changedMs: status.mtimeMs, content: status.isFile() && readFileSync(path, 'base64') };
    });
  });
}
