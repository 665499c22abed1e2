import { readFoundingId } from 'decoraft/internal/host';
import { memoryStorage } from 'decoraft/parts';
import { afterEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { FaultyLinks } from '../../support/faulty-links.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

const IDS = ['a', 'b', 'c'];

let cluster: VirtualCluster;
afterEach(() => cluster.close());

const getClusterId = (id: string, group?: string): string => readFoundingId(cluster.node(id, group).log!);

async function emptyAllDisks(): Promise<void> {
  for (const id of IDS) await cluster.stopNode(id);
  for (const id of IDS) cluster.loseDisk(id);
  for (const id of IDS) await cluster.startNode(id);
  await cluster.pass(5_000);
}

/** Returns a disconnected client of the first cluster, and a client of the second with the same session ID. */
async function outliveCluster() {
  cluster = await VirtualCluster.start();
  await cluster.pass(5_000);
  const { lastIndex } = cluster.node('a');
  const links = new FaultyLinks(cluster.network, cluster.clock);
  const survivor = await cluster.connect({ transport: links });
  const old = new CounterClient(survivor, 'counter');
  const oldEvents = old.onChanged();
  await cluster.during(oldEvents.ready);
  for (const id of IDS) links.refuse(cluster.address(id));
  await emptyAllDisks();
  expect(cluster.node('a').lastIndex).toBe(lastIndex);
  const other = new CounterClient(await cluster.connect(), 'counter');
  await cluster.during(other.onChanged().ready);
  return { links, survivor, old, oldEvents, other };
}

describe('a cluster that starts again with empty disks', () => {
  it('has a new ID in every group', async () => {
    const groups = ['main', 'placed', 'own'];
    cluster = await VirtualCluster.start({}, { groups: ['placed'], handMadeGroups: ['own'] });
    const before = groups.map((group) => getClusterId('a', group));
    await emptyAllDisks();
    const after = groups.flatMap((group) => IDS.map((id) => getClusterId(id, group)));
    expect(new Set([...before, ...after]).size).toBe(2 * groups.length);
  });

  it('runs no command of a survivor in the session of another client', async () => {
    const { links, old, other } = await outliveCluster();
    const adding = old.add(100);
    links.heal();
    await expect(cluster.during(adding)).rejects.toThrow(/SessionExpired|ClusterMismatch/);
    expect(await cluster.during(other.add(1))).toBe(1);
  });

  it('sends a survivor no event of another client', async () => {
    const { links, oldEvents, other } = await outliveCluster();
    await cluster.during(other.add(1));
    links.heal();
    const next = oldEvents[Symbol.asyncIterator]().next();
    await expect(cluster.during(next)).rejects.toThrow(/SessionExpired|ClusterMismatch/);
  });

  it('does not let a survivor close the session of another client', async () => {
    const { links, other, survivor } = await outliveCluster();
    survivor.once('statusChanged', () => void survivor.close());
    links.heal();
    await cluster.until('the survivor has closed', () => survivor.status === 'closed');
    expect(await cluster.during(other.add(1))).toBe(1);
  });

  it('refuses an old read token, although it has reached that index', async () => {
    const { other, survivor } = await outliveCluster();
    const reading = other.with({ readToken: survivor.readToken() }).current();
    await expect(cluster.during(reading)).rejects.toThrow('ClusterMismatch');
  });

  it('ignores a node that returns with its old disk', async () => {
    cluster = await VirtualCluster.start();
    await cluster.during(new CounterClient(await cluster.connect(), 'counter').add(100));
    await cluster.pass(1_000);
    const oldDisk = cluster.disks.get('c')!;
    await emptyAllDisks();
    await cluster.stopNode('c');
    cluster.disks.set('c', oldDisk);
    await cluster.startNode('c');
    await cluster.pass(5_000);
    expect(cluster.machine(await cluster.leader()).current()).toBe(0);
    expect(cluster.node('c').leader).toBeUndefined();
  });
});

describe('the founders', () => {
  it('agree on one ID, although a disk is replaced while one of them writes its first entries', async () => {
    cluster = new VirtualCluster();
    const storage = memoryStorage(cluster.random);
    let finishWrite: (() => void) | undefined;
    const open: typeof storage.open = async (options) => {
      const log = await storage.open(options);
      const append = log.append.bind(log);
      log.append = async (batch) => {
        log.append = append;
        await new Promise<void>((resolve) => (finishWrite = resolve));
        return append(batch);
      };
      return log;
    };
    cluster.disks.set('a', new Map([['main', { ...storage, open }]]));
    await cluster.startNode('b');
    await cluster.startNode('c');
    const starting = cluster.startNode('a');
    await cluster.until('a writes its first entries', () => finishWrite);
    for (const id of ['b', 'c']) await cluster.stopNode(id);
    for (const id of ['b', 'c']) cluster.loseDisk(id);
    for (const id of ['b', 'c']) await cluster.startNode(id);
    await cluster.pass(1_000);
    finishWrite!();
    await starting;
    await cluster.pass(1_000);
    expect(new Set(IDS.map((id) => getClusterId(id))).size).toBe(1);
  });
});
