import { restoreBackup, takeBackup } from 'decoraft/server';
import { expect, it } from 'vitest';
import { Workspace } from '../../packages/cli/test/command.js';
import { createCode, getJournal, getPurses, query, SECRET, signIn, start } from '../semantics/recording.js';
import { freePeers } from '../support/node-process.js';
import { Bucket } from './bucket.js';

it('one backup holds all groups, and leaves the location of a continuous backup alone', async () => {
  const [workspace, continuous, to] = [new Workspace(), new Bucket(), new Bucket()];
  const { a = '', b = '' } = await freePeers(['a', 'b']);
  await using node = await start({ dataDir: workspace.path('a'), peers: { a }, backup: { to: continuous } });
  await using cluster = await signIn(node);
  await Promise.all([getJournal(cluster).write('kept'), getPurses(cluster).get('1').add(5)]);
  const options = { from: [a], secret: SECRET };

  await expect.poll(() => continuous.objects.size).toBeGreaterThan(0);
  await expect(takeBackup({ ...options, to: continuous })).rejects.toThrow('already exists');
  await expect(takeBackup({ ...options, to, groups: ['shop', 'typo'] })).rejects.toThrow('group typo');
  expect(to.keys(/./)).toEqual([]);

  expect(await takeBackup({ ...options, to })).toMatchObject([{ group: 'shop' }, { group: 'main' }]);
  const dataDir = workspace.path('b');
  await restoreBackup({ ...createCode(), from: to, directory: dataDir, id: 'b', address: b });
  await using restored = await start({ id: 'b', dataDir, peers: { b } });
  await using copy = await signIn(restored);
  expect(await query(copy)).toEqual(await query(cluster));
});
