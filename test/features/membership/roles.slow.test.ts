import { Counter, Elections, Locks } from '@decoraft/collections';
import { LeaderElection, Lock } from '@decoraft/collections/client';
import { type Cluster, type DecoraftError } from 'decoraft/client';
import { Member, MEMBER_REGISTRY_NAME, MemberRegistryClient, Observer } from 'decoraft/membership';
import { ClusterAdmin, createToken, restoreBackup, ShardWeights, takeBackup } from 'decoraft/server';
import { ShardRing, ShardWeightsClient } from 'decoraft/sharding';
import { join as joinPath } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { HeartbeatsClient } from '../../../packages/decoraft/dist/features/membership/heartbeats/generated/heartbeats.client.js';
import { until } from '../../support/node-process.js';
import { SecureCluster, type SecureNodeOptions } from '../../toolkit/rpc/security/secure-cluster.js';

const MEMBER = 'decoraft:member';
const BACKEND = 'decoraft:backend';
const DENIED = 'PermissionDenied';
const REQUEST = { address: 'here:1', metadata: {}, groups: [], timeoutMs: 600_000 };

/** Resolves with `ok`, or with the code of the error. For a rejected command, that is the code of its cause. */
const getCode = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    ({ code, data }: DecoraftError) => (code === 'CommandRejected' ? (data as { code: string }).code : code),
  );
const listNames = (prefix: string, length: number): string[] =>
  Array.from({ length }, (_, at) => `${prefix}-${at}`);

async function signIn(cluster: SecureCluster, id: string, ...roles: string[]) {
  const { client } = await cluster.connect({ token: await cluster.createToken(id, ...roles) });
  const registry = new MemberRegistryClient(client, MEMBER_REGISTRY_NAME);
  return { client, registry, weights: new ShardWeightsClient(client, 'weights') };
}

async function startOne(options: SecureNodeOptions): Promise<SecureCluster> {
  const cluster = new SecureCluster();
  onTestFinished(() => cluster.close());
  await cluster.startAll({ membership: true, ...options }, ['a']);
  return cluster;
}

