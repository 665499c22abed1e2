/** An import keeps the meaning of a dump: its version, its timers, and each instance as a whole. */
import type { StateMachine } from 'decoraft';
import type { Cluster } from 'decoraft/client';
import { IMPORT_DATA, IMPORT_MACHINE } from 'decoraft/internal/protocol';
import { entities } from 'decoraft/server';
import { describe, expect, it, vi } from 'vitest';
import { call } from '../../rigs/swarm/feature.js';
import { beginImport, importData } from '../../support/imports.js';
import { decoraft, startCluster, useWorkspace, workspace } from './support.js';
import { NewestTeam, Team } from './team.js';

const HOUR_MS = 3_600_000;

useWorkspace();

const start = (Class: new () => StateMachine = Team) =>
  startCluster(() => ({ machines: { club: new Class(), teams: entities(Class) } }));

const edit = (path: string, pattern: RegExp, replacement: string): unknown =>
  workspace.write(path, workspace.read(path).replace(pattern, replacement));

describe.each([
  { machine: 'teams', key: 'red' },
  { machine: 'club', key: undefined },
])('$machine', ({ key, machine }) => {
  const team = ({ client }: { client: Cluster }) => call(client, machine, key);

  it('migrates the fields, rows and Maps of an older dump, and refuses a newer one', async () => {
    await team(await start()).run('fill', 1);
    await decoraft(`dump ${machine} --to old`);
    const newest = team(await start(NewestTeam));
    const refusal = /^1: .*has version 1 of \w+, but the cluster runs version 3/s;
    expect(await decoraft(`import old/${machine}_fees.jsonl --into ${machine}.dues`)).toMatch(refusal);
    expect(await decoraft(`import --into ${machine} --sql`, `from 'old/${machine}.jsonl'`)).toMatch(refusal);
    expect(await decoraft('import old --dry-run')).toContain(`${machine}.dues: 1 created`);
    expect(await decoraft('import old')).toContain(`${machine}.awards: 1 created`);
    expect(await decoraft('import old')).toContain(`${machine}: 1 unchanged`);
    expect(await newest.read('read')).toEqual([5_000, 200, 300]);

    await decoraft('dump --to new');
    await start();
    expect(await decoraft('import new')).toMatch(/^1: .*Nothing was imported.*has version 3 of/s);
  });

  it.each([2, 501])('keeps or replaces an instance with all its %i rows', async (members) => {
    const red = team(await start());
    await red.run('fill', members);
    await decoraft(`dump ${machine} --to old`);
    await red.run('leave', members - 1);
    expect(await decoraft('import old')).toMatch(/^1: .*already exists with other data/s);
    expect(await decoraft('import old --skip-existing')).toContain(`${machine}.fees: ${members} kept`);
    expect(await red.read('read')).toMatchObject({ members: members - 1 });

    await red.run('fill', members + 1);
    expect(await decoraft('import old --skip-existing')).toContain(`${machine}: 1 kept`);
    await red.run('hold', 'A1', HOUR_MS);
    expect(await decoraft('import old --overwrite')).toContain(`${machine}: 1 replaced`);
    expect(await red.read('read')).toMatchObject({ members });
    expect(await decoraft('dump _timers --to new')).toMatch(/_timers +0/);
  });

  it('completes an instance after an interruption, although a command has changed it', async () => {
    const source = team(await start());
    await source.run('fill', 1_200);
    await source.run('hold', 'A1', HOUR_MS);
    await decoraft(`dump ${machine} --to old`);
    const second = await start();
    const { replica } = second.node.raft;
    const run = replica.commands.run.bind(replica.commands);
    let parts = 0;
    const failing = vi.spyOn(replica.commands, 'run').mockImplementation((logged, ...rest) => {
      const isLost =
        logged.machine === IMPORT_MACHINE && logged.operation === IMPORT_DATA.id && ++parts === 2;
      return run(isLost ? { ...logged, args: new Uint8Array() } : logged, ...rest);
    });
    expect(await decoraft('import old')).toContain('The import is incomplete');
    failing.mockRestore();
    await team(second).run('leave', 0);
    // A dry run starts from a snapshot, which must have the progress too.
    for (const flags of [['--dry-run'], []])
      expect(await decoraft('import old --skip-existing', ...flags)).toMatch(
        /fees: 1,200 created.*_timers: 1 created/s,
      );
    expect(await team(second).read('read')).toMatchObject({ members: 1_199 });
  });

  it('moves timers with their IDs and callers, and fires an overdue one once, after all data', async () => {
    const first = await start();
    for (const seat of ['A1', 'A2', 'A3']) await team(first).run('hold', seat, HOUR_MS);
    await team(first).run('free', 'A3');
    await call(first.client, 'teams', 'zoo').run('fill', 1);
    await decoraft('dump --to old');
    edit('old/_timers.jsonl', /(\["A2"\],"due":")\d+(.*"principal":\{"id":")[^"]*/, '$12001$2ada');

    const second = await start();
    expect(await decoraft('import old --run-pending')).toMatch(/^club.*_timers: 2 created\n$/s);
    const readZoo = () => call(second.client, 'teams', 'zoo').read('read');
    await expect.poll(readZoo, { timeout: 20_000 }).toEqual({ budget: 50, members: 1, log: ['A2 of ada'] });
    expect(await decoraft('import old --skip-existing')).toContain('_timers: 2 kept');
    await decoraft('dump --to new');
    expect(workspace.read('new/_timers.jsonl')).toBe(
      workspace.read('old/_timers.jsonl').replace(/.*A2.*\n/, ''),
    );
    await team(second).run('hold', 'B1', HOUR_MS);
    const freed = ['A3', 'A2', 'A1', 'B1'].map((seat) => team(second).run('free', seat));
    expect(await Promise.all(freed)).toEqual([false, false, true, true]);
  });

  it('charges a user for her imported timers, so that they can end', async () => {
    const source = team(await start());
    for (const seat of ['A1', 'A2', 'A3']) await source.run('hold', seat, HOUR_MS);
    await decoraft('dump --to old');
    const quotas = { entities: 9, storedBytes: 1e6, timers: 9, messages: 9, heapBytes: 1e9, diskBytes: 1e9 };
    edit('old/_timers.jsonl', /(?<="principal":)\{.*?\}/g, JSON.stringify({ id: 'ada', roles: [], quotas }));
    edit('old/_timers.jsonl', /(?<=\["A1"\],"due":")\d+/, '2001');

    const second = await start();
    await decoraft('import old --run-pending');
    const readZoo = () => call(second.client, 'teams', 'zoo').read('read');
    await expect.poll(readZoo).toMatchObject({ log: ['A1 of ada'] });
    for (const seat of ['A2', 'A3']) expect(await team(second).run('free', seat)).toBe(true);
  });

  it('lets no ID from another file cancel a new timer', async () => {
    const red = team(await start());
    workspace.write(`${machine}.jsonl`, JSON.stringify({ _key: key, holds: { A1: 1 } }));
    expect(await decoraft(`import ${machine}.jsonl`)).toBe(`${machine}: 1 created\n`);
    await red.run('hold', 'B1', HOUR_MS);
    expect(await red.run('free', 'A1')).toBe(false);
  });
});

it('brings a destroyed entity back, and adds no row of another file to a kept one', async () => {
  const { client } = await start();
  for (const key of ['red', 'blue']) await call(client, 'teams', key).run('fill', 1);
  await decoraft('dump teams --to old');
  await call(client, 'teams', 'blue').run('dissolve');
  expect(await decoraft('import old')).toBe(
    'teams: 1 created, 1 unchanged\nteams.fees: 1 created, 1 unchanged\n',
  );
  workspace.write('teams.jsonl', '{"_key":"red","budget":1}');
  workspace.write('teams.fees.jsonl', '{"_key":"red","_row":7,"_value":1}');
  expect(await decoraft('import teams.fees.jsonl teams.jsonl --skip-existing')).toBe(
    'teams: 1 kept\nteams.fees: 1 kept\n',
  );
});

it('moves the due timers that wait in a mailbox, in their order', async () => {
  const createMachines = () => ({ club: new Team(), squads: entities(Team) });
  // The timers wait, because they send to `teams`.
  const first = await startCluster(() => ({ machines: createMachines() }));
  for (const seat of ['A1', 'A2']) await call(first.client, 'squads', 'red').run('hold', seat, 0);
  await call(first.client, 'club').run('hold', 'B1', 0);
  await expect.poll(() => first.node.raft.replica.messages.status.waiting, { timeout: 20_000 }).toBe(3);
  await decoraft('dump club squads --to old');

  const { client } = await startCluster(() => ({ machines: { ...createMachines(), teams: entities(Team) } }));
  expect(await decoraft('import old --run-pending')).toContain('_timers: 3 created');
  const readZoo = async () => JSON.stringify(await call(client, 'teams', 'zoo').read('read'));
  await expect.poll(readZoo, { timeout: 20_000 }).toMatch(/^(?=.*B1).*A1.*A2/);
});

it('refuses rows without their entity, and a timer without its command', async () => {
  const red = call((await start()).client, 'teams', 'red');
  await Promise.all([red.run('fill', 1), red.run('hold', 'A1', HOUR_MS)]);
  await decoraft('dump teams --to old');
  edit('old/_timers.jsonl', /expire/, 'lapse');
  edit('old/teams_fees.jsonl', /red/, 'blue');
  expect(await decoraft('import old')).toMatch(
    /_timers.jsonl:1: .*no command lapse.*Nothing was.*fees.jsonl:1: teams lacks the entity/s,
  );
});

it('does not guess the version of a dump that lacks it, and moves timers that lack IDs', async () => {
  const red = call((await start()).client, 'teams', 'red');
  await Promise.all([red.run('fill', 1), red.run('hold', 'A1', HOUR_MS)]);
  await decoraft('dump teams --to old');
  edit('old/manifest.json', /"(className|version|state|id)":/g, '"no-$1":');
  edit('old/_timers.jsonl', /,"id":.*/, '}');
  const { client } = await start(NewestTeam);
  expect(await decoraft('import old')).toMatch(/^1: .*add "version": 3 to the table teams/s);
  edit('old/manifest.json', /no-version/, 'version');
  expect(await decoraft('import old')).toMatch(/^_timers: this dump has no IDs.*_timers: 1 created/s);
  expect(await call(client, 'teams', 'red').read('read')).toEqual([5_000, 200, 300]);
});

it('stores no data that an upgrade has overtaken', async () => {
  const { client } = await start(NewestTeam);
  await beginImport(client, 'club');
  const storing = importData(
    client,
    { machine: 'club', version: 1 },
    { kind: 'fields', fields: { budget: 50 } },
  );
  await expect(storing).rejects.toThrow('is for version 1 of club, but the group now runs version 3');
});
