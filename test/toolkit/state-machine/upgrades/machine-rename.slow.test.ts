import { Queues } from '@decoraft/collections';
import { cmd, StateMachine } from 'decoraft';
import { NamedSubscription } from 'decoraft/client';
import { CREATE_NAMED, machineId, operationId, SUBSCRIPTIONS_NAME } from 'decoraft/internal/protocol';
import { encodeValue } from 'decoraft/internal/rpc';
import { defineOperations } from 'decoraft/internal/state-machine';
import { entities, renamed } from 'decoraft/server';
import { expect, it } from 'vitest';
import { Room } from '../entities/generated/operations.js';
import { RoomClient } from '../entities/generated/room.client.js';
import { createRequest, readReply } from '../../../features/http/support.js';
import { MOVES, STAYS } from '../../../features/split/support.js';
import { call } from '../../../rigs/swarm/feature.js';
import { createReplica, startChat } from './chat-builds.js';
import { BadTill, Till } from './tills.js';

/** Stores an error that contains its registered name. */
class Diary extends StateMachine {
  private errors: string[] = [];

  @cmd post(): string {
    try {
      this.destroy();
    } catch (thrown) {
      this.errors.push(/but (\w+)/.exec(String(thrown))![1]!);
    }
    return this.errors.join();
  }

  @cmd forward(machine: string): void {
    this.send(Diary, machine).post();
  }
}
defineOperations(Diary, '\nmachine Diary\ncmd post(): string\ncmd forward(machine: string): void\n');

const before = () => ({ rooms: entities(Room), diary: new Diary(), writers: entities(Diary) });
const after = () => ({
  halls: renamed(entities(Room), { was: 'rooms' }),
  journal: renamed(new Diary(), { was: 'diary' }),
  writers: entities(Diary),
});

it('switches to the new name at one entry, and serves both names in all parts', async () => {
  const { chat, cluster, deploy, rooms } = await startChat(before);
  const halls = RoomClient.entities(chat, 'halls');
  const parts = await cluster.split();
  const subscribe = (source: typeof rooms) =>
    new NamedSubscription(source, { name: 'all', events: ['onPosted'], whenFull: 'refuse' });
  const postByHttp = (name: string) => {
    const request = createRequest(`http://localhost/api/${name}/${STAYS}/post`, { text: name });
    return cluster.during(readReply(cluster.nodes.get('a')!.http.fetch(request)));
  };
  await cluster.during(subscribe(rooms).create());
  await cluster.during(rooms.get(MOVES).post('first'));

  await deploy(after, 'a');
  expect(await cluster.during(call(chat, 'diary').run('post'))).toBe('diary');
  for (const name of ['rooms', 'halls']) await postByHttp(name);
  expect(await cluster.findDiverged('chat', ...parts)).toEqual([]);

  await deploy(after, 'bc');
  const heard: string[] = [];
  await cluster.during(halls.get(MOVES).onPosted((text) => heard.push(text)));
  for (const name of ['rooms', 'halls']) await cluster.during(halls.get(STAYS).tell(name, MOVES, name));
  for (const name of ['diary', 'journal'])
    await cluster.during(call(chat, 'writers', MOVES).run('forward', name));
  const exported: string[] = [];
  subscribe(halls)
    .consume((batch) => exported.push(...batch.map(({ value }) => value)))
    .catch(String);
  await cluster.pass(1_000);
  expect(heard).toEqual([`${STAYS}: rooms`, `${STAYS}: halls`]);
  expect(exported).toEqual(['first', 'rooms', 'halls', ...heard]);
  expect(await cluster.during(halls.get(MOVES).list())).toEqual(['first', ...heard]);

  await deploy(before, 'a');
  expect(await cluster.during(call(chat, 'journal').run('post'))).toBe('diary,journal,journal,journal');
  expect(cluster.replicas('chat')).toHaveLength(3);
  expect(await cluster.findDiverged('chat', ...parts)).toEqual([]);

  const undeclared = createReplica({ ...before(), rooms: undefined, halls: entities(Room) });
  expect(() => undeclared.restore(cluster.getReplica('chat').snapshot())).toThrow(
    /renamed\(machine, { was: \["rooms","halls"\] }\).*decoraft machine remove halls/,
  );
});

it('keeps the new name in a rollback, and removes the machine by that name', async () => {
  const { admin, chat, cluster, deploy } = await startChat(() => ({ ...before(), till: new Till() }));
  await deploy(() => ({ ...before(), desk: renamed(new BadTill(), { was: 'till' }) }));
  await cluster.during(admin.rollBack());
  expect(await cluster.during(call(chat, 'desk').run('sell'))).toBe(1);
  await cluster.during(admin.removeMachine('desk'));
  for (const name of ['till', 'desk'])
    await expect(cluster.during(call(chat, name).run('sell'))).rejects.toThrow('has removed machine desk');
});

it.for(['rooms', 'halls'])('checks a named subscription to %s against the rules of the new name', (name) => {
  const args = encodeValue(['all', name, [operationId('onPosted')], 'end']);
  const create = { machine: machineId(SUBSCRIPTIONS_NAME), operation: operationId(CREATE_NAMED.name), args };
  const principal = { id: 'ada', roles: ['decoraft:admin'] };
  const targets: string[] = [];
  const checkAccess = (_roles: unknown, { target }: { readonly target: string }) => {
    targets.push(target);
    return principal;
  };
  createReplica(after()).checker.findFirstUse(create, Object.assign(checkAccess, { principal }));
  expect(targets).toEqual([SUBSCRIPTIONS_NAME, 'halls']);
});

it('gives a former name to no other machine', () => {
  expect(() => createReplica({ ...after(), rooms: new Queues() })).toThrow('a former name of machine halls');
  expect(() => createReplica({ rooms: new Queues(), ...after() })).toThrow('rooms is already registered');
  expect(() => renamed(new Diary(), { was: [] })).toThrow('its former name');
});
