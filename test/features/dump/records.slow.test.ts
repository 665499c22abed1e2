/** Dumps and imports handle records, and only wake an entity for a migration, an index or an access rule. */
import { event, StateMachine, sub } from 'decoraft';
import { connect } from 'decoraft/client';
import { machineId, operationId } from 'decoraft/internal/protocol';
import { defineOperations, getDefinition } from 'decoraft/internal/state-machine';
import { createToken, entities } from 'decoraft/server';
import { expect, it, onTestFinished, vi } from 'vitest';
import { call } from '../../rigs/swarm/feature.js';
import { defineRelease } from '../../support/releases.js';
import { decoraft, secret, startCluster, useWorkspace, workspace } from './support.js';
import { NewestTeam, Team } from './team.js';

const TEAMS = machineId('teams');
const constructed = vi.fn<() => void>();

class TeamWithCoach extends Team {
  coach = 'none';

  constructor() {
    super();
    constructed();
  }
}
const { table } = getDefinition(Team);
defineOperations(TeamWithCoach, table, { state: { fields: { ...table.state!.fields, coach: 'string' } } });
defineRelease(TeamWithCoach, Team);

useWorkspace();

const start = (Class: new () => StateMachine) =>
  startCluster(() => ({ machines: { teams: entities(Class) } }), workspace.path('data'));

/** Fills teams, and deploys the class. No sweep migrates their records. */
async function deploy(Class: new () => StateMachine, keys: readonly string[]): Promise<void> {
  const { client, node } = await start(Team);
  await Promise.all(keys.map((key) => call(client, 'teams', key).run('fill', 1)));
  const sweeping = vi
    .spyOn(Object.getPrototypeOf(node.raft.replica.sweeps), 'switched')
    .mockReturnValue(undefined);
  onTestFinished(() => sweeping.mockRestore());
  await client.close();
  await node.close();
  const { activations } = (await start(Class)).node.raft.replica.machines;
  await expect.poll(() => activations.of(TEAMS)?.code?.id, { timeout: 20_000 }).toBe(Class.name);
}

it('adds the initial value of a new field, without an instance for each entity', async () => {
  const keys = Array.from({ length: 250 }, (_, at) => `t${100 + at}`);
  await deploy(TeamWithCoach, keys);
  constructed.mockClear();
  await decoraft('dump --to all');
  const fields = '"budget":50,"coach":"none","holds":[],"log":[],"prizes":[["cup",3]]';
  expect(workspace.read('all/teams.jsonl')).toBe(keys.map((key) => `{"_key":"${key}",${fields}}\n`).join(''));
  expect(constructed.mock.calls.length).toBeLessThan(10);
});

it('migrates an outdated record with its rows', async () => {
  await deploy(NewestTeam, ['red']);
  await decoraft('dump --to all');
  expect(['teams', 'teams_dues', 'teams_awards'].map((name) => workspace.read(`all/${name}.jsonl`))).toEqual([
    '{"_key":"red","budget":5000,"holds":[]}\n',
    '{"_key":"red","_row":0,"_value":200}\n',
    '{"_key":"red","_row":"cup","_value":300}\n',
  ]);
});

it('shows the changes that follow the last snapshot', async () => {
  const { client, node } = await start(Team);
  await call(client, 'teams', 'red').run('fill', 1);
  await node.raft.takeSnapshot();
  await call(client, 'teams', 'red').run('note', 'late');
  await call(client, 'teams', 'blue').run('note', 'new');
  await client.close();
  await decoraft('dump --from data --erasures none --to all');
  expect(workspace.read('all/teams.jsonl')).toMatch(/"blue".*"new".*\n.*"red".*"late"/);
});

it('keeps the entities that an import creates out of the cache', async () => {
  const { client, node } = await start(Team);
  await call(client, 'teams', 'red').run('fill', 1);
  workspace.write('teams.jsonl', '{"_key":"blue","budget":1}\n{"_key":"red","budget":2}\n');
  expect(await decoraft('import teams.jsonl --overwrite')).toBe('teams: 1 created, 1 replaced\n');
  expect(node.raft.replica.entities.stores.get(TEAMS)!.status).toMatchObject({ count: 2, awake: 1 });
});

class Locker extends StateMachine {
  static override readonly access = (_caller: unknown, _key: string, { tenant }: Locker) => tenant === '';

  tenant = '';

  @sub({ roles: ['guest'] }) onOpened = event<() => string>();
}
defineOperations(Locker, 'machine Locker\nsub onOpened(): string', {
  state: { fields: { tenant: 'string' } },
});

it('ends a subscription that the rule of an imported entity refuses', async () => {
  await startCluster(() => ({ machines: { lockers: entities(Locker) } }));
  const token = await createToken({ secret, id: 'eve', roles: ['guest'] });
  const eve = await connect([process.env['DECORAFT_ADDRESSES']!], { token });
  onTestFinished(() => eve.close());
  const name = 'onOpened';
  const events = eve.subscribe({
    machine: 'lockers',
    operation: operationId(name),
    name,
    key: 'a',
    args: ['a'],
  });
  await events.ready;
  const ended = vi.fn<(error: unknown) => void>();
  events[Symbol.asyncIterator]().next().catch(ended);
  workspace.write('lockers.jsonl', '{"_key":"a","tenant":"ada"}\n');
  expect(await decoraft('import lockers.jsonl')).toBe('lockers: 1 created\n');
  await expect.poll(() => String(ended.mock.lastCall), { timeout: 20_000 }).toContain('lost its access');
});
