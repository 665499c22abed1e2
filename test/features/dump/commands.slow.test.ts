/** `dump`, `sql` and `import`, against real nodes. */
import { Queues } from '@decoraft/collections';
import { Secret } from 'decoraft/client';
import { machineId } from 'decoraft/internal/protocol';
import { decodeValue } from 'decoraft/internal/rpc';
import { createToken, entities } from 'decoraft/server';
import * as fc from 'fast-check';
import { execFile, spawnSync } from 'node:child_process';
import { promisify } from 'node:util';
import { Erasures } from 'decoraft/internal/features/erasure';
import { expect, it, vi } from 'vitest';
import { MAIN } from '../../../packages/cli/test/command.js';
import { PAGES } from '../../support/documentation.js';
import { beginImport, importData } from '../../support/imports.js';
import { call } from '../../rigs/swarm/feature.js';
import { FlowClient } from '../workflows/generated/flow.client.js';
import { Flow } from '../workflows/generated/operations.js';
import { Depot, Jug, Patron, Shelf, Urn } from './generated/operations.js';
import { decoraft, secret, startCluster, useWorkspace, workspace } from './support.js';

const createCode = () => ({
  machines: { shelves: entities(Shelf), depot: new Depot(), jugs: entities(Jug), queues: new Queues() },
  placement: {},
});

const GOODS = fc.record(
  {
    text: fc.string({ unit: 'binary' }),
    amount: fc.oneof(fc.double(), fc.constantFrom(NaN, -0, Infinity)),
    big: fc.bigInt(),
    when: fc.option(fc.date(), { nil: undefined }),
    bytes: fc.uint8Array(),
    prices: fc.map(fc.string(), fc.set(fc.bigInt(), { maxLength: 3 }), { maxKeys: 3 }),
    either: fc.oneof(fc.string(), fc.date(), fc.constantFrom(null, undefined)),
    anything: fc.anything({
      key: fc.constantFrom('a', '$date', '$object'),
      maxDepth: 2,
      maxKeys: 3,
      withBigInt: true,
      withDate: true,
      withMap: true,
      withSet: true,
      withTypedArray: true,
    }),
  },
  { noNullPrototype: true },
);

useWorkspace();

const start = (create: Parameters<typeof startCluster>[0] = createCode) => startCluster(create);

it('brings random values of every type into an empty cluster', async () => {
  const first = await start();
  const keys = Array.from({ length: 100 }, (_, at) => `s${at}`);
  const samples = await fc.sample(GOODS, { numRuns: 200, seed: 1 });
  await Promise.all(
    samples.map((goods, at) =>
      call(first.client, 'shelves', keys[at % 100]).run('put', goods, new Secret('hush-hush')),
    ),
  );
  await call(first.client, 'depot').run('add', 'n', 'North');
  expect(await decoraft('dump --to one --reveal-secrets')).toMatch(/shelves_goods +200/);
  expect(await decoraft('dump shelves --to masked')).toContain('Secrets are masked');
  expect(workspace.read('masked/shelves.jsonl')).not.toContain('hush-hush');

  const second = await start();
  expect(await decoraft('import masked')).toMatch(/^1: masked.shelves.jsonl:1: code: .*--reveal-secrets/);
  expect(await decoraft('import one')).toMatch(/shelves.goods: 200 created/);
  expect(await decoraft('import one')).toMatch(/shelves: 100 unchanged.*shelves.goods: 200 unchanged/s);
  const [before, after] = [first, second].map(({ node }) =>
    keys.map((key) => node.raft.replica.machines.inspect(machineId('shelves'))!.readFields(key)!['latest']),
  );
  expect(after).toStrictEqual(before);
  await decoraft('dump --to two --reveal-secrets');
  for (const table of ['shelves', 'shelves_goods', 'depot', 'depot_items'])
    expect(workspace.read(`two/${table}.jsonl`)).toBe(workspace.read(`one/${table}.jsonl`));

  expect(await decoraft('dump --to all.duckdb')).toContain('Wrote');
  const sum = samples.reduce((total, { big }) => total + big, 0n);
  expect(
    await decoraft(
      'sql --dump all.duckdb --csv',
      'select sum(big) as n from shelves join shelves_goods using (_key)',
    ),
  ).toBe(`n\n${sum}\n`);

  const { prices } = JSON.parse(workspace.read('one/shelves_goods.jsonl').split('\n')[0]!) as {
    prices: unknown;
  };
  const printed = await decoraft('sql --dump all.duckdb --json', 'select prices from shelves_goods limit 1');
  expect(JSON.parse(printed)).toEqual({ prices });

  workspace.write('one/shelves.jsonl', workspace.read('one/shelves.jsonl').replace(/[^\n]*\n$/, ''));
  expect(await decoraft('import one')).toMatch(
    /^1: .*Nothing was imported.*has 99 rows, but was written with 100/s,
  );
});

