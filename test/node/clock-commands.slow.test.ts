/** Runs "Wrong clocks" of docs/operations/faults.md against a single node, whose wall clock the test sets. */
import { ReplicatedMap, ResultStore } from '@decoraft/collections';
import { Cache, ReplicatedMapClient } from '@decoraft/collections/client';
import { entities } from 'decoraft/server';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { Jug } from '../features/dump/generated/operations.js';
import { startCluster, useWorkspace, workspace } from '../features/dump/support.js';

const HOUR_MS = 3_600_000;
const PAGE = readFileSync(new URL('../../docs/operations/faults.md', import.meta.url), 'utf8');
const [, SECTION = ''] = PAGE.split('## Wrong clocks');
const [ADVANCE, PAUSE, DUMP, IMPORT, RESUME] = SECTION.match(/(?<=^npx decoraft ).*/gm)!;

const createCode = () => ({
  machines: { map: new ReplicatedMap(), cache: new ResultStore(), jugs: entities(Jug) },
  placement: {},
});
const readTrueTime = Date.now;

useWorkspace();
afterEach(() => void vi.restoreAllMocks());

function setClock(errorMs: number): void {
  vi.spyOn(Date, 'now').mockImplementation(() => readTrueTime() + errorMs);
}

async function decoraft(line = ''): Promise<string> {
  const flags = /^(dump|import)/.test(line) ? ['--app=app.mjs'] : [];
  const { code, errors, output } = await workspace.run(...line.split(' '), ...flags);
  return `${code}: ${output}${errors}`;
}

it('advances a late log in all parts', async () => {
  const { logged, node } = await startCluster(createCode);
  expect(await decoraft('group split main')).toMatch(/^0: /);
  setClock(HOUR_MS);
  expect(await decoraft('status')).toMatch(/main: log time is 60 min behind.*main--2: log time is 60 min/s);
  expect(await decoraft('group split main')).toMatch(/^1: .*its log time is late/);
  expect(await decoraft('group advance-time')).toMatch(/^2: .*--longest-lease/);

  const command = ADVANCE.replace(/\d+$/, '0.2');
  expect(await decoraft(command)).toMatch(
    /^0: .*main has advanced by 3600 s.*main--2 has advanced by 3600 s/s,
  );
  for (const { replica } of node.groups.values()) expect(replica.time - Date.now()).toBeCloseTo(0, -5);
  expect(logged.filter((line) => line.startsWith('an operator has advanced the log time'))).toHaveLength(
    node.groups.size,
  );
  expect(await decoraft('status')).not.toContain('log time');
  expect(await decoraft(command)).toMatch(/^0: .*main is not late/);
});

it('reports one start with a clock that was ahead, and a dump leads back to the right time', async () => {
  const dataDir = join(workspace.root, 'data');
  setClock(HOUR_MS);
  const wrong = await startCluster(createCode, dataDir);
  const before = new ReplicatedMapClient(wrong.client, 'map');
  await before.set('kept', 1);
  // A map and a cache store the time of their last expiry.
  await new Cache(wrong.client, 'cache', { ttlMs: 1 }).set('brief', 1);
  await before.set('brief', 1, { ttlMs: 1 });
  await expect.poll(() => before.has('brief')).toBe(false);
  await wrong.client.close();
  await wrong.node.close();

  setClock(0);
  const ahead = await startCluster(createCode, dataDir);
  const status = await decoraft('status');
  expect(status).toMatch(/^0: .*log time is 60 min ahead of the clocks.*\[log-time-ahead\]/s);
  expect(status).not.toMatch(/^Healthy/m);
  for (const line of [PAUSE, DUMP]) expect(await decoraft(line)).toMatch(/^0: /);
  await ahead.client.close();
  await ahead.node.close();

  const { client, node } = await startCluster(createCode);
  for (const line of [IMPORT, RESUME]) expect(await decoraft(line)).toMatch(/^0: /);
  const after = new ReplicatedMapClient(client, 'map');
  await after.set('new', 2, { ttlMs: 60_000 });
  const cache = new Cache(client, 'cache');
  await cache.set('new', 3);
  expect([await after.get('kept'), await after.get('new'), await cache.get('new')]).toEqual([1, 2, 3]);
  expect(node.raft.replica.time - Date.now()).toBeCloseTo(0, -5);
  expect(await decoraft('status')).not.toContain('log time');
});
