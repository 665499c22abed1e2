/** The default quotas follow the room of the leader, and an operator sees who comes near a quota. */
import type { NodeDescription } from 'decoraft/internal/node';
import { DEFAULT_QUOTAS } from 'decoraft/internal/rpc/server';
import { SimulatedDisk } from 'decoraft/internal/storage/simulated';
import { durableStorage } from 'decoraft/parts';
import { entities } from 'decoraft/server';
import { expect, it, onTestFinished } from 'vitest';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { Arena } from './arena.js';
import { Sheet } from './generated/operations.js';
import { SheetClient } from './generated/sheet.client.js';

const MIB = 2 ** 20;
const GIB = 2 ** 30;

it('one user writes more searchable text than the lowest default allows', async () => {
  const { cluster, sheets } = await start(100 * GIB);
  const text = Array.from({ length: 200 }, (_, at) => `word${at}`).join(' ');
  for (let note = 0; note < 70; note++)
    await cluster.during(sheets.get(`${'t'.repeat(200)}/${note}`).write(text));
  expect(cluster.node('a').replica.quotas.getUsed('ada', 'storedBytes')).toBeGreaterThan(8 * MIB);
});

it.each([
  ['a large volume', 100 * GIB, {}, 608],
  ['a small volume', 5 * GIB, {}, 72],
  ['a volume with little room', 0.6 * GIB, {}, 8],
  ['a low maxSnapshotBytes', 100 * GIB, { settings: { maxSnapshotBytes: GIB } }, 32],
])('the defaults follow %s', async (_, freeBytes, options, mebibytes) => {
  const { quotas } = await start(freeBytes + MIB, options);
  expect(quotas).toMatchObject({ storedBytes: mebibytes * MIB, entities: mebibytes * 1_250 });
  expect(quotas.diskBytes).toBeLessThan(freeBytes / 4);
  expect(quotas.machineBytes ?? quotas.storedBytes).toBeLessThanOrEqual(quotas.heapBytes! / 16);
});

it('the groups of a node divide its disk and its heap', async () => {
  const { quotas } = await start(5 * GIB + MIB, {}, ['second', 'third']);
  expect(quotas.storedBytes).toBe(24 * MIB);
  expect(quotas.machineBytes ?? quotas.storedBytes).toBeLessThanOrEqual(quotas.heapBytes! / 48);
});

it('rows without files follow the heap', async () => {
  const { quotas } = await start(undefined);
  expect(quotas.storedBytes).toBeLessThanOrEqual(quotas.heapBytes! / 16);
});

it('a quota that is set stays fixed, and the others grow', async () => {
  const { quotas } = await start(100 * GIB, { quotas: { storedBytes: 8 * MIB } });
  expect([quotas.storedBytes, quotas.machineBytes]).toEqual([8 * MIB, undefined]);
  expect(quotas.timers).toBeGreaterThan(DEFAULT_QUOTAS.timers);
});

it.each(['deletes data', 'gets a higher quota'])('a follower warns of a user until it %s', async (relief) => {
  let storedBytes = 100_000;
  const arena = await Arena.start(
    { machines: { sheets: entities(Sheet) }, quotas: () => ({ storedBytes }) },
    ['a', 'b'],
  );
  const { cluster } = arena;
  const listAfter = async (length: number) => {
    // A node reads the quotas when the user signs in.
    const sheet = SheetClient.entities((await arena.signIn('ada')).client, 'sheets').get('a');
    await arena.attempt(sheet.replace(length));
    await cluster.pass(300);
    return cluster
      .node('b')
      .groupStatus.quotaWarnings.map(({ message }) => message)
      .join();
  };
  expect(await listAfter(70_000)).toBe('');
  expect(await listAfter(85_000)).toMatch(/^"ada" is near its limit, with 85\d+ of 100000 storedBytes/);
  expect(await listAfter(110_000)).toMatch(/^"ada" is at its limit/);
  expect(await cluster.during(cluster.assembled('b').monitor.collectMetrics())).toMatch(
    /users_at_quota\S* 1$/m,
  );
  if (relief === 'gets a higher quota') storedBytes = 1e6;
  expect(await listAfter(relief === 'deletes data' ? 1 : 110_000)).toBe('');
});

it('the leader warns of a user that has used its loggedBytes', async () => {
  const arena = await Arena.start({ quotas: { loggedBytes: 2_000 } });
  const pool = (await arena.signIn('ada')).open();
  for (const length of [3_000, 1])
    await arena.attempt(pool.act({ kind: 'nothing', padding: 'x'.repeat(length) }));
  expect(arena.leader.groupStatus.quotaWarnings[0]?.message).toMatch(/"ada" was refused .* loggedBytes/);
});

/** Starts one node, and returns the quotas that it logs for a user. Without `freeBytes`, it has no files. */
async function start(
  freeBytes: number | undefined,
  options: Partial<NodeDescription> = {},
  handMadeGroups: string[] = [],
) {
  const measureSpace = async () => ({ totalBytes: 200 * GIB, freeBytes: freeBytes! });
  const disk = { ...new SimulatedDisk().forProcess(), measureSpace };
  const cluster = new VirtualCluster(
    {},
    {
      handMadeGroups,
      ...(freeBytes && { getStorage: (id, clock) => durableStorage(`/${id}`, { clock, disk }) }),
    },
  );
  onTestFinished(() => cluster.close());
  await cluster.startNode('a', {
    peers: { a: cluster.address('a') },
    secret: 'the secret of the node in the tests of default quotas',
    auth: () => ({ id: 'ada', roles: [] }),
    machines: { sheets: entities(Sheet) },
    ...options,
  });
  await cluster.pass(2_000);
  const sheets = SheetClient.entities(
    await cluster.connect({ token: 'ada' }, [cluster.address('a')]),
    'sheets',
  );
  await cluster.during(sheets.get('first').write('word'));
  const [session] = cluster.node('a').replica.sessions.ofPrincipal('ada');
  return { cluster, sheets, quotas: session!.principal!.quotas! };
}
