/**
 * The way across from an older format. `rc3/` has a project with its lock, its releases and a dump, as 1.0.0-rc.3 wrote
 * them. Never edit these files. The suffix `.txt` hides the project from the tools of this repository.
 */
import { connect } from 'decoraft/client';
import { ClusterAdmin, createSecret } from 'decoraft/server';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Eraser } from 'decoraft/features/erasure';
import { globSync } from 'tinyglobby';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { Running, Workspace } from '../../../packages/cli/test/command.js';
import { call } from '../../rigs/swarm/feature.js';
import { freePeers } from '../../support/node-process.js';

const FIXTURE = join(import.meta.dirname, 'rc3');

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
  const workspace = copyProject();
  const secret = createSecret();
  const address = (await freePeers(['a']))['a']!;
  vi.stubEnv('DECORAFT_SECRET', secret).stubEnv('DECORAFT_ADDRESSES', address);
  vi.stubEnv('DECORAFT_ID', 'a').stubEnv('DECORAFT_PEERS', `a=${address}`);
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

function copyProject(): Workspace {
  const files: Record<string, string> = { 'package.json': '{ "type": "module" }' };
  for (const path of globSync('**', { cwd: FIXTURE }))
    files[path.replace(/\.txt$/, '')] = readFileSync(join(FIXTURE, path), 'utf8');
  return new Workspace(files).install();
}
