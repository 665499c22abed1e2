/**
 * The way across from an older format. `rc3/` and `rc4/` each have a project with its lock, its releases and a dump, as
 * that candidate wrote them. Never edit these files. The suffix `.txt` hides them from the tools of this repository.
 */
import * as collections from '@decoraft/collections/client';
import { connect } from 'decoraft/client';
import { Observer } from 'decoraft/membership';
import { ClusterAdmin, createSecret } from 'decoraft/server';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Eraser } from 'decoraft/features/erasure';
import { globSync } from 'tinyglobby';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { Running, Workspace } from '../../../packages/cli/test/command.js';
import { call } from '../../rigs/swarm/feature.js';
import { freePeers } from '../../support/node-process.js';

const FULL_ORDER = {
  placed: new Date('2026-03-01T12:30:00.123Z'),
  serial: 2n ** 63n - 1n,
  weight: 0.1,
  note: '2026-03-01',
  tags: ['a,b', '"c"', ''],
  label: Uint8Array.of(0, 255),
  lots: new Map([['x', new Set([-1n, 5n])]]),
};
const BARE_ORDER = { placed: new Date(-1), serial: 0n, weight: 1e21, tags: [], lots: new Map() };

afterEach(() => void vi.unstubAllEnvs());

it('a project of rc.3 is released again, and imports its dump into an empty cluster', async () => {
  const { address, secret, workspace } = await copyProject('rc3');
  const { errors } = await workspace.run('release');
  expect(errors).toMatch(
    /release-outdated[^]*delete src\/releases and decoraft.lock.json, remove the migrations/,
  );
  workspace.remove('src/releases');
  workspace.remove('decoraft.lock.json');
  const migration = /^import type.*|override migrate[^]*?\n {2}\}/gm;
  workspace.write('src/shop.machine.ts', workspace.read('src/shop.machine.ts').replaceAll(migration, ''));
  expect(await workspace.run('release')).toMatchObject({ code: 0, errors: '' });

  const node = new Running(workspace.root, ['--import', 'tsx', 'src/node.ts']);
  await node.until('the group abroad', () => workspace.has('data/a/placed/abroad/metadata'));
  const imported = await workspace.runAlone('import', 'dump');
  expect(imported.code, imported.errors).toBe(0);
  expect(imported.output).toContain('_timers: 1 created');

  await using cluster = await connect([address], { secret });
  // Release 2 has converted 50 euros before the dump. The import must not convert them again.
  expect(await call(cluster, 'customers', 'ada').read('read')).toEqual({
    name: 'Ada 🦉\r\nLovelace',
    credit: 5_000,
    pin: '1234',
    orders: [FULL_ORDER, { ...BARE_ORDER, note: new Date(0) }, { ...BARE_ORDER, note: null }],
  });
  expect(await call(cluster, 'customers', '007').read('read')).toEqual({
    name: 'null',
    credit: 75,
    orders: [],
  });
  const guest = call(cluster.group('abroad'), 'guests', 'fr/zoé');
  expect(await guest.read('read')).toEqual({ name: 'Zoé', credit: 200, orders: [FULL_ORDER] });
  const items = new Map(Object.entries({ tea: { cents: 250 }, '007': { cents: 0 } }));
  expect(await call(cluster, 'catalog').read('read')).toEqual({ isOpen: true, items });

  const duplicate = call(cluster, 'customers', 'new').run('open', 'null', 0, []);
  await expect(duplicate).rejects.toMatchObject({ code: 'AlreadyExists' });
  const admin = new ClusterAdmin({ addresses: [address], secret });
  onTestFinished(() => admin.close());
  expect((await new Eraser(admin, { principal: 'user-ada' }).find()).entities).toMatchObject([
    { key: 'ada' },
  ]);
});

