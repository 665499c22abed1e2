import { Queue } from '@decoraft/collections/client';
import { NamedSubscription } from 'decoraft/client';
import { afterEach, describe, expect, it } from 'vitest';
import { RoomClient } from '../../toolkit/state-machine/entities/generated/room.client.js';
import { collect, count, createMachines, findKeys, getRooms, MOVES, SplitCluster, STAYS } from './support.js';

let cluster: SplitCluster;

afterEach(() => cluster.close());

describe('a split', () => {
  it(
    'keeps commands, events, live queries and messages in order while one group becomes four',
    { tags: 'slow' },
    async () => {
      cluster = await SplitCluster.create('abcd');
      const { chat, rooms } = await cluster.connectToRooms();
      const keys = [0, 1, 2, 3].flatMap((part) => findKeys(2, part, 4));
      const [events, values] = [keys.map((): string[] => []), keys.map((): string[] => [])];
      const named = new NamedSubscription(rooms, { name: 'all', events: ['onPosted'], whenFull: 'refuse' });
      await cluster.during(named.create());
      const exported: { key: string; value: string; position: string }[] = [];
      void named.consume((batch) => exported.push(...batch));
      for (const [at, key] of keys.entries()) {
        await cluster.during(rooms.get(key).onPosted((text) => events[at]!.push(text)));
        rooms
          .get(key)
          .live.list()
          .subscribe(({ value = [] }) => (values[at] = value));
      }
      const calls: Promise<unknown>[] = [];
      let rounds = 0;
      const write = (): void => {
        const round = rounds++;
        for (const [at, key] of keys.entries()) {
          calls.push(
            rooms
              .get(key)
              .post(`${round}`)
              .then((length) => expect(length).toBe(round + 1)),
          );
          calls.push(rooms.get(key).tell('rooms', `inbox-${at}`, `${round}`));
        }
        timer = cluster.clock.after(20, write);
      };
      let timer = cluster.clock.after(0, write);

      expect([await cluster.split(), await cluster.split('rooms'), await cluster.split()]).toEqual([
        ['chat--2'],
        ['chat--3'],
        ['chat--4'],
      ]);
      timer.cancel();
      await cluster.during(Promise.all(calls));
      const expected = keys.map(() => count(rounds));
      await cluster.until(
        'all has arrived',
        () =>
          exported.length >= 2 * rounds * keys.length &&
          [...events, ...values].every(({ length }) => length >= rounds),
      );
      expect({ events, values }).toEqual({ events: expected, values: expected });
      expect(
        keys.map((key) => exported.filter((event) => event.key === key).map(({ value }) => value)),
      ).toEqual(expected);
      expect(exported.map(({ position }) => position)).toEqual(
        [...new Set(exported.map(({ position }) => position))].toSorted(),
      );
      const { rooms: fresh } = await cluster.connectToRooms();
      for (const [at, key] of keys.entries()) {
        const inbox = fresh.get(`inbox-${at}`);
        expect(await cluster.during(inbox.list())).toEqual(count(rounds).map((text) => `${key}: ${text}`));
      }
      expect(await cluster.during(collect(getRooms(chat).keys()))).toEqual(
        [...keys, ...keys.map((_, at) => `inbox-${at}`)].toSorted(),
      );
      expect(await cluster.findDiverged('chat', 'chat--2', 'chat--3', 'chat--4')).toEqual([]);
    },
  );

  it('moves timers and sessions with their entities, which still reach the single machines', async () => {
    cluster = await SplitCluster.create();
    const [{ chat, rooms }, guest] = [await cluster.connectToRooms(), await cluster.connectToRooms()];
    const room = rooms.get(MOVES);
    await cluster.during(Promise.all([room.remind(5_000, 'due'), guest.rooms.get(MOVES).enter()]));
    await cluster.split();
    expect(await cluster.during(room.list())).toEqual([]);
    await cluster.during(guest.chat.close());
    await cluster.during(room.mail('hello'));
    await cluster.pass(6_000, 50);
    expect(await cluster.during(room.list())).toEqual(['left', 'due']);
    expect(await cluster.during(new Queue(chat, 'queues', 'mail').receive())).toMatchObject([
      { item: { text: 'hello' } },
    ]);
  });

  it(
    'copies thousands of entities, one larger than a message, and deletes them in the parent',
    { tags: 'long' },
    async () => {
      cluster = await SplitCluster.create();
      const { rooms } = await cluster.connectToRooms();
      const keys = count(2_500);
      await cluster.during(Promise.all(keys.map((key) => rooms.get(key).post(key))));
      for (const letter of 'abc') await cluster.during(rooms.get(MOVES).post(letter.repeat(500_000)));
      await cluster.split();
      expect(await cluster.during(Promise.all(keys.map((key) => rooms.get(key).list())))).toEqual(
        keys.map((key) => [key]),
      );
      expect(await cluster.during(rooms.get(MOVES).describe())).toContain('1500000 letters');
      expect(await cluster.during(collect(rooms.keys()))).toEqual([...keys, MOVES].toSorted());
      await cluster.pass(1_000);
      expect(cluster.countStored('chat') + cluster.countStored('chat--2')).toBe(keys.length + 1);
    },
  );

  it('of main moves all its entities to two placed groups', async () => {
    cluster = new SplitCluster();
    for (const id of 'abc') await cluster.startAll(id, { machines: createMachines(), groups: {} });
    const rooms = RoomClient.entities(await cluster.connect(), 'rooms');
    await cluster.during(Promise.all([STAYS, MOVES].map((key) => rooms.get(key).post('before'))));
    expect(await cluster.split('rooms')).toEqual(['main--2', 'main--3']);
    await cluster.during(rooms.get(MOVES).tell('rooms', STAYS, 'after'));
    await cluster.pass(500);
    expect(await cluster.during(rooms.get(STAYS).list())).toEqual(['before', `${MOVES}: after`]);
    expect(['main', 'main--2', 'main--3'].map((group) => cluster.countStored(group))).toEqual([0, 1, 1]);
  });
});
