import { mkdtemp, readdir, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Cluster, connect } from 'decoraft/client';
import { type DecoraftNode, inspectNode, type NodeOptions, startNode, takeBackup } from 'decoraft/server';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Counter } from '../../examples/counter/src/counter.machine.js';
import { CounterClient } from '../../examples/counter/src/generated/counter.client.js';
import '../../examples/counter/src/generated/operations.js';
import { KeyValueClient } from '../../examples/key-value/src/generated/key-value.client.js';
import '../../examples/key-value/src/generated/operations.js';
import { KeyValue } from '../../examples/key-value/src/key-value.machine.js';
import { freePeers, until } from '../support/node-process.js';
import { closeAll, later } from '../support/later.js';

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

const orders = () => ({ machines: { stock: new Counter(), customers: new KeyValue() } });

async function start(id: string, options: Partial<NodeOptions> = {}): Promise<DecoraftNode> {
  return later(
    await startNode({
      id,
      dataDir: join(directory, id),
      peers,
      machines: { visits: new Counter(), users: new KeyValue() },
      groups: { orders: orders() },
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
    await new KeyValueClient(other, 'customers').set('k', 'of orders');
    expect(await new CounterClient(other, 'stock').current()).toBe(7);
    expect(await new KeyValueClient(other, 'customers').get('k')).toBe('of orders');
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
    const file = join(directory, 'orders.backup');
    await takeBackup({ from: [nodes.a.address], groups: ['orders'], to: file });
    for (const node of Object.values(nodes)) await node.close();
    expect(await readdir(join(directory, 'a', 'groups'))).toEqual(['orders']);
    for (const path of [join(directory, 'a'), join(directory, 'a', 'groups', 'orders')]) {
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
      const groups = { orders: orders(), returns: { ...orders(), segmentBytes: 8_192 } };
      return start('a', { peers: { a: peers['a'] ?? '' }, segmentBytes, groups });
    };
    const node = await begin(65_536);
    const client = await toCluster();
    for (const name of ['orders', 'returns']) await new CounterClient(client.group(name), 'stock').add(1);
    expect(new Set(await getSizes(own))).toEqual(new Set([65_536]));
    expect(new Set(await getSizes(join(own, 'groups', 'orders')))).toEqual(new Set([65_536]));
    expect(new Set(await getSizes(join(own, 'groups', 'returns')))).toEqual(new Set([8_192]));
    await node.close();
    await begin(16_384);
    for (const name of ['orders', 'returns']) {
      expect(await new CounterClient(client.group(name), 'stock').add(1)).toBe(2);
    }
  });

  it('release their directory and name at once if stopped while starting or joining', async () => {
    const { a, b } = await startAll();
    const brief = { machines: { stock: new Counter() }, peers: { a: peers['a'] ?? '' } };
    const starting = a.startGroup('brief', brief).then(() => 'started', String);
    await a.stopGroup('brief');
    expect(await starting).toContain('Cancelled: node a of group brief was closed while it was starting');
    await a.startGroup('brief', { ...brief, machines: { stock: new Counter() } });

    for (const _ of ['once', 'and again']) {
      const entering = a.joinGroup('nowhere', [b.address], { machines: { stock: new Counter() } });
      const joining = entering.then(() => 'joined', String);
      await until('it is at it', () => a.groups.get('nowhere')?.log !== undefined);
      await a.stopGroup('nowhere');
      expect(await joining).toContain('Cancelled');
    }
    const last = a.joinGroup('nowhere', [b.address], { machines: { stock: new Counter() } });
    const joining = last.then(() => 'joined', String);
    await a.close();
    expect(await joining).toContain('Cancelled');
    expect([...a.groups.keys()]).not.toContain('nowhere');
  });

  it('can start, join and stop at run time without affecting others', async () => {
    const { a, b, c } = await startAll();
    const main = await toCluster();
    const users = { machines: { users: new KeyValue() } };
    const two = { a: peers['a'] ?? '', b: peers['b'] ?? '' };
    await Promise.all([
      a.startGroup('sessions', { ...users, peers: two }),
      b.startGroup('sessions', { machines: { users: new KeyValue() }, peers: two }),
    ]);
    const sessions = new KeyValueClient(main.group('sessions'), 'users');
    await sessions.set('k', 'v');
    await c.joinGroup('sessions', [b.address], { machines: { users: new KeyValue() } });
    await until('the third is a voter', () =>
      [a, b, c].every(
        (node) => node.groups.get('sessions')?.members.filter(({ role }) => role === 'voter').length === 3,
      ),
    );
    expect([...a.groups.keys()].toSorted()).toEqual(['main', 'orders', 'sessions']);

    await a.stopGroup('sessions');
    expect(a.groups.has('sessions')).toBe(false);
    await sessions.set('k', 'without a');
    await a.startGroup('sessions', { machines: { users: new KeyValue() }, peers: two });
    await until(
      'it has caught up',
      () => a.groups.get('sessions')?.appliedIndex === b.groups.get('sessions')?.appliedIndex,
    );
    await c.groups.get('sessions')?.leave();
    await c.stopGroup('sessions');
    await expect.poll(() => b.groups.get('sessions')?.members.map(({ id }) => id)).toEqual(['a', 'b']);
    expect(await sessions.get('k')).toBe('without a');
    expect(await new CounterClient(main, 'visits').add(1)).toBe(1);
    expect(await new CounterClient(main.group('orders'), 'stock').add(1)).toBe(1);
  });

  it('fail separately: a failed group stops neither its node nor other groups', async () => {
    const failed: unknown[] = [];
    const { a } = await startAll();
    const main = await toCluster();
    const group = await a.startGroup('fragile', {
      machines: { stock: new Counter() },
      peers: { a: a.address },
      onFatal: (error) => failed.push(error),
    });
    const stock = new CounterClient(main.group('fragile'), 'stock');
    await stock.add(1);
    await group.log?.close();
    await expect(stock.with({ timeoutMs: 500 }).add(1)).rejects.toMatchObject({
      code: expect.anything() as unknown,
    });
    await until('it has failed', () => failed.length === 1);
    expect(await new CounterClient(main, 'visits').add(1)).toBe(1);
    expect(await new CounterClient(main.group('orders'), 'stock').add(1)).toBe(1);
    await a.stopGroup('fragile');
    await a.startGroup('fragile', { machines: { stock: new Counter() }, peers: { a: a.address } });
    expect(await stock.current()).toBe(1);
  });
});