it('imports CSV, names bad rows, and overwrites only on request', async () => {
  await start();
  const load = (rows: string, ...flags: string[]) => {
    workspace.write('shelves.csv', `id,name,opened\n1,Ada,2026-03-01 10:00:00+01\n${rows}\n`);
    return decoraft('import shelves.csv --key id', ...flags);
  };
  expect(await load('2,Bob,yesterday')).toMatch(/^1: shelves.csv:3: opened.*Nothing was imported/s);
  expect(await load('1,Bob,2026-01-01', '--overwrite')).toMatch(
    /^1: shelves.csv:3: has the same key as shelves.csv:2/,
  );
  expect(await load('2,"Bo')).toMatch(/^1: .*shelves.csv:3: this is not valid CSV/s);
  expect(await load('2,Ada,2026-01-01', '--dry-run')).toMatch(/^1: .*shelves.csv:3: .*byName/s);
  expect(await load('2,Ada,2026-01-01')).toMatch(/^1: shelves: 1 created.*shelves.csv:3: .*byName/s);
  expect(await load('2,Bob,2026-01-01')).toBe('shelves: 1 created, 1 unchanged\n');
  expect(await load('2,Cy,2026-01-01')).toMatch(/^1: .*shelves.csv:3: .*--overwrite/s);
  expect(await load('2,Cy,2026-01-01', '--skip-existing')).toBe('shelves: 1 unchanged, 1 kept\n');
  expect(await load('2,Cy,2026-01-01', '--overwrite')).toBe('shelves: 1 replaced, 1 unchanged\n');
  expect(await decoraft('sql --csv', 'select name, opened from shelves')).toBe(
    'name,opened\nAda,2026-03-01T09:00:00.000Z\nCy,2026-01-01T00:00:00.000Z\n',
  );
});

it('turns the Map of a single machine into entities, and keeps an erased one out of an older backup', async () => {
  const { client } = await start();
  for (const id of ['n', 's']) await call(client, 'depot').run('add', id, `site ${id}`);
  workspace.write(
    'shelves.jsonl',
    await decoraft('sql --json', 'select _row as _key, name from depot_items'),
  );
  expect(await decoraft('import shelves.jsonl')).toBe('shelves: 2 created\n');
  await workspace.run('backup', 'create', '--to', 'old');
  expect(await workspace.run('erase', 'shelves/n', '--force')).toMatchObject({ code: 0, errors: '' });
  expect(await decoraft('sql --from old --csv', 'select _key from shelves')).toBe('_key\ns\n');
  vi.stubEnv('DECORAFT_ADDRESSES', undefined);
  expect(await decoraft('dump --from old --to out')).toMatch(/^1: .*may have data that was erased later/s);
});

it('leaves out of an import what the cluster has erased since the dump', async () => {
  const { client } = await start(() => ({
    machines: { shelves: entities(Shelf), racks: entities(Shelf), bins: entities(Shelf) },
  }));
  workspace.write('shelves.csv', '_key,_owner,name\nkept,bob,A\nerased,bob,B\ndestroyed,ada,C\n');
  await decoraft('import shelves.csv');
  const [goods] = await fc.sample(GOODS, { numRuns: 1, seed: 1 });
  for (const key of ['kept', 'erased', 'destroyed']) await call(client, 'shelves', key).run('put', goods);
  await decoraft('dump shelves --to old');
  await decoraft('dump shelves_goods --to rows');
  await call(client, 'shelves', 'destroyed').run('remove');
  for (const subject of ['shelves/erased', '--principal=ada'])
    expect(await workspace.run('erase', subject, '--force')).toMatchObject({ code: 0, errors: '' });
  for (const path of ['old/shelves_goods.jsonl', 'rows'])
    expect(await decoraft('import', path)).toBe('shelves.goods: 1 unchanged, 2 erased since the dump\n');
  expect(await decoraft('import old')).toBe(
    'shelves: 1 unchanged, 2 erased since the dump\nshelves.goods: 1 unchanged, 2 erased since the dump\n',
  );
  expect(await decoraft('import rows --dry-run')).toContain('1 unchanged, 2 erased since the dump');
  expect(await decoraft('import shelves.csv')).toBe('shelves: 2 created, 1 unchanged\n');

  const move = () => decoraft('import old/shelves.jsonl --into racks');
  expect(await move()).toBe('racks: 1 created, 2 erased since the dump\n');
  await workspace.run('erase', 'racks/kept', '--force');
  expect(await move()).toBe('racks: 3 erased since the dump\n');

  await decoraft('import rows/shelves_goods.jsonl --into bins.goods');
  expect(await decoraft('sql --csv', 'select _key, _owner from bins')).toBe('_key,_owner\nkept,bob\n');
});

