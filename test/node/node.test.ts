import type { AppendBatch } from 'decoraft/internal/raft';
import { connect, DecoraftError } from 'decoraft/client';
import { memoryStorage, RaftService, RpcServer, type Storage } from 'decoraft/parts';
import { createFunctionService, type DecoraftNode, startNode } from 'decoraft/server';
import { afterEach, describe, expect, it } from 'vitest';
import { Counter } from '../../examples/counter/src/counter.machine.js';
import { CounterClient } from '../../examples/counter/src/generated/counter.client.js';
import '../../examples/counter/src/generated/operations.js';
import { KeyValueClient } from '../../examples/key-value/src/generated/key-value.client.js';
import '../../examples/key-value/src/generated/operations.js';
import { KeyValue } from '../../examples/key-value/src/key-value.machine.js';
import { freePeers, until } from '../support/node-process.js';
import { closeAll, later } from '../support/later.js';

afterEach(closeAll);

async function start(machines: Parameters<typeof startNode>[0]['machines']): Promise<DecoraftNode> {
  return later(await startNode({ id: 'a', dataDir: ':memory:', peers: await freePeers(['a']), machines }));
}

describe('a node', () => {
  it('hosts several machines, and one class under several names', async () => {
    const node = await start({ visits: new Counter(), likes: new Counter(), users: new KeyValue() });
    const cluster = later(await connect([node.address]));
    await new CounterClient(cluster, 'visits').add(2);
    await new CounterClient(cluster, 'likes').add(3);
    await new KeyValueClient(cluster, 'users').set('k', 'v');
    expect(await new CounterClient(cluster, 'visits').current()).toBe(2);
    expect(await new CounterClient(cluster, 'likes').current()).toBe(3);
  });

  it('sends events only to subscribers of their key', async () => {
    const node = await start({ users: new KeyValue() });
    const users = new KeyValueClient(later(await connect([node.address])), 'users');
    const [received, all]: [string[], string[]] = [[], []];
    await users.onKeyInserted('a', (value) => received.push(value));
    await users.onInserted(({ key }) => all.push(key));
    for (const key of ['a', 'b', 'a', 'c']) await users.set(key, `${key}!`);
    await until('all events', () => all.length === 4);
    expect(received).toEqual(['a!', 'a!']);
  });

  it('emits typed events for changes of its role, leader and term', async () => {
    const [address = ''] = Object.values(await freePeers(['a']));
    const server = later(new RpcServer({ address }));
    const raft = later(new RaftService({ server, storage: memoryStorage(), id: 'a' }));
    const received: string[] = [];
    raft.on('roleChanged', ({ previous, role }) => received.push(`${previous} → ${role}`));
    raft.on('leaderChanged', ({ leader }) => received.push(`leader ${leader}`));
    raft.on('termChanged', ({ term }) => received.push(`term ${term}`));
    await server.listen();
    await raft.bootstrap({ a: address });
    await until('it leads', () => raft.isLeader);
    expect(received).toContain('term 2');
    expect(received).toContain('leader a');
    expect(received.some((message) => message.endsWith('→ leader'))).toBe(true);
  });

  it('delays calls to its services until startNode has returned, because their handlers may use the node', async () => {
    const peers = await freePeers(['a', 'b']);
    const { a = '', b = '' } = peers;
    const machines = { visits: new Counter() };
    let joined: DecoraftNode | undefined;
    const services = { status: createFunctionService({ id: () => joined!.raft.id }) };
    // It cannot join before node a runs, but its port is open.
    const joining = startNode({ id: 'b', dataDir: ':memory:', peers, join: [a], machines, services });
    const status = later(await connect([b])).service('status');
    await expect(status.call('id', [], { timeoutMs: 200 })).rejects.toMatchObject({
      code: 'Indeterminate',
      cause: { code: 'DeadlineExceeded' },
    });
    const call = status.call('id');
    later(
      await startNode({ id: 'a', dataDir: ':memory:', peers: { a }, machines: { visits: new Counter() } }),
    );
    joined = later(await joining);
    expect(await call).toBe('b');
  });

  it('rejects bootstrapping without members, and reports what it got', async () => {
    const server = later(new RpcServer({ address: '127.0.0.1:0' }));
    const raft = later(new RaftService({ server, storage: memoryStorage(), id: 'a' }));
    for (const none of [undefined, null, 5]) {
      const message = new RegExp(
        `InvalidArgument: peers must be an object of addresses by id.*, got ${none}`,
      );
      await expect(raft.bootstrap(none as never)).rejects.toThrow(message);
    }
  });

  it('keeps running if a listener throws: the error becomes an uncaught exception', async () => {
    const uncaught: unknown[] = [];
    const others = process.listeners('uncaughtException');
    process.removeAllListeners('uncaughtException');
    process.on('uncaughtException', (error) => uncaught.push(error));
    try {
      const [address = ''] = Object.values(await freePeers(['a']));
      const server = later(new RpcServer({ address }));
      const raft = later(new RaftService({ server, storage: memoryStorage(), id: 'a' }));
      const mine = new Error('of a listener');
      raft.on('roleChanged', () => {
        throw mine;
      });
      await server.listen();
      await raft.bootstrap({ a: address });
      await until('it leads', () => raft.isLeader);
      await raft.close();
      expect(uncaught.length).toBeGreaterThan(1);
      expect(new Set(uncaught)).toEqual(new Set([mine]));
    } finally {
      process.removeAllListeners('uncaughtException');
      for (const listener of others) process.on('uncaughtException', listener);
    }
  });
});

describe('a node with a failing disk', () => {
  /** A log that fails on request. */
  class FailingStorage implements Storage {
    isBroken = false;

    async open(options: Parameters<Storage['open']>[0]): ReturnType<Storage['open']> {
      const log = await memoryStorage().open(options);
      const append = (batch: AppendBatch): Promise<void> =>
        this.isBroken ? Promise.reject(new DecoraftError('DiskFailed', 'fdatasync: EIO')) : log.append(batch);
      return new Proxy(log, {
        get: (target, key) => {
          if (key === 'append') return append;
          const value: unknown = Reflect.get(target, key, target);
          return typeof value === 'function' ? value.bind(target) : value;
        },
      });
    }
  }

  it('stops, reports the failure once, and acknowledges nothing', async () => {
    const [address = ''] = Object.values(await freePeers(['a']));
    const storage = new FailingStorage();
    const server = later(new RpcServer({ address }));
    const raft = later(new RaftService({ server, storage, id: 'a', logger: { log: () => undefined } }));
    raft.register('visits', new Counter());
    const failures: unknown[] = [];
    raft.on('failed', (error) => failures.push(error));
    await server.listen();
    await raft.bootstrap({ a: address });
    const visits = new CounterClient(later(await connect([address])), 'visits');
    expect(await visits.add(1)).toBe(1);
    storage.isBroken = true;
    const code = await visits
      .with({ timeoutMs: 1_000 })
      .add(1)
      .then(
        () => 'acknowledged',
        (error: unknown) => DecoraftError.from(error).code,
      );
    expect(code).not.toBe('acknowledged');
    expect(failures).toHaveLength(1);
    expect(raft.isLeader).toBe(false);
  });
});
