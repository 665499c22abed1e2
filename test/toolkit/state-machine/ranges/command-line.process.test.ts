import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { entities, startNode } from 'decoraft/server';
import { afterEach, expect, it } from 'vitest';
import { run } from '../../../../packages/cli/src/run.js';
import { closeAll, later } from '../../../support/later.js';
import { freePeers } from '../../../support/node-process.js';
import { FolderClient } from './generated/folder.client.js';
import { Folder } from './generated/operations.js';

afterEach(closeAll);

it('the command line sends a command to a range in all parts, reports its failures, and cancels it', async () => {
  const peers = await freePeers(['a']);
  const machines = { folders: entities(Folder) };
  const node = later(
    await startNode({ id: 'a', dataDir: ':memory:', peers, machines, placement: {}, logger: noopLogger }),
  );
  await node.splitGroup('folders');
  const client = FolderClient.entities(later(await connect([node.address])), 'folders');
  const folders = Array.from({ length: 100 }, (_, at) => client.get(`f${at}`));
  await Promise.all(folders.map((folder, at) => folder.place('7', [at])));
  async function decoraft(line: string): Promise<string> {
    const output: string[] = [];
    const print = (text: string): void => void output.push(text);
    const terminal = {
      cwd: '/',
      print,
      printError: print,
      printOver: undefined,
      untilInterrupted: async () => {},
    };
    const exitCode = await run([...line.split(' '), '--addresses', node.address], terminal);
    return `${output.join('\n')} (${exitCode})`;
  }

  expect(await decoraft('machine each folders.stamp x')).toContain('or pass --all');
  expect(await decoraft('machine each folders.stamp x --prefix 7')).toContain('a prefix needs an index');
  expect(
    await decoraft('machine each folders.stamp x --index byParent --prefix "7" --min ["7",10]'),
  ).toContain('The range has reached 90 entities, and has ended without failures. (0)');
  await folders[0]!.setLocked(true);
  expect(await decoraft('machine each folders.stamp y --all')).toMatch(/has 1 failed and 0 waiting .* \(1\)/);
  const stamps = await Promise.all(folders.map(async (folder) => (await folder.read())?.join('')));
  expect(stamps).toEqual(['', ...Array<string>(9).fill('y'), ...Array<string>(90).fill('xy')]);
  expect(await decoraft('machine each folders.stamp z --starts-with none')).toContain(
    'without failures. (0)',
  );
  expect(await decoraft('machine each folders.remove --index byParent --prefix "7" --min "10"')).toContain(
    'min lies outside of the prefix',
  );

  await decoraft('machine pause folders');
  await decoraft('machine each folders.remove --starts-with f --no-wait');
  await expect
    .poll(() => decoraft('work messages --running'))
    .toMatch(/(folders.remove\(\) for each of {"startsWith":"f"}: 0 reached.*){2}/s);
  expect(await decoraft('work messages --running --discard --command folders.remove')).toContain(
    'Discarded 2 running ranges',
  );

  const cancelled = decoraft('machine each folders.remove --all');
  await expect.poll(() => decoraft('work messages --running')).toMatch(/(0 reached.*){2}/s);
  await decoraft('work messages --running --discard --command folders.remove');
  expect(await cancelled).toContain('cancelled after it had reached 0 entities. Their changes stay. (1)');
});