describe('on three nodes', () => {
  const cluster = new SecureCluster();

  beforeAll(() =>
    cluster.startAll({
      get machines() {
        return { weights: new ShardWeights(), locks: new Locks(), elections: new Elections() };
      },
      membership: true,
      http: true,
      insecure: true,
      roles: { weights: ['analyst'], locks: ['agent'], elections: ['agent'] },
    }),
  );
  afterAll(() => cluster.close());

  it.each([MEMBER, BACKEND])('%s joins, leads, reads a ring with its weights, and leaves', async (role) => {
    const id = `worker of ${role}`;
    const { client } = await signIn(cluster, id, role);
    const member = await Member.join(client, { id, address: 'here:1', groups: [id] });
    await using observer = await Observer.open(client);
    await using ring = await ShardRing.open(client, { group: id, weights: 'weights' });
    await until('the worker owns a key', () => ring.ownerOf('key').owner === id);
    expect(observer.groupLeader(id)?.id).toBe(id);
    const { weights } = await signIn(cluster, 'root', 'decoraft:admin');
    await weights.setWeight(id, 0);
    await until('the worker owns no key', () => ring.ownerOf('key').owner === undefined);
    await member.joinGroup('second');
    await member.leaveGroup(id);
    await member.leave();
    await observer.reached(member.version);
    expect(observer.member(id)).toBeUndefined();
  });

  it('a member stays online through new tokens, and has the rights of its other role', async () => {
    let tokens = 0;
    const token = (): Promise<string> => {
      tokens += 1;
      return createToken({ secret: cluster.secret, id: 'agent-7', roles: [MEMBER, 'agent'] });
    };
    const { client } = await cluster.connect({ token });
    await using member = await Member.join(client, { id: 'agent-7', address: 'here:1' });
    const { onlineVersion } = member;
    const before = tokens;
    await client.refreshToken();
    expect(tokens).toBeGreaterThan(before);
    await (await new Lock(client, 'locks', 'printer').acquire()).release();
    await (await new LeaderElection(client, 'elections', 'coordinator').campaign()).resign();
    expect([member.lease.isValid, member.onlineVersion]).toEqual([true, onlineVersion]);
  });

  it('a member cannot be another one, by any route', async () => {
    const [ada, eve] = await Promise.all([signIn(cluster, 'ada', MEMBER), signIn(cluster, 'eve', MEMBER)]);
    await using member = await Member.join(ada.client, { ...REQUEST, id: 'ada', groups: ['workers'] });
    const victim = { id: 'ada', incarnation: member.incarnation };
    const { version } = await ada.registry.view();
    const beat = (client: Cluster, address: string) =>
      new HeartbeatsClient(client.node(address), 'membership');
    const addresses = Object.values(cluster.peers);
    const calls = [
      () => eve.registry.join({ ...REQUEST, id: 'ada' }),
      () => eve.registry.join({ ...REQUEST, ...victim }),
      () => eve.registry.join(REQUEST),
      () => eve.registry.resign(victim, 'leave'),
      () => eve.registry.confirmHandover(victim, version),
      () => eve.registry.joinGroup(victim, 'other'),
      () => eve.registry.leaveGroup(victim, 'workers'),
      () => eve.registry.with({ actAs: { id: 'ada', roles: [MEMBER] } }).resign(victim, 'leave'),
      ...addresses.map((address) => () => beat(eve.client, address).beat(victim)),
      ...addresses.map((address) => () => beat(eve.client, address).beatHere(victim)),
    ];
    for (const call of calls) expect([String(call), await getCode(call())]).toEqual([String(call), DENIED]);
    await expect(Member.join(eve.client, REQUEST)).rejects.toThrow('got no id; pass id: "eve"');

    const post = async (id: string, path: string, body: object): Promise<string> => {
      const authorization = `Bearer ${await cluster.createToken(id, MEMBER)}`;
      const response = await fetch(`http://${addresses[0]}/api/membership/${path}`, {
        method: 'POST',
        headers: { authorization, 'content-type': 'application/json' },
        body: JSON.stringify(body),
      });
      return response.ok ? 'ok' : response.text();
    };
    expect(await post('eve', 'resign', { member: victim, how: 'leave' })).toContain('that its token names');
    expect(await post('ada', 'joinGroup', { member: victim, group: 'workers' })).toBe('ok');

    for (const address of addresses)
      expect((await beat(ada.client, address).beat(victim)).kind).toBe('heard');
    expect((await ada.registry.view()).version).toBe(version);
  });

  it.each([
    [MEMBER, DENIED],
    [BACKEND, 'ok'],
  ])('%s has no rights of an operator', async (role, creation) => {
    const { registry, weights } = await signIn(cluster, 'mallory', role);
    const calls = [
      () => registry.leave('ada'),
      () => registry.deleteGroup('workers'),
      () => registry.markOffline(1, []),
      () => registry.markOnline(1, []),
      () => weights.setWeight('mallory', 9),
      () => weights.setWeights([]),
      () => weights.removeWeight('ada'),
    ];
    for (const call of calls) expect([String(call), await getCode(call())]).toEqual([String(call), DENIED]);
    expect(await getCode(registry.createGroup('spare'))).toBe(creation);
  });

  it('a member gets no other machine, and a role of the option still reads the weights', async () => {
    const { client } = await signIn(cluster, 'eve', MEMBER);
    expect(await getCode(new Lock(client, 'locks', 'printer').acquire())).toBe(DENIED);
    const analyst = await signIn(cluster, 'ann', 'analyst');
    const stranger = await signIn(cluster, 'sam', 'editor');
    const calls = [analyst.weights.view(), stranger.weights.view(), analyst.registry.view()];
    expect(await Promise.all(calls.map(getCode))).toEqual(['ok', DENIED, DENIED]);
    expect(await getCode(analyst.weights.setWeight('ann', 2))).toBe(DENIED);
  });

  it('a member cannot use up the incarnations or the groups of the others', async () => {
    const { client, registry } = await signIn(cluster, 'greedy', MEMBER);
    const join = (request: object) => getCode(registry.join({ ...REQUEST, id: 'greedy', ...request }));
    expect(await join({ incarnation: 8e15 })).toBe('InvalidArgument');
    expect(await join({ timeoutMs: 600_001 })).toBe('InvalidArgument');
    expect(await join({ groups: listNames('own', 17) })).toBe('Overloaded');

    const member = await Member.join(client, { ...REQUEST, id: 'greedy', groups: listNames('own', 16) });
    const root = await signIn(cluster, 'root', 'decoraft:admin');
    await root.registry.createGroup('shared');
    await expect(member.joinGroup('shared')).rejects.toThrow('may be in at most 16 groups, got 17');
    await member.leaveGroup('own-0');
    await member.leaveGroup('own-1');
    await member.joinGroup('shared');
    await expect(member.joinGroup('more')).rejects.toThrow('would have created 17 groups');
    await member.leave();
    expect(await join({ groups: ['more'] })).toBe('Overloaded');
    await root.registry.deleteGroup('own-0');
    expect(await join({ groups: ['more'] })).toBe('ok');
  });
});

