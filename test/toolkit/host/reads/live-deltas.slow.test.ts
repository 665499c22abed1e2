import { entities } from 'decoraft/server';
import { expect, it, onTestFinished } from 'vitest';
import { Room } from '../../state-machine/entities/generated/operations.js';
import { RoomClient } from '../../state-machine/entities/generated/room.client.js';
import { FaultyLinks } from '../../../support/faulty-links.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

it('a live query receives only the change of a long list, and the whole list from another node', async () => {
  const cluster = await VirtualCluster.start({}, { machines: () => ({ rooms: entities(Room) }) });
  onTestFinished(() => cluster.close());
  const writer = RoomClient.entities(await cluster.connect(), 'rooms').get('lobby');
  const messages = Array.from({ length: 100 }, (_, at) => `message ${at} `.repeat(50));
  await cluster.during(Promise.all(messages.map((text) => writer.post(text))));
  const links = new FaultyLinks(cluster.network, cluster.clock);
  const live = RoomClient.entities(await cluster.connect({ transport: links }), 'rooms')
    .get('lobby')
    .live.list();
  onTestFinished(live.subscribe(() => undefined));

  const post = async (text: string): Promise<number> => {
    const before = links.sentBytes;
    const count = messages.push(text);
    await cluster.during(writer.post(text));
    await cluster.until('the list has grown', () => live.getSnapshot().value?.length === count);
    expect(live.getSnapshot().value).toEqual(messages);
    return links.sentBytes - before;
  };
  expect(await post('first')).toBeGreaterThan(50_000);
  for (const text of ['second', 'third']) expect(await post(text)).toBeLessThan(1_000);
  for (const id of ['a', 'b', 'c']) {
    await cluster.stopNode(id);
    await cluster.startNode(id);
    await post(`after a restart of ${id}`);
  }
});
