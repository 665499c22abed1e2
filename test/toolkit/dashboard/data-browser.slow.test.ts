import { DATA_BROWSER } from 'decoraft/internal/dashboard';
import { entities } from 'decoraft/server';
import { expect, it } from 'vitest';
import { Room } from '../state-machine/entities/generated/operations.js';
import { RoomClient } from '../state-machine/entities/generated/room.client.js';
import { Shelf } from '../state-machine/space/generated/operations.js';
import { ShelfClient } from '../state-machine/space/generated/shelf.client.js';
import { ChatClient } from '../state-machine/tables/generated/chat.client.js';
import { Chat } from '../state-machine/tables/generated/operations.js';
import { emptyCaches } from '../../support/caches.js';
import { startDashboards } from './support.js';

const DATA = DATA_BROWSER.machine;

it('lists machines and entities, and shows their fields in pages', async () => {
  emptyCaches();
  const machines = () => ({ shelf: new Shelf(), rooms: entities(Room) });
  const { allRows, cluster, page, world } = await startDashboards(machines);
  const [shelf, rooms] = [new ShelfClient(cluster, 'shelf'), RoomClient.entities(cluster, 'rooms')];
  const keys = Array.from({ length: 120 }, (_, at) => `key ${100 + at}`);
  const text = 'x'.repeat(1_000);
  await world.during(Promise.all(keys.flatMap((key) => [shelf.set(key, text), rooms.get(key).post(key)])));
  await world.during(shelf.note('', 'without a name'));

  expect(await allRows(DATA)).toMatchObject([
    { name: 'counter' },
    { name: 'rooms', className: 'Room', entities: 120 },
    { name: 'shelf', entities: undefined, size: '120 kB' },
  ]);
  expect((await allRows(DATA, ['rooms'])).map(({ key }) => key)).toEqual(keys);
  expect((await allRows(DATA, ['shelf', 'texts'])).map(({ name }) => name)).toEqual(keys);
  for (const path of [['rooms'], ['shelf', 'texts']])
    expect((await page(DATA, path, { search: 'key 21' })).table?.rows).toHaveLength(10);
  // Without events.
  expect(await allRows(DATA, ['rooms', 'key 100'])).toMatchObject([
    { name: 'messages', type: 'Array of 1', value: '["key 100"]' },
    { name: 'present', type: 'Set of 0' },
    { name: 'reminder', type: 'undefined' },
    { name: 'letters', value: '7' },
  ]);
  const [note] = (await page(DATA, ['shelf', 'notes'])).table!.rows;
  expect((await page(DATA, [...note!.path!, 'text'])).facts.at(-1)?.value).toBe('"without a name"');
  for (const path of [
    ['nothing'],
    ['rooms', 'unknown'],
    ['shelf', 'texts', 'unknown'],
    ['shelf', 'constructor'],
  ])
    await expect(page(DATA, path)).rejects.toMatchObject({ code: 'NotFound' });
});

it('shows the rows of a table in pages', async () => {
  const { allRows, cluster, page, world } = await startDashboards(() => ({ chats: entities(Chat) }));
  const chat = ChatClient.entities(cluster, 'chats').get('a');
  const texts = Array.from({ length: 120 }, (_, at) => `${at}`);
  await world.during(Promise.all(texts.map((text) => chat.post({ author: 'ann', text }))));

  const path = ['chats', 'a', 'messages'];
  const [, field] = await allRows(DATA, ['chats', 'a']);
  expect(field).toMatchObject({ name: 'messages', type: 'Table of 120' });
  expect(await allRows(DATA, ['chats'])).toMatchObject([{ Size: expect.stringMatching(/^19 kB/) }]);
  expect((await allRows(DATA, path)).map(({ key }) => key)).toEqual(texts);
  const [row] = (await page(DATA, path, { filter: '77' })).table!.rows;
  expect((await page(DATA, [...row!.path!, 'text'])).facts.at(-1)?.value).toBe('"77"');
  await expect(page(DATA, [...path, '120'])).rejects.toMatchObject({ code: 'NotFound' });
});