it('a member is refused while a release is active that would not check its ID', async () => {
  const cluster = await startOne({});
  const { registry } = await signIn(cluster, 'eve', MEMBER);
  await registry.join({ ...REQUEST, id: 'eve' });
  const admin = new ClusterAdmin({ addresses: Object.values(cluster.peers), secret: cluster.secret });
  await admin.rollBack({ application: 'decoraft', to: 6 }).finally(() => admin.close());
  await expect(registry.join({ ...REQUEST, id: 'ada' })).rejects.toThrow(
    'machine membership has not switched to a release that has the role decoraft:member',
  );
});

it.each(['restored', 'created again'])('a member returns to a cluster that was %s', async (how) => {
  const cluster = await startOne({ machines: {} });
  const { secret, peers } = cluster;
  const address = peers['a']!;
  const [from, dataDir] = [joinPath(cluster.directory, 'backup'), joinPath(cluster.directory, 'second')];
  const { client } = await signIn(cluster, 'ada', MEMBER);
  const options = { id: 'ada', address: 'here:1', groups: ['workers'], timeoutMs: 500 };
  await (await Member.join(client, options)).close();
  await takeBackup({ from: [address], to: from, secret });
  const member = await Member.join(client, options);
  await cluster.nodes.get('a')!.close();
  await until('the lease has run out', () => !member.lease.isValid);
  if (how === 'restored')
    await restoreBackup({
      id: 'a',
      machines: {},
      membership: true,
      from,
      directory: dataDir,
      address,
      erasures: 'none',
      replacesSource: true,
    });
  await cluster.start('a', { machines: {}, membership: true, dataDir });
  await until('ada is back', () => member.lease.isValid);
});

it('defaultRoles add to the readers of the weights, and the key of a method replaces them', async () => {
  const machines = { weights: new ShardWeights(), hidden: new ShardWeights() };
  const cluster = await startOne({ machines, defaultRoles: ['staff'], roles: { 'hidden.view': [] } });
  for (const role of ['staff', BACKEND, MEMBER]) {
    const { client, weights } = await signIn(cluster, 'ada', role);
    const calls = [weights.view(), new ShardWeightsClient(client, 'hidden').view()];
    expect(await Promise.all(calls.map(getCode))).toEqual(['ok', DENIED]);
  }
});

describe('a key of the option roles', () => {
  it.each([
    ['membership', {}],
    ['membership', { membership: false, groups: { fleet: () => ({ machines: {}, membership: true }) } }],
    ['decoraft.dashboards', {}],
  ])('is refused if all methods of %s declare roles', async (key, options) => {
    await expect(startOne({ ...options, roles: { [key]: ['worker'] } })).rejects.toThrow(
      `roles['${key}'] has no effect, because all methods of ${key} declare their own roles`,
    );
  });

  it('causes no warning if it works', async () => {
    const keys = ['membership.beat', 'membership.join', 'membership:fleet.beat', 'decoraft.actAs', 'weights'];
    const { log } = await startOne({
      machines: { weights: new ShardWeights(), shared: new Counter() },
      groups: { fleet: () => ({ machines: { shared: new Locks() }, membership: true }) },
      roles: Object.fromEntries(
        [...keys, 'shared.increment', 'membership.bet'].map((key) => [key, ['worker']]),
      ),
    });
    expect(log.match(/^roles\S+/gm)).toEqual(["roles['membership.bet']"]);
  });
});