describe('an invalid group is rejected by name', () => {
  it.each(['', '..', 'a/b', 'Orders', 'x'.repeat(65), '-x', 'a b', '__proto__'])('%j', async (name) => {
    const node = await start('a', { peers: { a: peers['a'] ?? '' }, groups: {} });
    const refusal = {
      code: 'InvalidArgument',
      message: expect.stringContaining(JSON.stringify(name)) as unknown,
    };
    await expect(node.startGroup(name, orders())).rejects.toMatchObject(refusal);
    const client = await toCluster();
    expect(() => client.group(name)).toThrow(JSON.stringify(name));
    await expect(connect([node.address], { group: name })).rejects.toMatchObject(refusal);
  });

  it('with a name that is taken or reserved, or with unknown options', async () => {
    const node = await start('a', { peers: { a: peers['a'] ?? '' } });
    await expect(node.startGroup('orders', orders())).rejects.toThrow(
      /group orders is already running on this node/,
    );
    await expect(node.startGroup('main', orders())).rejects.toThrow(/main is the node's main group/);
    await expect(node.startGroup('x', { ...orders(), machine: 1 } as never)).rejects.toThrow(
      /group x: unknown option machine;/,
    );
    await expect(node.startGroup('x', { ...orders(), segmentBytes: 4_095 })).rejects.toThrow(
      /group x: segmentBytes must be an integer of at least 4096/,
    );
    await expect(start('b', { segmentBytes: 1.5 })).rejects.toThrow(
      /startNode: segmentBytes must be an integer of at least 4096/,
    );
    await expect(node.startGroup('x', {} as never)).rejects.toThrow(/group x: machines must be/);
    for (const seeds of [undefined, '127.0.0.1:1', [5], null]) {
      await expect(node.joinGroup('x', seeds as never, orders())).rejects.toThrow(
        `InvalidArgument: join needs an array of member addresses, got ${JSON.stringify(seeds)}`,
      );
    }
    await expect(node.startGroup('x', { ...orders(), peers: { b: '127.0.0.1:1' } })).rejects.toThrow(
      /node a is not among the peers b/,
    );
    await expect(node.stopGroup('x')).rejects.toMatchObject({ code: 'NotFound' });
    await expect(node.stopGroup('main')).rejects.toMatchObject({ code: 'InvalidArgument' });
    await node.startGroup('x', orders());
    await node.stopGroup('x');
    expect([...node.groups.keys()]).toEqual(['main', 'orders']);
  });

  it('with a name whose service ID is taken', async () => {
    const node = await start('a', { peers: { a: peers['a'] ?? '' }, groups: {} });
    // Found by searching about three million names.
    const [one, other] = ['group-10unw', 'group-1xwba'] as const;
    await node.startGroup(one, { ...orders(), peers: { a: node.address } });
    await expect(node.startGroup(other, orders())).rejects.toThrow(/share the ID/);
    expect([...node.groups.keys()]).toEqual(['main', one]);
  });
});
