/** `dump`, `sql` and `import`, against real nodes. */
import { Queues } from '@decoraft/collections';
import type { StateMachine } from 'decoraft';
import { connect, Secret } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { machineId } from 'decoraft/internal/protocol';
import { createSecret, createToken, entities, startNode } from 'decoraft/server';
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { Workspace } from '../../packages/cli/test/command.js';
import { freePeers } from '../support/node-process.js';
import { useProductionMode } from '../support/production.js';
import { call } from '../swarm/feature.js';
import { Depot, Jug, Shelf } from './generated/operations.js';

const secret = createSecret();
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

let workspace: Workspace;

beforeEach(useProductionMode);
beforeEach(() => {
  workspace = new Workspace({
    'app.mjs': 'export const { machines, placement } = createCode();',
    '.env': `DECORAFT_SECRET=${secret}`,
  }).install();
});
afterEach(() => void vi.unstubAllGlobals().unstubAllEnvs());

/** Starts an empty cluster, to which the following commands go. */
async function start(create: () => { machines: Record<string, StateMachine> } = createCode) {
  vi.stubGlobal('createCode', create);
  const peers = await freePeers(['a']);
  const options = { id: 'a', peers, secret, dataDir: ':memory:', logger: noopLogger, handleSignals: false };
  const node = await startNode({ ...options, ...create(), settings: { electionTicks: 3 } });
  const client = await connect([peers['a']!], { secret, sessionTimeoutMs: 60_000 });
  onTestFinished(() => client.close().then(() => node.close()));
  vi.stubEnv('DECORAFT_ADDRESSES', peers['a']);
  return { client, node };
}

async function decoraft(line: string, ...more: string[]): Promise<string> {
  const { code, errors, output } = await workspace.run(...line.split(' '), ...more, '--app=app.mjs');
  return code === 0 ? output : `${code}: ${output}${errors}`;
}

it('brings random values of every type into an empty cluster', async () => {
  const first = await start();
  const keys = Array.from({ length: 100 }, (_, at) => `s${at}`);
  const samples = fc.sample(GOODS, { numRuns: 200, seed: 1 });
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
  expect(await decoraft('import one')).toMatch(/^queues: 1 row left out.*shelves.goods: 200 created/s);
  expect(await decoraft('import one')).toMatch(/shelves: 100 unchanged.*shelves.goods: 200 unchanged/s);
  const [before, after] = [first, second].map(({ node }) =>
    keys.map((key) => node.raft.replica.machines.inspect(machineId('shelves'))!.readFields(key)!['latest']),
  );
  expect(after).toStrictEqual(before);
  await decoraft('dump --to two --reveal-secrets');
  for (const table of ['shelves', 'shelves_goods', 'depot', 'depot_sites'])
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
    /^1: shelves.csv:3: has the same key as line 2/,
  );
  expect(await load('2,"Bo')).toMatch(/^1: .*shelves.csv:\d: Quote Not Closed/s);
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
    await decoraft('sql --json', 'select _row as _key, name from depot_sites'),
  );
  expect(await decoraft('import shelves.jsonl')).toBe('shelves: 2 created\n');
  await workspace.run('backup', '--to', 'old');
  expect(await workspace.run('erase', 'shelves/n', '--force')).toMatchObject({ code: 0, errors: '' });
  expect(await decoraft('sql --from old --csv', 'select _key from shelves')).toBe('_key\ns\n');
  vi.stubEnv('DECORAFT_ADDRESSES', undefined);
  expect(await decoraft('dump --from old --to out')).toMatch(/^2: .*may have data that was erased later/);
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

it('shows the exact total during transfers by message and a split', { tags: 'long' }, async () => {
  const { client, node } = await start(() => ({ machines: { jugs: entities(Jug) }, placement: {} }));
  const progress = { isSplit: false, isDone: false, count: 0 };
  const pouring = Array.from({ length: 4 }, async () => {
    while (!progress.isDone)
      await call(client, 'jugs', `j${++progress.count % 50}`).run('pour', `j${progress.count % 31}`, 1);
  });
  await call(client, 'jugs', 'j0').run('pour', 'j1', 1);
  const splitting = node.splitGroup('jugs').finally(() => (progress.isSplit = true));
  const total =
    'select sum(cents) + (select coalesce(sum((args->>0)::int), 0) from _messages) as n from jugs';
  const results = new Set<string>();
  for (let left = 3; left > 0; left -= Number(progress.isSplit))
    results.add(await decoraft('sql --csv', total));
  progress.isDone = true;
  await Promise.all([splitting, ...pouring]);
  expect([...results]).toEqual(['n\n0\n']);
  workspace.write(
    'jugs.csv',
    `_key,cents\n${Array.from({ length: 9 }, (_, at) => `new/${at},1\n`).join('')}`,
  );
  for (const flags of [['--dry-run'], []])
    expect(await decoraft('import jugs.csv', ...flags)).toMatch(/^jugs: 9 created/);
});
