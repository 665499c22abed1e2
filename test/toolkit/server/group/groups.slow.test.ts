import { mkdtemp, readdir, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Cluster, connect } from 'decoraft/client';
import { inspectNode } from 'decoraft/internal/node';
import type { RaftService } from 'decoraft/parts';
import { type DecoraftNode, type NodeOptions, startNode, takeBackup } from 'decoraft/server';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Counter } from '../../../../examples/counter/src/counter.machine.js';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import '../../../../examples/counter/src/generated/operations.js';
import { KeyValueClient } from '../../../../examples/key-value/src/generated/key-value.client.js';
import '../../../../examples/key-value/src/generated/operations.js';
import { KeyValue } from '../../../../examples/key-value/src/key-value.machine.js';
import { freePeers, until } from '../../../support/node-process.js';
import { closeAll, later } from '../../../support/later.js';

const IDS = ['a', 'b', 'c'];
let directory: string;
let peers: Readonly<Record<string, string>>;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'decoraft-groups-'));
  peers = await freePeers(IDS);
});

afterEach(async () => {
  await closeAll();
  await rm(directory, { recursive: true, force: true });
});

const orders = () => ({ machines: { stock: new Counter(), users: new KeyValue() } });

async function start(id: string, options: Partial<NodeOptions> = {}): Promise<DecoraftNode> {
  return later(
    await startNode({
      id,
      dataDir: join(directory, id),
      peers,
      machines: { visits: new Counter(), users: new KeyValue() },
      groups: { orders },
      onFatal: (error) => {
        throw error;
      },
      ...options,
    }),
  );
}

async function startAll(): Promise<Readonly<Record<'a' | 'b' | 'c', DecoraftNode>>> {
  const [a, b, c] = await Promise.all(IDS.map((id) => start(id)));
  if (!a || !b || !c) throw new Error('three nodes were to start');
  return { a, b, c };
}

const startAlone = (groups: NonNullable<NodeOptions['groups']>): Promise<DecoraftNode> =>
  start('a', { peers: { a: peers['a'] ?? '' }, groups });

async function toCluster(): Promise<Cluster> {
  return later(await connect(Object.values(peers)));
}

describe('several Raft groups on one port', () => {
  it('have separate machines, sessions and logs, and share one connection of a client', async () => {
    await startAll();
    const main = await toCluster();
    const other = main.group('orders');
    expect(main.group('orders')).toBe(other);
    expect(main.group('main')).toBe(main);
    await new CounterClient(main, 'visits').add(1);
    await new KeyValueClient(main, 'users').set('k', 'of main');
    await new CounterClient(other, 'stock').add(7);
    await new KeyValueClient(other, 'users').set('k', 'of orders');
    expect(await new CounterClient(other, 'stock').current()).toBe(7);
    expect(await new KeyValueClient(other, 'users').get('k')).toBe('of orders');
    expect(await new KeyValueClient(main, 'users').get('k')).toBe('of main');
    await expect(new CounterClient(main, 'stock').current()).rejects.toMatchObject({ code: 'NotFound' });
    await expect(new CounterClient(other, 'visits').current()).rejects.toMatchObject({ code: 'NotFound' });

    await other.close();
    expect(await new CounterClient(main, 'visits').add(1)).toBe(2);
    const again = main.group('orders');
    expect(await new CounterClient(again, 'stock').add(1)).toBe(8);
    await main.close();
    await expect(new CounterClient(again, 'stock').add(1)).rejects.toMatchObject({ code: 'Cancelled' });
    expect(() => main.group('users')).toThrow(/closed/);
  });

  it('have separate directories, which can be inspected and backed up like those of a node', async () => {
    const nodes = await startAll();
    const alone = later(await connect(Object.values(peers), { group: 'orders' }));
    await new CounterClient(alone, 'stock').add(5);
    await until('a has a replica', () => nodes.a.groups.get('orders')?.isServing === true);
    const file = join(directory, 'orders.backup');
    await takeBackup({ from: [nodes.a.address], groups: ['orders'], to: file });
    for (const node of Object.values(nodes)) await node.close();
    expect(await readdir(join(directory, 'a', 'placed'))).toEqual(['orders']);
    for (const path of [join(directory, 'a'), join(directory, 'a', 'placed', 'orders')]) {
      const inspection = await inspectNode(path);
      expect(inspection).toMatchObject({
        kind: 'inspected',
        cluster: { members: expect.anything() as unknown },
      });
    }
    await startAll();
    expect(await new CounterClient(alone, 'stock').current()).toBe(5);
  });

  it('are reported by the node if it does not have them', async () => {
    await startAll();
    const nobody = new CounterClient((await toCluster()).group('nobody'), 'stock', { timeoutMs: 2_000 });
    await expect(nobody.current()).rejects.toThrow('does not host the group');
  });

  it('use the segment size of the node or the group, which may change between starts', async () => {
    const getSizes = async (path: string): Promise<readonly number[]> => {
      const names = await readdir(path);
      const segments = names
        .filter((name) => name.endsWith('.segment'))
        .map((name) => stat(join(path, name)));
      return (await Promise.all(segments)).map(({ size }) => size);
    };
    const own = join(directory, 'a');
    const begin = (segmentBytes: number): Promise<DecoraftNode> => {
      const groups = { orders, returns: () => ({ ...orders(), segmentBytes: 8_192 }) };
      return start('a', { peers: { a: peers['a'] ?? '' }, segmentBytes, groups });
    };
    const node = await begin(65_536);
    const client = await toCluster();
    for (const name of ['orders', 'returns']) await new CounterClient(client.group(name), 'stock').add(1);
    expect(new Set(await getSizes(own))).toEqual(new Set([65_536]));
    expect(new Set(await getSizes(join(own, 'placed', 'orders')))).toEqual(new Set([65_536]));
    expect(new Set(await getSizes(join(own, 'placed', 'returns')))).toEqual(new Set([8_192]));
    await node.close();
    await begin(16_384);
    for (const name of ['orders', 'returns']) {
      expect(await new CounterClient(client.group(name), 'stock').add(1)).toBe(2);
    }
  });

  it('start although onReplica rejects', async () => {
    await startAlone({ orders: () => ({ ...orders(), onReplica: () => Promise.reject(new Error('no')) }) });
    expect(await new CounterClient((await toCluster()).group('orders'), 'stock').add(7)).toBe(7);
  });

  it('pass each replica to onReplica before its first command', async () => {
    const observed: unknown[] = [];
    const onReplica = (raft: RaftService) =>
      void raft.observe('stock', 'onChanged', [], (event) => observed.push(event));
    await startAlone({ orders: () => ({ ...orders(), onReplica }) });
    await new CounterClient((await toCluster()).group('orders'), 'stock').add(7);
    await expect.poll(() => observed).toMatchObject([{ value: 7 }]);
  });

  it('fail separately: a failed group stops neither its node nor other groups', async () => {
    const failed: unknown[] = [];
    const groups = {
      orders,
      fragile: () => ({ ...orders(), onFatal: (error: unknown) => failed.push(error) }),
    };
    const a = await startAlone(groups);
    const main = await toCluster();
    const stock = new CounterClient(main.group('fragile'), 'stock');
    await stock.add(1);
    await a.groups.get('fragile')?.log?.close();
    await expect(stock.with({ timeoutMs: 500 }).add(1)).rejects.toMatchObject({
      code: expect.anything() as unknown,
    });
    await until('it has failed', () => failed.length === 1);
    expect(await new CounterClient(main, 'visits').add(1)).toBe(1);
    expect(await new CounterClient(main.group('orders'), 'stock').add(1)).toBe(1);
    await a.close();
    await startAlone(groups);
    expect(await stock.current()).toBe(1);
  });
});

