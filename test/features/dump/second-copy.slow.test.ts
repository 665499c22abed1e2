/** A dump that is imported while its original runs repeats none of that one's work, and loses no sharing in silence. */
import { Queues } from '@decoraft/collections';
import { Queue } from '@decoraft/collections/client';
import { cmd, StateMachine } from 'decoraft';
import { Pauses } from 'decoraft/internal/features/pauses';
import { defineOperations } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { expect, it } from 'vitest';
import { call } from '../../rigs/swarm/feature.js';
import { decoraft, startCluster, useWorkspace, workspace } from './support.js';
import { Team } from './team.js';

const HOUR_MS = 3_600_000;

useWorkspace();

async function start() {
  const started = await startCluster(() => ({
    machines: { club: new Team(), teams: entities(Team), crews: entities(Team), queues: new Queues() },
  }));
  return {
    ...started,
    mail: new Queue<string>(started.client, 'queues', 'mail'),
    listPaused: () => started.node.raft.replica.get(Pauses).names.toSorted(),
    readZoo: () => call(started.client, 'teams', 'zoo').read('read'),
  };
}

/** Writes the dump `old`, with a due timer of `crews` and of `club`, and an item of a queue. */
async function dumpWork() {
  const original = await start();
  await call(original.client, 'teams', 'red').run('fill', 1);
  await call(original.client, 'crews', 'red').run('hold', 'A1', HOUR_MS);
  await call(original.client, 'club').run('hold', 'B1', HOUR_MS);
  await original.mail.enqueue('welcome');
  await decoraft('dump --to old');
  workspace.write(
    'old/_timers.jsonl',
    workspace.read('old/_timers.jsonl').replaceAll(/(?<="due":")\d+/g, '2001'),
  );
  return original;
}

it('pauses the machines that receive work, until the operator runs the printed commands', async () => {
  const original = await dumpWork();
  const copy = await start();
  expect(await decoraft('import old --dry-run')).toContain('decoraft machine resume crews');
  expect(copy.listPaused()).toEqual([]);
  const commands = (await decoraft('import old')).match(/machine resume \w+/g)!;
  expect(copy.listPaused()).toEqual(['club', 'crews', 'queues']);
  expect((await decoraft('import old')).match(/machine resume \w+/g)).toEqual(commands);

  await copy.client.waitForMessages();
  await expect(copy.mail.receive()).rejects.toThrow('queues is paused');
  expect(await copy.readZoo()).toMatchObject({ log: [] });
  expect(await original.mail.receive()).toMatchObject([{ item: 'welcome' }]);

  for (const command of commands) await workspace.run(...command.split(' '));
  await expect.poll(copy.readZoo).toMatchObject({ log: { length: 2 } });
  expect(await copy.mail.receive()).toMatchObject([{ item: 'welcome' }]);
  expect(await decoraft('import old --skip-existing')).not.toContain('resume');
  expect(copy.listPaused()).toEqual([]);
});

it('pauses no machine that has data, and stores nothing until the operator decides', async () => {
  await dumpWork();
  const copy = await start();
  await call(copy.client, 'crews', 'blue').run('fill', 1);
  await copy.mail.enqueue('own');
  expect(await decoraft('import old --skip-existing')).toMatch(
    /^1: crews: .*already has data.*--run-pending.*Nothing was/s,
  );
  expect(copy.listPaused()).toEqual([]);
  expect(await call(copy.client, 'teams', 'red').read('read')).toMatchObject({ budget: 0 });

  expect(await decoraft('import old --skip-existing --run-pending')).not.toContain('resume');
  await expect.poll(copy.readZoo).toMatchObject({ log: { length: 2 } });
});

class Pair extends StateMachine {
  home: unknown = null;
  work: unknown = null;

  @cmd share(kind: string): void {
    this.home = this.work = { object: { city: 'Ulm' }, date: new Date(0), bytes: new Uint8Array(1) }[kind];
  }
}
defineOperations(Pair, 'machine Pair\ncmd share(kind: string): void', {
  state: { fields: { home: 'unknown', work: 'unknown' } },
});

it.each([
  ['object', /^1: pairs: each object that is stored in several places.*--leave-out.*Nothing was/s],
  ['bytes', /^1: pairs: each object that is stored in several places/],
  ['date', /^pairs: 1 created\n$/],
])('asks before it turns a shared %s into copies, if that matters', async (kind, output) => {
  const startPairs = () => startCluster(() => ({ machines: { pairs: entities(Pair) } }));
  await call((await startPairs()).client, 'pairs', 'ada').run('share', kind);
  await decoraft('dump --to old');
  await startPairs();
  expect(await decoraft('import old')).toMatch(output);
  expect(await decoraft('import old --leave-out')).toMatch(/^pairs: 1 /);
});