it('a project of rc.4 imports its collections and its pending work, which then runs once', async () => {
  const { address, secret, workspace } = await copyProject('rc4');
  const source = workspace.read('src/office.machine.ts');
  workspace.write(
    'src/office.machine.ts',
    source.replace("workflow } from 'decoraft'", "workflow } from 'decoraft/workflows'"),
  );
  // The code is the same, but the workflow of release 1 no longer loads.
  expect((await workspace.run('release')).output).toContain('Release 2:');
  const node = new Running(workspace.root, ['--import', 'tsx', 'src/node.ts']);
  await node.until('its start', () => node.output.includes('started'));
  await using cluster = await connect([address], { secret });
  const inbox = (key: string) => call(cluster, 'inboxes', key);

  const refused = await workspace.runAlone('import', 'dump');
  expect(refused.output).toContain('has no named subscriptions, no pauses');
  expect(refused.errors).toMatch(/parcels: 1 row .* has ended.*parcels: 1 row .* in flight.*--leave-out/s);
  expect([refused.code, await inbox('bob').read('read')]).toEqual([1, []]);
  const imported = await workspace.runAlone('import', 'dump', '--leave-out', '--run-pending');
  expect(imported.code, imported.errors).toBe(0);
  await expect.poll(() => inbox('ada').read('read')).toEqual(['timer']);
  expect((await workspace.runAlone('import', 'dump/_messages.jsonl')).output).toContain('3 unchanged');
  expect(await inbox('bob').read('read')).toEqual(['delivered', 'first', 'second']);
  expect((await workspace.runAlone('work', 'messages')).output).toMatch(/eve.*closed/s);

  const map = new collections.ReplicatedMapClient<unknown>(cluster, 'map');
  expect(await map.get('ada')).toEqual({ born: new Date(0), scores: [1n, 2n] });
  expect(await new collections.ReplicatedSetClient(cluster, 'set').has({ id: 7 })).toBe(true);
  expect(await new collections.CounterClient(cluster, 'counter').get()).toBe(41);
  const payments = new collections.IdempotencyKeys(cluster, 'payments');
  expect(await payments.run('order-1', () => 'charged again')).toBe('charged');
  const cron = new collections.Cron(cluster, 'cron');
  const runs: unknown[] = [];
  cron.schedule('leap', '0 0 29 2 *', (run) => void runs.push(run));
  await expect.poll(async () => (await cron.status('leap'))?.history.length).toBe(1);
  await cron.stop();
  expect(runs).toHaveLength(1);

  // The session that held an entry, a lock and an item has ended.
  expect(await map.get('present')).toBeUndefined();
  expect(await new collections.Lock(cluster, 'locks', 'printer').using(({ token }) => token)).toBeGreaterThan(
    33,
  );
  const queue = new collections.Queue<string>(cluster, 'queues', 'mail');
  expect(await queue.enqueue('again', { deduplicationId: 'once' })).toMatchObject({ isDuplicate: true });
  await expect.poll(() => queue.count()).toMatchObject({ ready: 3, delayed: 0, delivered: 0 });
  const items = (await queue.receive({ max: 10 })).map(({ item }) => item);
  expect(items.toSorted()).toEqual(['delayed', 'in flight', 'ready']);
  await using observer = await Observer.open(cluster);
  await expect
    .poll(() => observer.groupMembers('workers'))
    .toMatchObject([{ id: 'worker', isOnline: false }]);
  await call(cluster, 'parcels', 'new').run('start');
});

async function copyProject(candidate: string) {
  const cwd = join(import.meta.dirname, candidate);
  const files: Record<string, string> = { 'package.json': '{ "type": "module" }' };
  for (const path of globSync('**', { cwd }))
    files[path.replace(/\.txt$/, '')] = readFileSync(join(cwd, path), 'utf8');
  const secret = createSecret();
  const address = (await freePeers(['a']))['a']!;
  vi.stubEnv('DECORAFT_SECRET', secret).stubEnv('DECORAFT_ADDRESSES', address);
  vi.stubEnv('DECORAFT_ID', 'a').stubEnv('DECORAFT_PEERS', `a=${address}`);
  return { address, secret, workspace: new Workspace(files).install() };
}