it('logs nothing more of a user who is erased during an import', async () => {
  const { client, node } = await start();
  const origin = { machine: 'jugs', owner: 'ada', dumpedMs: Date.now() - 60_000 };
  const data = { kind: 'fields', fields: { cents: 1 }, owner: 'ada' } as const;
  const store = (key: string) =>
    importData(client, { machine: 'jugs', key, origin: { ...origin, key } }, data);
  await beginImport(client, 'jugs');
  expect(await store('early')).toEqual(['created']);
  await workspace.run('erase', '--principal=ada', '--force');
  const run = vi.spyOn(node.raft.replica.commands, 'run');
  expect(await store('late')).toBe('erased');
  expect(run.mock.calls.map(([logged]) => decodeValue(logged.args))).toEqual([['jugs']]);
  expect(await decoraft('sql --csv', 'select count(*) as n from jugs')).toBe('n\n0\n');
});

it('imports nothing until a new leader has applied the erasures in its log', async () => {
  const { client, node } = await start();
  await beginImport(client, 'jugs');
  const { containment, replica } = node.raft.groupStatus.node!;
  const hasApplied = vi.spyOn(containment, 'hasAppliedInherited', 'get').mockReturnValue(false);
  const run = vi.spyOn(replica.commands, 'run');
  const storing = importData(client, { machine: 'jugs', key: 'j' }, { kind: 'fields', fields: { cents: 1 } });
  await expect.poll(() => hasApplied.mock.calls.length, { timeout: 20_000 }).toBeGreaterThan(2);
  expect(run).not.toHaveBeenCalled();
  hasApplied.mockRestore();
  expect(await storing).toEqual(['created']);
});

it('refuses a dump that is older than the erasures that the group remembers', async () => {
  const { client, node } = await start();
  await call(client, 'depot').run('add', 'n', 'north');
  await decoraft('dump depot --to old');
  node.raft.replica.get(Erasures).memory.add({ fingerprints: ['forgotten', 'kept'], timeMs: Date.now() }, 1);
  expect(await decoraft('import old')).toMatch(/^1: .*only remembers its erasures.*use a newer dump/s);
});

it('shows runs and timers, refuses to round an integer, and logs its operator', async () => {
  const { client, logged } = await start(() => ({
    machines: { shelves: entities(Shelf), jugs: entities(Jug), flows: entities(Flow) },
  }));
  await call(client, 'shelves', 's').run('removeIn', 3_600_000);
  await FlowClient.entities(client, 'flows').get('f').start(3_600_000);
  expect(await decoraft('sql --csv', 'select _key, flows.args, key, command from flows, _timers')).toBe(
    '_key,args,key,command\nf,[3600000],s,remove\n',
  );
  workspace.write('jugs.csv', '_key,cents\nj,9007199254740993\n');
  expect(await decoraft('import jugs.csv')).toMatch(/^1: jugs.csv:2: cents/);
  expect(logged.join()).toMatch(/copies some tables.*an operator/);
});

