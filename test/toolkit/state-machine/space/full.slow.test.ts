import { ReplicatedMap } from '@decoraft/collections';
import { ReplicatedMapClient } from '@decoraft/collections/client';
import { DecoraftError } from 'decoraft';
import { entities } from 'decoraft/server';
import { expect, it, onTestFinished, vi } from 'vitest';
import { defineUncompiled } from '../../../support/releases.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { Shelf } from './generated/operations.js';
import { ShelfClient } from './generated/shelf.client.js';

const BALLAST = 'x'.repeat(90_000);

/** Its changes are invisible, and it does not list its `commandsThatAddData`. */
class OpaqueShelf extends Shelf {
  static readonly $withoutRollback = true;
}
defineUncompiled(OpaqueShelf);

/** Fills a group beyond 80% of its largest snapshot. */
async function fill() {
  const log = vi.fn();
  const machines = () => ({
    shelf: new Shelf(),
    shelves: entities(Shelf),
    opaque: new OpaqueShelf(),
    map: new ReplicatedMap(),
  });
  const world = await VirtualCluster.start({ maxSnapshotBytes: 150_000 }, { machines, logger: { log } });
  onTestFinished(() => world.close());
  const cluster = await world.connect();
  const [shelf, map] = [new ShelfClient(cluster, 'shelf'), new ReplicatedMapClient(cluster, 'map')];
  const shelves = ShelfClient.entities(cluster, 'shelves');
  for (const each of [shelf, shelves.get('old')]) {
    const lines = ['a', 'ab', 'b', 'c'].map((line) => each.append(line));
    await world.during(Promise.all([...lines, each.set('k', 'text'), each.set('l', ''), each.toggle('t')]));
    const notes = [each.note('short', ''), each.note('long', 'x'.repeat(200)), each.note('n', 'text')];
    await world.during(Promise.all([...notes, each.renew(), each.stamp()]));
  }
  await world.during(map.set('first', BALLAST));
  await world.pass(2_000);
  const warnings = log.mock.calls
    .filter(([level]) => level === 'warn')
    .map(([, message]) => message as string);
  await world.during(map.set('second', BALLAST.slice(50_000)));
  await world.pass(2_000);
  const getCode = (call: Promise<unknown>) =>
    world.during(
      call.then(
        () => 'done',
        (thrown: { code: string }) => thrown.code,
      ),
    );
  return { world, cluster, shelf, shelves, map, warnings, getCode };
}

it('a full group warns first, refuses what adds data, and accepts it again after a deletion', async () => {
  const { getCode, map, warnings, world } = await fill();
  expect(warnings).toContainEqual(expect.stringContaining('nearly full: its snapshot has 0.1 MiB'));
  await expect(world.during(map.set('third', 1))).rejects.toMatchObject({
    code: 'NoSpace',
    mayHaveHappened: false,
    message: expect.stringMatching(
      /map.set adds data, but node . is full: .*delete data, or raise/,
    ) as string,
  });
  expect(await world.during(map.size())).toBe(2);
  expect(await getCode(map.clear())).toBe('done');
  await world.pass(5_000);
  expect(await getCode(map.set('third', 1))).toBe('done');
});

it('a full node notices a deletion although its next snapshot fails', async () => {
  const { getCode, map, world } = await fill();
  vi.spyOn(world.node('b').log!, 'saveSnapshot').mockRejectedValueOnce(
    new DecoraftError('DiskFull', 'ENOSPC'),
  );
  expect(await getCode(map.clear())).toBe('done');
  await world.pass(10_000);
  expect(await getCode(map.set('third', 1))).toBe('done');
});

it.each(['machine', 'entity'])(
  'a trial finds the commands of a %s that add data, and leaves no trace',
  async (kind) => {
    const { getCode, shelf: single, shelves, world } = await fill();
    const shelf = kind === 'machine' ? single : shelves.get('old');
    const events: number[] = [];
    await world.during(shelf.onChanged((count) => events.push(count)));
    const adding = [
      () => shelf.set('new', ''),
      () => shelf.set('k', 'longer text'),
      () => shelf.toggle('new'),
      () => shelf.append(''),
      () => shelf.double(),
      () => shelf.stamp(),
      () => shelf.note('new', ''),
      () => shelf.note('n', 'longer text'),
      () => shelf.appendLater('line'),
    ];
    const others = [
      () => shelf.set('k', 'TEXT'),
      () => shelf.set('k'),
      () => shelf.clear(),
      () => shelf.toggle('t'),
      () => shelf.shift(),
      () => shelf.renew(),
      () => shelf.dropNote('short'),
      () => shelf.keep('a'),
      () => shelf.note('n', ''),
      () => shelf.note('n'),
    ];
    for (const call of adding) expect(await getCode(call()), String(call)).toBe('NoSpace');
    for (const call of others) expect(await getCode(call()), String(call)).toBe('done');
    await world.pass(2_000);
    expect(events).toEqual([3, 4]);
    expect(new Set(['a', 'b', 'c'].map((id) => world.node(id).stateHash)).size).toBe(1);
  },
);

it('a refused command does not fail its neighbours, and an entity can be destroyed but not created', async () => {
  const { getCode, shelves } = await fill();
  const calls = [shelves.get('old').shift(), shelves.get('new').clear(), shelves.get('old').discard()];
  const codes = calls.map((call) =>
    call.then(
      () => 'done',
      (thrown: { code: string }) => thrown.code,
    ),
  );
  await getCode(Promise.all(codes));
  expect(await Promise.all(codes)).toEqual(['done', 'NoSpace', 'done']);
});

it('a class with invisible changes is told to list its commands', async () => {
  const { cluster, world } = await fill();
  await expect(world.during(new ShelfClient(cluster, 'opaque').clear())).rejects.toThrow(
    'commandsThatAddData',
  );
});
