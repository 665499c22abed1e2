import { expect, it, onTestFinished } from 'vitest';
import { beginImport, importData } from '../../support/imports.js';
import { findKeys, SplitCluster } from './support.js';

it('an import finds the part of each key through an interceptor, although the key is not its first argument', async () => {
  const cluster = await SplitCluster.create();
  onTestFinished(() => cluster.close());
  await cluster.pass(3_000, 50);
  await cluster.split();
  await cluster.split();
  const { chat, rooms } = await cluster.connectToRooms({ interceptors: [(next) => next] });
  const keys = [0, 1, 2, 3].flatMap((quarter) => findKeys(1, quarter, 4));
  // These calls teach the client the routes to the parts.
  for (const key of keys) await cluster.during(rooms.get(key).post('first'));
  await cluster.during(beginImport(chat, 'rooms'));
  for (const key of keys) {
    const importing = importData(chat, { machine: 'rooms', key }, { kind: 'fields', fields: {} });
    expect(await cluster.during(importing)).toHaveLength(1);
  }
});
