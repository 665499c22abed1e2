import { entities } from 'decoraft/server';
import { expect, it, onTestFinished } from 'vitest';
import { EntityLog } from '../entities/entity-log.js';
import { Seat } from '../entities/generated/operations.js';
import { SeatClient } from '../entities/generated/seat.client.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

/** Returns a group without space, whose only session is taken. */
async function fill() {
  const world = await VirtualCluster.start(
    { maxSnapshotBytes: 150_000 },
    { groups: [], machines: () => ({ seats: entities(Seat) }), limits: () => ({ sessions: 1 }) },
  );
  onTestFinished(() => world.close());
  const seats = SeatClient.entities(await world.connect(), 'seats');
  // One batch, so that the group cannot become full before the last note.
  const notes = Array.from('abcdefghijklm', (key) => seats.get(key).note('x'.repeat(10_000)));
  await world.during(Promise.all(notes));
  await world.pass(2_000);
  await expect(world.during(seats.get('a').note('more'))).rejects.toMatchObject({ code: 'NoSpace' });
  return { world, seats };
}

it('a group without space or free sessions splits, and then takes data again', { tags: 'slow' }, async () => {
  const { seats, world } = await fill();
  await world.during(world.assembled('a').splitGroup('seats'));
  await world.pass(5_000);
  await world.during(seats.get('a').note('more'));
  expect(await world.during(seats.get('a').read())).toHaveLength(2);
});

it('entities with hidden fields shrink and are destroyed in a full group', async () => {
  const { seats, world } = await fill();
  await world.during(Promise.all([seats.get('a').clear(), seats.get('b').remove()]));
  for (const key of 'ab') expect(await world.during(seats.get(key).read())).toEqual([]);
});

it('a user cannot take a reserved session', () => {
  const log = new EntityLog(Seat);
  log.append({ kind: 'configure', onlyFirst: false, limits: { sessions: 1 } });
  const { outcome } = log.append({ kind: 'open-session', timeoutMs: 5_000, isReserved: true });
  expect(outcome).toMatchObject({ code: 'Overloaded' });
});