it('runs the commands of the guide', async () => {
  await start(() => ({ machines: { users: entities(Patron), shop: new Depot(), items: entities(Shelf) } }));
  workspace.write('people.csv', 'id,joined\nada,2026-03-01\n');
  workspace.write('orders.csv', 'buyer,id,euros\nada,1,0.05\n');
  workspace.write('shop.items.csv', '_row,name\ntea,Tea\n');
  await decoraft('import shop.items.csv');
  const lines = PAGES.get('docs/copies/dump.md')!.matchAll(
    /^npx decoraft ([^"#\n]+)(?:"(.*)")?(?: > (.*))?/gm,
  );
  let output = '';
  for (const [line, words, sql, file] of lines) {
    output = await decoraft(words!.trim(), ...(sql ? [sql] : []));
    expect(`${output} from ${line}`).not.toMatch(/^\d: /);
    if (file) workspace.write(file, output);
  }
  expect(output).toBe('items: 1 created\n');
});

it('continues an import after kill -9', { tags: 'long' }, async () => {
  const { node } = await start();
  const rows = Array.from({ length: 10_000 }, (_, at) => `j${at},1\n`);
  workspace.write('jugs.csv', `_key,cents\n${rows.join('')}`);
  const first = workspace.start('import', 'jugs.csv');
  const jugs = () => node.raft.replica.entities.stores.get(machineId('jugs'));
  await first.until('the first rows', () => (jugs()?.status.count ?? 0) > 0);
  first.kill();
  await first.finished;
  expect(await decoraft('import jugs.csv')).toMatch(/^jugs: [\d,]+ created, [\d,]+ unchanged/);
  expect(await decoraft('sql --csv', 'select sum(cents) as n from jugs')).toBe('n\n10000\n');
});

it('leaves no dump after kill -9, or on a full disk', { tags: 'long' }, async ({ skip }) => {
  await start(() => ({ machines: { queues: new Queues() } }));
  workspace.write(
    'app.mjs',
    "import { Queues } from '@decoraft/collections'; export const machines = { queues: new Queues() };",
  );
  workspace.write('disk/other', '');
  const args = ['dump', '--to=disk/out', '--app=app.mjs'];
  const killed = workspace.start(...args);
  await killed.until('its temporary folder', () => workspace.list('disk').length > 1);
  killed.kill();
  await killed.finished;
  expect(workspace.has('disk/out')).toBe(false);
  expect(await workspace.runAlone(...args)).toMatchObject({ code: 0 });
  expect(workspace.list('disk')).toEqual(['other', 'out']);

  skip(spawnSync('unshare', ['-rm', 'true']).status !== 0, 'a small disk needs the namespaces of Linux');
  const script = 'mount -t tmpfs -o size=4k none disk && echo >disk/other && "$@"; ls disk';
  const command = ['-rm', 'sh', '-c', script, 'sh', process.execPath, MAIN, ...args];
  const { stderr, stdout } = await promisify(execFile)('unshare', command, { cwd: workspace.root });
  expect([stderr, stdout]).toEqual([expect.stringContaining('a disk is full'), 'other\n']);
});

it('refuses the token of a user, and leaves no files', async () => {
  await start();
  workspace.write('.env', `DECORAFT_TOKEN=${await createToken({ secret, id: 'eve', roles: [] })}`);
  workspace.write('jugs.csv', '_key,cents\neve,100\n');
  const files = workspace.list();
  for (const line of ['dump --to out', 'sql show', 'import jugs.csv'])
    expect(await decoraft(line)).toMatch(/^1: .*PermissionDenied/s);
  expect(workspace.list()).toEqual(files);
});

it(
  'shows the exact total during transactions, transfers by message and a split',
  { tags: 'long' },
  async () => {
    const { client, node } = await start(() => ({
      machines: { jugs: entities(Jug), urns: entities(Urn) },
      placement: {},
    }));
    const progress = { isSplit: false, isDone: false, count: 0 };
    const pouring = Array.from({ length: 4 }, async () => {
      while (!progress.isDone) {
        const count = ++progress.count;
        await call(client, 'jugs', `j${count % 50}`).run('pour', `j${count % 31}`, 1);
        await call(client, 'urns', `${count % 7}/from`).run('pour', `${count % 7}/${count % 5}`, 1);
      }
    });
    await call(client, 'jugs', 'j0').run('pour', 'j1', 1);
    await call(client, 'urns', '0/from').run('pour', '0/0', 1);
    const splitting = node.splitGroup('jugs').finally(() => (progress.isSplit = true));
    const total =
      'select sum(cents) + (select coalesce(sum((args->>0)::int), 0) from _messages) as n, (select sum(cents) from urns) as m from jugs';
    const results = new Set<string>();
    for (let left = 3; left > 0; left -= Number(progress.isSplit))
      results.add(await decoraft('sql --csv', total));
    progress.isDone = true;
    await Promise.all([splitting, ...pouring]);
    expect([...results]).toEqual(['n,m\n0,0\n']);
    workspace.write(
      'jugs.csv',
      `_key,cents\n${Array.from({ length: 9 }, (_, at) => `new/${at},1\n`).join('')}`,
    );
    for (const flags of [['--dry-run'], []])
      expect(await decoraft('import jugs.csv', ...flags)).toMatch(/^jugs: 9 created/);
  },
);
