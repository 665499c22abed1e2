import { Queues } from '@decoraft/collections';
import { cmd, StateMachine, table } from 'decoraft';
import { NamedSubscription } from 'decoraft/client';
import { NamedSubscriptions } from 'decoraft/internal/features/export';
import { Split } from 'decoraft/internal/features/split';
import { defineOperations } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { expect, it } from 'vitest';
import { Room } from '../entities/generated/operations.js';
import { RoomClient } from '../entities/generated/room.client.js';
import { collect, findKeys, MOVES, STAYS } from '../../../features/split/support.js';
import { call } from '../../../rigs/swarm/feature.js';
import { createReplica, startChat } from './chat-builds.js';

class Archive extends StateMachine {
  private rows = table<number, number>();
  private fills = 0;

  /** Returns the number of calls and of rows. */
  @cmd fill(count: number): string {
    for (let row = 0; row < count; row++) this.rows.set(this.rows.size, row);
    this.schedule(3_600_000, 'fill', 0);
    return `${++this.fills} ${this.rows.size}`;
  }
}
defineOperations(Archive, '\nmachine Archive\ncmd fill(count: number): string\n');

const withoutRooms = () => ({ halls: entities(Room), queues: new Queues(), archive: new Archive() });
const withRooms = () => ({ ...withoutRooms(), rooms: entities(Room) });

it('deletes entities in all parts, and lets a build without them start', async () => {
  const { admin, chat, cluster, deploy, rooms } = await startChat(withRooms);
  const hall = RoomClient.entities(chat, 'halls').get(MOVES);
  const parts = await cluster.split();
  await cluster.during(Promise.all([STAYS, MOVES].map((key) => rooms.get(key).remind(600_000, 'late'))));
  const events = collect(rooms.get(MOVES).onPosted()).catch(String);
  const mailer = new NamedSubscription(rooms, { name: 'mailer', events: ['onPosted'], whenFull: 'refuse' });
  await cluster.during(mailer.create());
  const contents = await cluster.during(admin.previewMachineRemoval('rooms'));
  expect(contents).toEqual({ entities: 1, timers: 1, namedSubscriptions: ['mailer'] });
  await cluster.pass(200);

  await cluster.during(admin.removeMachine('rooms'));
  await cluster.during(admin.removeMachine('rooms'));
  const removed = 'an operator has removed machine rooms';
  expect(await cluster.during(events)).toContain(removed);
  await expect(cluster.during(rooms.get(STAYS).post('hi'))).rejects.toThrow(removed);
  await expect(cluster.during(rooms.get(STAYS).list())).rejects.toThrow(removed);
  await expect(cluster.during(hall.tell('rooms', STAYS, 'hi'))).rejects.toThrow(removed);
  expect(cluster.getReplica('chat').get(NamedSubscriptions).all).toEqual([]);
  for (const part of ['chat', ...parts]) expect(cluster.getReplica(part).rows.bytes).toBe(0);

  await deploy(withoutRooms, 'a');
  expect(await cluster.during(hall.post('hi'))).toBe(1);
  expect(await cluster.findDiverged('chat', ...parts)).toEqual([]);
});

it('keeps a message from another part as a dead letter, and delivers the next', async () => {
  const { admin, chat, cluster } = await startChat(withRooms);
  const halls = RoomClient.entities(chat, 'halls');
  await cluster.split();
  const hall = halls.get(MOVES);
  await cluster.during(Promise.all([hall.post('hi'), admin.survey()]));
  await cluster.during(
    Promise.all([admin.removeMachine('queues'), hall.mail('lost'), hall.tell('halls', STAYS, 'next')]),
  );
  await cluster.pass(1_000);
  expect(await cluster.during(halls.get(STAYS).list())).toEqual([`${MOVES}: next`]);
  const { records } = cluster.getReplica('chat').messages.list({ state: 'failed' });
  expect(records).toMatchObject([{ command: 'queues.put', error: { code: 'NotFound' } }]);
});

it('deletes many rows in rounds, before the machine starts again', async () => {
  const { admin, chat, cluster } = await startChat(withRooms);
  const fill = (count: number) => cluster.during(call(chat, 'archive').run('fill', count));
  for (let round = 0; round < 5; round++) await fill(1_000);
  await cluster.during(admin.removeMachine('archive'));
  expect(cluster.getReplica('chat').timers.count).toBe(0);
  await cluster.during(admin.reuseMachine('archive'));
  expect(cluster.getReplica('chat').rows.bytes).toBeGreaterThan(0);
  expect(await fill(1)).toBe('1 1');
  expect(await cluster.findDiverged('chat')).toEqual([]);
});

it('finishes a split during which entities are removed and start again', { tags: 'long' }, async () => {
  const { admin, cluster, rooms } = await startChat(withRooms);
  const keys = findKeys(1_500, 1);
  await cluster.during(Promise.all(keys.map((key) => rooms.get(key).remind(600_000, 'late'))));
  const split = cluster.nodes.get('a')!.splitGroup('chat');
  await cluster.until('the copy runs', () =>
    cluster
      .replicas('chat')
      .some(({ isLeader, replica }) => isLeader && replica.get(Split).state.copy?.cursor?.after),
  );
  const root = cluster.getLeader('chat');
  await cluster.during(root.proposer.proposeOwn({ kind: 'remove-machine', name: 'rooms' }));
  expect(root.replica.rows.bytes).toBeGreaterThan(0);
  // The rows that are left have timers, which neither build may find.
  for (const replica of [withRooms(), withoutRooms()].map(createReplica)) {
    replica.restore(root.replica.snapshot());
    expect(replica.stateHash()).toBe(root.replica.stateHash());
    expect(replica.entities.nextDueMs).toBe(Infinity);
  }
  expect(root.replica.entities.nextDueMs).toBe(Infinity);
  await cluster.during(admin.reuseMachine('rooms'));
  const parts = await cluster.during(split);
  expect(await cluster.during(rooms.get(MOVES).post('first'))).toBe(1);
  expect(await cluster.during(collect(rooms.keys()))).toEqual([MOVES]);
  expect(await cluster.findDiverged('chat', ...parts)).toEqual([]);
});

it('refuses an unknown name, and the machines of Decoraft', async () => {
  const { admin, cluster } = await startChat(withRooms);
  await expect(cluster.during(admin.removeMachine('room'))).rejects.toThrow('runs no machine room; it has');
  await expect(cluster.during(admin.removeMachine('decoraft.keys'))).rejects.toThrow('cannot be removed');
  await expect(cluster.during(admin.reuseMachine('rooms'))).rejects.toThrow(
    'no machine rooms has been removed',
  );
});
