/** A query copies only the rows of the machines that it reads, and that copy passes for nothing else. */
import type { Cluster } from 'decoraft/client';
import { copyCluster } from 'decoraft/internal/features/backup';
import { toProgram } from 'decoraft/internal/node';
import { entities, restoreBackup, takeBackup } from 'decoraft/server';
import { mkdtemp } from 'node:fs/promises';
import { expect, it } from 'vitest';
import { call } from '../../rigs/swarm/feature.js';
import { Jug } from './generated/operations.js';
import { decoraft, secret, startCluster, useWorkspace, workspace } from './support.js';
import { Team } from './team.js';

const HOUR_MS = 3_600_000;

useWorkspace();

const createCode = () => ({
  placement: {},
  machines: { teams: entities(Team), crews: entities(Team), jugs: entities(Jug) },
});

async function start({ isSplit = false } = {}) {
  const started = await startCluster(createCode, await mkdtemp(workspace.path('data-')));
  if (isSplit) await started.node.splitGroup('teams');
  for (const key of ['a', 'b', 'c', 'd']) {
    await call(started.client, 'teams', key).run('fill', 2000);
    await call(started.client, 'crews', key).run('fill', 1);
  }
  const copy = async (to: string, tables: readonly string[] | undefined) => {
    const options = { from: [started.node.address], to: workspace.path(to), secret };
    const copied = await copyCluster(options, { tables });
    return copied.reduce((sum, { dataBytes }) => sum + dataBytes, 0);
  };
  return { ...started, copy };
}

const count = (table: string) => decoraft('sql --csv', `select count(*) as n from ${table}`);
const countCopies = (logged: readonly string[], what: string) =>
  logged.filter((line) => line.includes(`an operator copies ${what}`)).length;

it.each([false, true])('leaves out the rows of other machines (split: %s)', async (isSplit) => {
  const { client, copy, logged } = await start({ isSplit });
  await client.waitForMessages();
  expect(await count('CREWS_fees')).toBe('n\n4\n');
  expect(await count('teams_fees')).toBe('n\n8000\n');
  expect(countCopies(logged, 'all data')).toBe(0);
  expect(await copy('small', ['crews_fees'])).toBeLessThan((await copy('whole', undefined)) / 5);
});

it('has the timers of all machines', async () => {
  const { client } = await start();
  await call(client, 'teams', 'a').run('hold', 'A1', HOUR_MS);
  await call(client, 'crews', 'b').run('hold', 'B1', HOUR_MS);
  expect(await count('_timers')).toBe('n\n2\n');
});

it('is refused by a restore, and by a dump that needs more', async () => {
  const { copy, node } = await start();
  await copy('small', ['crews']);
  const from = workspace.path('small');
  const target = { directory: workspace.path('restored'), id: 'b', address: '127.0.0.1:1' };
  await expect(restoreBackup({ ...createCode(), ...target, from, erasures: 'none' })).rejects.toMatchObject({
    code: 'Corrupted',
  });
  expect(await decoraft('sql --from small --erasures none', 'from teams')).toMatch(/^1: /);

  const dumping = toProgram(createCode()).dump({
    from,
    erasures: 'none',
    mayBePartial: true,
    revealsSecrets: false,
    createDirectory: () => mkdtemp(workspace.path('rows-')),
    selects: ({ name }) => name === 'teams',
    write: async () => {},
    onProgress: () => {},
    signal: new AbortController().signal,
  });
  await expect(dumping).rejects.toMatchObject({ data: { needsWholeCopy: true } });

  expect(node.raft.groupStatus.meters.lastBackupMs).toBeUndefined();
  await takeBackup({ from: [node.address], to: workspace.path('backup'), secret });
  expect(node.raft.groupStatus.meters.lastBackupMs).toBeGreaterThan(0);
});

it('reads one moment of parts that send each other messages', async () => {
  const { client, node } = await start();
  await node.splitGroup('jugs');
  const stop = new AbortController();
  async function pour(cluster: Cluster): Promise<void> {
    for (let turn = 0; !stop.signal.aborted; turn++)
      await call(cluster, 'jugs', String(turn % 7)).run('pour', String(turn % 5), 1);
  }
  const pouring = pour(client);
  const query = `select (select coalesce(sum(cents), 0) from jugs) + (select count(*) from _messages) as cents`;
  try {
    for (let round = 0; round < 3; round++) expect(await decoraft('sql --csv', query)).toBe('cents\n0\n');
  } finally {
    stop.abort();
    await pouring;
  }
});
