import { ReplicatedMap, ReplicatedSet } from '@decoraft/collections';
import { ReplicatedMapClient, ReplicatedSetClient } from '@decoraft/collections/client';
import { getLiveQuery } from 'decoraft/client';
import { expect, it, onTestFinished, vi } from 'vitest';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

async function start() {
  const machines = () => ({ map: new ReplicatedMap(), set: new ReplicatedSet() });
  const world = await VirtualCluster.start({}, { machines });
  onTestFinished(() => world.close());
  const cluster = await world.connect();
  const change = async (call: Promise<unknown>): Promise<void> => {
    await world.during(call);
    await world.pass(100);
  };
  return {
    world,
    change,
    map: new ReplicatedMapClient<number>(cluster, 'map'),
    set: new ReplicatedSetClient<string>(cluster, 'set'),
  };
}

it('a live query of a map follows its key, and does not run for other keys', async () => {
  const { change, map, world } = await start();
  const [value, size] = [getLiveQuery(map.get)('mine'), map.live.size()];
  for (const query of [value, size]) onTestFinished(query.subscribe(() => undefined));
  await change(map.set('mine', 1));
  const get = vi.spyOn(ReplicatedMap.prototype, 'get');
  onTestFinished(() => get.mockRestore());
  await change(map.set('other', 2));
  expect([value.getSnapshot().value, size.getSnapshot().value, get.mock.calls.length]).toEqual([1, 2, 0]);

  // More entries than one batch removes expire together with it.
  const expire = async (): Promise<void> => {
    const keys = [...Array.from({ length: 3_000 }, (_, at) => `${at}`), 'mine'];
    await Promise.all(keys.map((key) => map.set(key, 3, { ttlMs: 1_000 })));
    await new Promise<void>((resolve) => world.clock.after(1_100, resolve));
  };
  for (const remove of [() => map.delete('mine'), () => map.clear(), expire]) {
    await change(map.set('mine', 3));
    expect(value.getSnapshot().value).toBe(3);
    await change(remove());
    expect(value.getSnapshot()).toMatchObject({ status: 'live', value: undefined });
  }
});

it('a live query of a set follows its value', async () => {
  const { change, set } = await start();
  const has = set.live.has('mine');
  onTestFinished(has.subscribe(() => undefined));
  for (const remove of [() => set.delete('mine'), () => set.clear()]) {
    await change(set.add('mine'));
    expect(has.getSnapshot().value).toBe(true);
    await change(remove());
    expect(has.getSnapshot().value).toBe(false);
  }
});