describe('an invalid group is rejected by name', () => {
  it.each(['', '..', 'a/b', 'Orders', 'x'.repeat(65), '-x', 'a b', '__proto__', 'a-*'])(
    '%j',
    async (name) => {
      const node = await startAlone({ orders });
      const refusal = {
        code: 'InvalidArgument',
        message: expect.stringContaining(JSON.stringify(name)) as unknown,
      };
      await expect(start('a', { groups: { [name]: orders } })).rejects.toMatchObject(
        name === '' ? { code: refusal.code } : refusal,
      );
      const client = await toCluster();
      expect(() => client.group(name)).toThrow(JSON.stringify(name));
      await expect(connect([node.address], { group: name })).rejects.toMatchObject(refusal);
    },
  );

  const withOptions = (options: object) => ({ groups: { x: () => ({ ...orders(), ...options }) } });

  it.each([
    ["main is the node's main group", { groups: { main: orders } }],
    ['groups.x must be a function, such as () => ({ machines })', { groups: { x: orders() } }],
    ['group x: unknown option machine;', withOptions({ machine: 1 })],
    ['group x: unknown option peers;', withOptions({ peers: {} })],
    ['group x: segmentBytes must be an integer of at least 4096', withOptions({ segmentBytes: 4_095 })],
    ['startNode: segmentBytes must be an integer of at least 4096', { segmentBytes: 1.5 }],
    ['group x: machines must be', { groups: { x: () => ({}) } }],
    ['electionTicks', withOptions({ settings: { electionTicks: -1 } })],
    ['settings: unknown option tickMs', withOptions({ settings: { tickMs: 10 } })],
    ['groupLimits: unknown option cachedReplies', withOptions({ groupLimits: { cachedReplies: 10 } })],
    ['timers', withOptions({ groupLimits: { timers: -1 } })],
    [
      'membership is already registered',
      withOptions({ machines: { membership: new Counter() }, membership: true }),
    ],
    // Found by searching about three million names.
    ['have the same hash', { groups: { 'group-10unw': orders, 'group-1xwba': orders } }],
  ])('before the node creates a file: %s', async (message, options) => {
    await expect(start('a', options as never)).rejects.toThrow(message);
    expect(await readdir(directory)).toEqual([]);
  });
});
