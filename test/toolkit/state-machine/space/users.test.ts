/** The accepted work of a user outlasts a lack of shared room, although the user has left. */
import { ReplicatedMap } from '@decoraft/collections';
import { ReplicatedMapClient } from '@decoraft/collections/client';
import { expect, it } from 'vitest';
import { Arena } from '../../rpc/limits/arena.js';
import { Pool } from '../../rpc/limits/generated/operations.js';

const BACKEND = 'backend,decoraft:admin';

it('a message of a user waits while the node is nearly full, and runs once there is room', async () => {
  const machines = { pool: new Pool(), map: new ReplicatedMap() };
  const arena = await Arena.start({ machines, settings: { maxSnapshotBytes: 400_000 } });
  const { cluster, leader } = arena;
  const [ada, backend] = [await arena.signIn('ada'), await arena.signIn(BACKEND)];
  const map = new ReplicatedMapClient(backend.client, 'map');
  await cluster.during(map.set('ballast', 'x'.repeat(280_000)));
  await cluster.pass(2_000);

  const action = { kind: 'store', length: 40_000 } as const;
  await expect(cluster.during(ada.open().act(action))).rejects.toMatchObject({ code: 'Overloaded' });
  await cluster.during(ada.open().tell(action));
  await cluster.during(ada.client.close());
  await cluster.pass(10_000);
  expect(leader.replica.messages.status).toEqual({ pending: 1, waiting: 1, failed: 0 });

  await cluster.during(map.clear());
  await cluster.pass(10_000);
  expect(await cluster.during(backend.open().count('ada'))).toBe(1);
});

it('a low limit on messages lets the runs of users finish', async () => {
  const arena = await Arena.start({ groupLimits: { messageBytes: 4_000 } });
  const { cluster } = arena;
  const ada = await arena.signIn('ada');
  await cluster.during(
    ada.relay.start([{ kind: 'nothing' }, { kind: 'nothing', padding: 'x'.repeat(3_000) }]),
  );
  await cluster.pass(5_000);
  expect(await cluster.during(ada.open().count('ada'))).toBe(2);
});
