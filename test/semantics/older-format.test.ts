/** `recordings/older-format` was written by the last build without a version of the semantics. */
import { noopLogger } from 'decoraft/internal/base';
import { restoreBackup, startNode } from 'decoraft/server';
import { cpSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { Counter } from '../../examples/counter/src/generated/operations.js';
import { Workspace } from '../../packages/cli/test/command.js';
import { freePeers } from '../support/node-process.js';

const DIRECTORIES = ['data', 'data-without-snapshot'];

/** Leaves out the file `lock`, which a node takes before it reads anything. */
function readFiles(directory: string): Record<string, string> {
  const paths = readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name !== 'lock')
    .map(({ name, parentPath }) => join(parentPath, name));
  return Object.fromEntries(paths.map((path) => [path, readFileSync(path, 'base64')]));
}

async function expectRefusal(folder: string, use: (copy: string) => Promise<unknown>): Promise<void> {
  const workspace = new Workspace();
  const copy = workspace.path(folder);
  cpSync(join(import.meta.dirname, 'recordings/older-format', folder), copy, { recursive: true });
  const before = readFiles(copy);
  await expect(use(copy)).rejects.toThrow(
    /^Unimplemented: .* has format version \d+, but this release .*; \w+/,
  );
  expect(readFiles(copy)).toEqual(before);
  expect(workspace.list()).toEqual([folder]);
}

describe('an older format is refused and left as it is', () => {
  it.each(DIRECTORIES)('by a node that starts on the %s', async (folder) => {
    const options = { id: 'a', peers: await freePeers(['a']), logger: noopLogger, handleSignals: false };
    await expectRefusal(folder, async (dataDir) => {
      await (await startNode({ ...options, dataDir, machines: { counter: new Counter() } })).close();
    });
  });

  it.each([...DIRECTORIES, 'archive'])('by a restore from the %s', async (folder) => {
    const options = { id: 'a', address: 'host:1', machines: { counter: new Counter() } };
    await expectRefusal(folder, (from) => restoreBackup({ ...options, from, directory: `${from}-restored` }));
  });
});
