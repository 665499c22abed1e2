/**
 * Searches every byte of three nodes and of their backup. Nothing is compressed, and the backup has no key.
 * If that changed, the search before the erasure would fail.
 */
import { randomBytes } from 'node:crypto';
import { Eraser } from 'decoraft/features/erasure';
import { expect, it } from 'vitest';
import { until } from '../../support/node-process.js';
import { call, LASTING_PLACES, PLACES, SHORT_AGES, Town } from './town.js';

const NODES = ['a', 'b', 'c'];
const FOLDERS = [...NODES, 'backup'];

it.each(['without', 'with'])(
  'no file has erased data after the reported date, %s traffic',
  { tags: 'long', timeout: 480_000 },
  async (traffic) => {
    const town = await Town.start(NODES, { ...SHORT_AGES, settings: { maxHistoryMs: 30_000 } });
    const marker = randomBytes(12).toString('hex');
    const id = `${marker}-id`;
    await town.settle('grace', 'kept');
    await town.settle(id, marker);
    // This session stays idle, so it never acknowledges the reply.
    await call(await town.connect(), 'people', id).run('echo', marker, 'reply');
    await town.nodes[0]!.splitGroup('main');
    for (const replica of town.replicas) await replica.takeSnapshot();
    for (const folder of FOLDERS)
      await until(
        `${folder} has all markers`,
        () => town.findOnDisk(folder, marker).length === PLACES.length,
      );

    const { goneFromBackupMs, goneFromNodesMs } = await new Eraser(town.admin, {
      principal: id,
      includesCreated: true,
    }).erase();
    let writes = 0;
    const serveUntil = (timeMs: number) =>
      until('the reported date', async () => {
        if (traffic === 'with') await call(town.backend, 'diaries', 'busy').run('write', String(writes++));
        return Date.now() >= timeMs;
      });
    await serveUntil(goneFromNodesMs);
    expect(NODES.flatMap((folder) => town.findFiles(folder, marker))).toEqual([]);
    await serveUntil(goneFromBackupMs!);
    expect(town.findFiles('.', marker)).toEqual([]);

    expect(town.findInState('kept')).toEqual(LASTING_PLACES);
    expect(town.replicas.filter(({ groupStatus }) => groupStatus.meters.hasDiverged)).toHaveLength(0);
    await town.untilUploaded();
    // With these ages, running nodes would delete the objects that the restore is reading.
    await Promise.all(town.nodes.map((node) => node.close()));
    const restored = await town.restore('restored');
    expect(town.findOnDisk('restored', 'kept')).toEqual(LASTING_PLACES);
    const client = await restored.start();
    expect(await call(client, 'people', 'grace').read('read')).toEqual(['kept-field', 2]);
    expect(await call(client, 'diaries', 'busy').read('read')).toHaveLength(writes);
    expect(town.findFiles('.', marker)).toEqual([]);
  },
);
