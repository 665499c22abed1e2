import { noopLogger } from '@decoraft/base';
import { connect, type Interceptor, type LiveQuery } from 'decoraft/client';
import { createSecret, createToken, startNode } from 'decoraft/server';
import { afterEach, expect, it } from 'vitest';
import { CounterClient } from '../examples/counter/src/generated/counter.client.js';
import { KeyValueClient } from '../examples/key-value/src/generated/key-value.client.js';
import { KeyValue } from '../examples/key-value/src/generated/operations.js';
import { freePeers } from '../examples/key-value/src/node-process.js';
import { closeAll, later } from './support/later.js';
import { VirtualCluster } from './support/virtual-cluster.js';

afterEach(closeAll);

async function start() {
  const world = later(await VirtualCluster.start({}, { machines: () => ({ users: new KeyValue() }) }));
  const cluster = await world.connect();
  const users = new KeyValueClient(cluster, 'users');
  await world.during(users.set('a', '1'));
  return { world, cluster, users, counter: new CounterClient(cluster, 'counter') };
}

/** Subscribes, and returns the growing list of live values. */
function collect<Value>(query: LiveQuery<Value>): Value[] {
  const values: Value[] = [];
  query.subscribe((snapshot) => snapshot.status === 'live' && values.push(snapshot.value));
  return values;
}

it('a live query delivers the first value and each change, and adds nothing to the log', async () => {
  const { world, cluster, users } = await start();
  await world.pass(2_000);
  const { lastIndex } = await world.during(cluster.info());
  const values = collect(new KeyValueClient(await world.connect(), 'users').live.get('a'));
  await world.until('the first value', () => values.length > 0);
  expect(await world.during(cluster.info())).toMatchObject({ lastIndex });
  for (const [key, value] of [
    ['b', '2'],
    ['a', '1'],
    ['a', '3'],
  ] as const)
    await world.during(users.set(key, value));
  await world.until('the change', () => values.includes('3'));
  expect(values).toEqual(['1', '3']);
});

it('a slow loop receives the newest value, which stays cached, and a new loop starts with a fresh one', async () => {
  const { world, cluster, users } = await start();
  const loop = users.live.get('a')[Symbol.asyncIterator]();
  expect(await world.during(loop.next())).toEqual({ value: '1' });
  for (const value of ['2', '3']) await world.during(users.set('a', value));
  await world.until('the change', () => users.live.get('a').current === '3');
  expect(await loop.next()).toEqual({ value: '3' });
  await loop.return?.();
  await world.during(users.set('a', '4'));
  expect(users.live.get('a').getSnapshot()).toEqual({ status: 'stale', value: '3' });
  const second = users.live.get('a')[Symbol.asyncIterator]();
  expect(await world.during(second.next())).toEqual({ value: '4' });
  const waiting = second.next();
  await world.during(cluster.close());
  expect(await waiting).toMatchObject({ done: true });
});

it('live values never go back while every node restarts', async () => {
  const { world, counter } = await start();
  const values = collect(new CounterClient(await world.connect(), 'counter').live.current());
  for (const id of ['a', 'b', 'c', 'a', 'b', 'c']) {
    await world.stopNode(id);
    const sum = await world.during(counter.with({ timeoutMs: 60_000 }).add(1));
    await world.until('the change', () => values.at(-1) === sum);
    await world.startNode(id);
  }
  expect(values).toEqual(values.toSorted((left, right) => left - right));
});

it('a live value is stale while its node has no leader, and the client says why', async () => {
  const { world } = await start();
  const cluster = await world.connect({}, [world.address('a')]);
  const query = new KeyValueClient(cluster, 'users').live.get('a');
  collect(query);
  await world.until('the first value', () => query.current);
  for (const id of ['b', 'c']) await world.stopNode(id);
  await world.until('the value is stale', () => query.getSnapshot().status === 'stale');
  expect(cluster.waiting.map(({ what }) => what)).toContain('a node that serves live queries');
  await world.startNode('b');
  await world.until('the value is live', () => query.getSnapshot().status === 'live');
});

it('thousands of live queries share a stream, and invalid ones fail alone', async () => {
  const { world, cluster, users } = await start();
  const invalid = [new KeyValueClient(cluster, 'absent').live.get('a'), users.live.get('x'.repeat(20_000))];
  const queries = [...invalid, ...Array.from({ length: 2_500 }, (_, key) => users.live.get(String(key)))];
  for (const query of queries) collect(query);
  await world.until('all results', () => queries.every((query) => query.getSnapshot().status !== 'loading'));
  expect(queries.flatMap((query) => query.getSnapshot().error?.code ?? [])).toEqual([
    'NotFound',
    'InvalidArgument',
  ]);
  await expect(invalid[0]![Symbol.asyncIterator]().next()).rejects.toThrow('absent');
});

it('an optimistic update shows at once, never counts twice, and is corrected by the result', async () => {
  const { world, counter } = await start();
  const query = counter.live.current();
  const values = collect(query);
  await world.until('the first value', () => values.length === 1);
  query.optimistic(counter.add(1), (value) => value + 1);
  query.optimistic(counter.add(1), (value) => value + 10);
  await world.until('the correction', () => query.current === 2);
  query.optimistic(Promise.reject(new Error('refused')), (value) => value + 1);
  await world.until('the rollback', () => query.current === 2);
  expect(values).toEqual([0, 1, 11, 2, 3, 2]);
});

const readA: Interceptor = (next) => (request) => next({ ...request, args: ['a'] });

it('live queries pass interceptors, and a signal ends only its own loop', async () => {
  const { world } = await start();
  const users = new KeyValueClient(await world.connect({ interceptors: [readA] }), 'users');
  const stop = new AbortController();
  collect(users.live.get('b'));
  const loop = users.with({ signal: stop.signal }).live.get('b')[Symbol.asyncIterator]();
  expect(await world.during(loop.next())).toEqual({ value: '1' });
  stop.abort();
  expect(await loop.next()).toMatchObject({ done: true });
  expect(users.live.get('b').getSnapshot()).toEqual({ status: 'live', value: '1' });
});

it('a live query follows changes of its permission and of the token', async () => {
  const secret = createSecret();
  let isAllowed = true;
  let roles = ['reader'];
  const { address } = later(
    await startNode({
      id: 'a',
      dataDir: ':memory:',
      peers: await freePeers(['a']),
      secret,
      logger: noopLogger,
      machines: { users: new KeyValue() },
      defaultRoles: ['reader'],
      authorize: () => isAllowed,
    }),
  );
  const admin = new KeyValueClient(later(await connect([address], { secret })), 'users');
  // The administrator's equal query shares its result on the node.
  collect(admin.live.get('a'));
  let ttlMs = 6_000;
  const token = () => createToken({ secret, id: 'ada', roles, ttlMs: (ttlMs += 1_000) });
  const query = new KeyValueClient(later(await connect([address], { token })), 'users').live.get('a');
  const values = collect(query);
  const getResult = () => query.getSnapshot().error?.code ?? query.current;
  await admin.set('a', 'public');
  await expect.poll(getResult).toBe('public');
  isAllowed = false;
  await expect.poll(getResult).toBe('PermissionDenied');
  isAllowed = true;
  await expect.poll(getResult).toBe('public');
  isAllowed = false;
  await admin.set('a', 'secret');
  await expect.poll(getResult).toBe('PermissionDenied');
  expect(values).not.toContain('secret');
  isAllowed = true;
  await expect.poll(getResult).toBe('secret');
  roles = [];
  await expect.poll(getResult).toBe('PermissionDenied');
});
