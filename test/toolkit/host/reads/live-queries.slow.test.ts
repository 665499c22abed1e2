import { noopLogger } from 'decoraft/internal/base';
import {
  CONFIGURATION_NAME,
  ConfigurationClient,
  connect,
  type Dialer,
  type Interceptor,
  type LiveQuery,
  type LiveSnapshot,
} from 'decoraft/client';
import { createSecret, createToken, startNode } from 'decoraft/server';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable } from 'svelte/store';
import { afterEach, expect, it } from 'vitest';
import { effectScope, type Ref, ref } from 'vue';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { KeyValueClient } from '../../../../examples/key-value/src/generated/key-value.client.js';
import { KeyValue } from '../../../../examples/key-value/src/generated/operations.js';
import { freePeers } from '../../../support/node-process.js';
import { PAGES } from '../../../support/documentation.js';
import { closeAll, later } from '../../../support/later.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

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
  await world.until('the rollback, and then the result of the node', () => values.length >= 7);
  expect(values).toEqual([0, 1, 11, 2, 3, 2, 2]);
});

it('live queries of the configuration follow members, sessions and limits', async () => {
  const { world, cluster } = await start();
  const { live } = new ConfigurationClient(cluster, CONFIGURATION_NAME);
  const [members, sessions, limits] = [
    collect(live.members()),
    collect(live.sessions()),
    collect(live.limits()),
  ];
  await world.until('the first values', () => members[0] && sessions[0] && limits[0]);
  await world.during(new CounterClient(await world.connect(), 'counter').add(1));
  await world.until('the new session', () => sessions.at(-1)?.count === sessions[0]!.count + 1);
  await world.joinNode('d');
  await world.until('the new member', () => members.at(-1)?.length === 4);
  await world.during(world.node('a').configure({ timers: 7 }));
  await world.until('the new limit', () => limits.at(-1)?.timers === 7);
  expect(limits).toHaveLength(2);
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
      roles: { 'users.get': ['reader'] },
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

it('a live query fails and drops its value when a token expires that cannot be renewed', async () => {
  const secret = createSecret();
  let isExpiring = false;
  // Without a pin, the token reaches this function. It expires only after the first value has arrived.
  const auth = () => ({
    id: 'ada',
    roles: ['decoraft:backend'],
    expiresAtMs: isExpiring ? 0 : Date.now() + 2_000,
  });
  const options = { id: 'a', dataDir: ':memory:', peers: await freePeers(['a']), logger: noopLogger };
  const { address } = later(
    await startNode({ ...options, secret, auth, machines: { users: new KeyValue() } }),
  );
  await new KeyValueClient(later(await connect([address], { secret })), 'users').set('a', '1');
  const query = new KeyValueClient(
    later(await connect([`ws://${address}`], { token: 'fixed' })),
    'users',
  ).live.get('a');
  collect(query);
  await expect.poll(() => query.current).toBe('1');
  isExpiring = true;
  await expect.poll(() => query.getSnapshot().error?.code).toBe('Unauthenticated');
  expect(query.current).toBeUndefined();
});

it('a lagging node sends no older value, and updates its live queries when it installs a snapshot', async () => {
  let blocked = '';
  const dialer = (_id: string, network: Dialer): Dialer => ({
    dial: (address, ...rest) =>
      address === blocked ? network.dial('absent:1', ...rest) : network.dial(address, ...rest),
  });
  const world = later(
    await VirtualCluster.start({ snapshotTailEntries: 0, maxLeaderlessMs: 60_000 }, { dialer }),
  );
  const leader = await world.leader();
  const lagging = leader === 'a' ? 'b' : 'a';
  const writer = new CounterClient(await world.connect(), 'counter');
  await world.during(writer.add(1));
  await world.until('the follower has the value', () => world.machine(lagging).current() === 1);
  world.network.sever((blocked = world.address(lagging)));
  // Both clients connect through a load balancer.
  const watch = async (getTarget: () => string) => {
    const transport: Dialer = {
      dial: (_address, ...rest) => world.network.dial(world.address(getTarget()), ...rest),
    };
    return new CounterClient(await world.connect({ transport }, ['balancer:1']), 'counter').live.current();
  };
  let target = leader;
  const moving = await watch(() => target);
  const [moved, stayed] = [collect(moving), collect(await watch(() => lagging))];
  await world.during(writer.add(1));
  await world.until('both values', () => moved.includes(2) && stayed.includes(1));
  target = lagging;
  world.network.sever(world.address(leader));
  await world.during(writer.add(1));
  await world.pass(3_000);
  expect(moving.getSnapshot()).toEqual({ status: 'stale', value: 2 });
  for (const id of ['a', 'b', 'c']) if (id !== lagging) await world.during(world.node(id).takeSnapshot());
  blocked = '';
  await world.until('the snapshot', () => moved.includes(3) && stayed.includes(3));
  await world.during(writer.add(1));
  await world.until('the next change', () => moved.includes(4) && stayed.includes(4));
  expect([moved.slice(moved.indexOf(2)), stayed]).toEqual([
    [2, 3, 4],
    [1, 3, 4],
  ]);
});

/** Loads the code block of the guide that exports a function. */
async function loadSnippet<Snippet>(name: string): Promise<Snippet> {
  const blocks = PAGES.get('docs/web/pages.md')!.split(/```(?:ts)?/);
  const folder = join(import.meta.dirname, '../../../../.decoraft-test');
  const path = join(folder, `${name}.ts`);
  mkdirSync(folder, { recursive: true });
  writeFileSync(
    path,
    blocks.find((block) => block.includes(`export function ${name}<`))!,
  );
  const module = (await import(path).finally(() => rmSync(path))) as Record<string, Snippet>;
  return module[name]!;
}

it('the examples for Vue and Svelte follow values and arguments, and unsubscribe', async () => {
  const useLive = await loadSnippet<(get: () => LiveQuery<unknown>) => Ref<LiveSnapshot<unknown>>>('useLive');
  const toStore =
    await loadSnippet<(query: LiveQuery<unknown>) => Readable<LiveSnapshot<unknown>>>('toStore');
  const { world, users } = await start();
  const [key, scope] = [ref('a'), effectScope()];
  const vue = scope.run(() => useLive(() => users.live.get(key.value)))!;
  let svelte: unknown;
  const unsubscribe = toStore(users.live.get('b')).subscribe(({ value }) => (svelte = value));
  await world.until('the first value', () => vue.value.value === '1');
  key.value = 'b';
  await world.during(users.set('b', '2'));
  await world.until('the change', () => vue.value.value === '2' && svelte === '2');
  scope.stop();
  unsubscribe();
  expect(['a', 'b'].map((each) => users.live.get(each).getSnapshot().status)).toEqual(['stale', 'stale']);
});
