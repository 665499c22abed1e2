import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { exportSnapshot } from 'decoraft/internal/storage';
import { entities, startNode } from 'decoraft/server';
import { expect, it, onTestFinished, vi } from 'vitest';
import { freePeers } from '../../../support/node-process.js';
import { call } from '../../../rigs/swarm/feature.js';
import { Note } from './notes.js';

const SECRET = 'zz-12-Secret-Street';

it('no file keeps the key or the state of a destroyed entity, also not those of a stuck export', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'decoraft-history-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const holds = (name: string): boolean => {
    try {
      return readFileSync(join(dataDir, name)).includes(SECRET);
    } catch {
      // It is a folder, or was deleted after the listing.
      return false;
    }
  };
  const search = () => readdirSync(dataDir, { recursive: true, encoding: 'utf8' }).filter(holds);
  const peers = await freePeers(['a']);
  const open = (maxHistoryMs: number) =>
    startNode({
      id: 'a',
      peers,
      dataDir,
      logger: noopLogger,
      machines: { notes: entities(Note) },
      settings: { maxHistoryMs },
    });
  let node = await open(3_600_000);
  onTestFinished(() => node.close());
  const client = await connect(Object.values(peers));
  onTestFinished(() => client.close());
  const kept = Array.from({ length: 20 }, (_, at) => call(client, 'notes', `kept-${at}`));
  await Promise.all(kept.map((note) => note.run('write', 'x'.repeat(50_000))));
  await call(client, 'notes', SECRET).run('write', SECRET.repeat(1_000));
  await node.raft.takeSnapshot();
  await node.close();
  const record = { format: 1, timeMs: 0, terms: [], call: { method: 'notes.read', key: SECRET } };
  writeFileSync(join(dataDir, 'faults'), `${JSON.stringify(record)}\n`);
  expect(search().join()).toMatch(/segment.*faults.*rows/);

  node = await open(1_000);
  const { log } = node.raft.groupStatus;
  // A purge may end the export before it has reached the rows.
  const stuck = await vi.waitFor(async () => {
    const stored = (await log!.readSnapshot())!;
    const chunks = (await exportSnapshot(stored)).chunks()[Symbol.asyncIterator]();
    for (let bytes = 0; bytes <= stored.dataBytes;)
      bytes += ((await chunks.next()).value as Uint8Array).length;
    return chunks;
  }, 30_000);
  await call(client, 'notes', SECRET).run('remove');
  await expect.poll(search, { interval: 250, timeout: 30_000 }).toEqual([]);
  await expect(stuck.next()).rejects.toThrow('were closed');
  expect(node.raft.groupStatus.failure).toBeUndefined();

  await node.close();
  node = await open(3_600_000);
  for (const note of kept) expect(await note.read('read')).toHaveLength(50_000);
});
