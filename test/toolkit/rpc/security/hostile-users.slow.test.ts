import { Counter, ReplicatedMap } from '@decoraft/collections';
import { CounterClient, ReplicatedMapClient } from '@decoraft/collections/client';
import {
  decodeLiveUpdates,
  encodeSessionPositions,
  encodeWatchRequest,
  GROUP_METHOD,
  NOT_LOGGED,
  type SessionId,
  type SubscriptionId,
} from 'decoraft/internal/protocol';
import {
  callFunction,
  encodeValue,
  methodId,
  openChannel,
  serviceId,
  webSocketDialer,
} from 'decoraft/internal/rpc';
import { HEALTH_SERVICE } from 'decoraft/internal/service/standard';
import { Replica } from 'decoraft/internal/state-machine';
import { DecoraftError, type Principal } from 'decoraft';
import { CONFIGURATION_NAME, ConfigurationClient } from 'decoraft/client';
import { createToken, restoreBackup, takeBackup } from 'decoraft/server';
import { once } from 'node:events';
import { get } from 'node:http';
import { connect as connectSocket } from 'node:net';
import { join } from 'node:path';
import type { TokenInfo } from 'decoraft/internal/rpc/server';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { freePeers } from '../../../support/node-process.js';
import { Workspace } from '../../../../packages/cli/test/command.js';
import { Profiles } from './generated/operations.js';
import { ProfilesClient } from './generated/profiles.client.js';
import { createDeepFilter, createOneWayFlood, openSocket, RawUser, toCall, toQuery } from './raw-user.js';
import { PATIENT, POLL, SecureCluster, type SecureNodeOptions } from './secure-cluster.js';

const createMachines = () => ({ profiles: new Profiles(), map: new ReplicatedMap(), orders: new Counter() });
const firstOf = (session: SessionId, sequence = 1) => ({ session, sequence, acknowledged: sequence - 1 });

function stubEnv(name: string, value: string | undefined): void {
  vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
}

/** Starts one node, whose leadership no pause can end. */
async function start(options: SecureNodeOptions = {}) {
  const cluster = new SecureCluster();
  onTestFinished(() => cluster.close());
  await cluster.startAll({ machines: createMachines(), ...options }, ['a']);
  const address = cluster.peers['a']!;
  const signIn = async (id: string, ...roles: string[]) => {
    const { client } = await cluster.connect({ token: await cluster.createToken(id, ...roles) });
    return { client, profiles: new ProfilesClient(client, 'profiles', PATIENT) };
  };
  const dial = async (id = 'mallory', ...roles: string[]): Promise<RawUser> => {
    const token = await cluster.createToken(id, ...roles);
    const transport = webSocketDialer({ shortcut: false });
    const channel = await openChannel(address, { token, transport, connectTimeoutMs: 60_000 });
    onTestFinished(() => channel.close());
    return new RawUser(channel);
  };
  const listSessions = async (principal = 'mallory') => {
    const { client } = await cluster.connect({ secret: cluster.secret });
    return (await new ConfigurationClient(client, CONFIGURATION_NAME, PATIENT).sessions({ principal }))
      .sessions;
  };
  /** Restores a backup and restarts the node from its snapshot. */
  const restart = async (): Promise<void> => {
    const backup = join(cluster.directory, 'backup');
    await takeBackup({ from: [address], to: backup, secret: cluster.secret });
    await restoreBackup({
      from: backup,
      directory: join(cluster.directory, 'restored'),
      id: 'r',
      address,
      erasures: 'none',
    });
    await cluster.start('a', { machines: createMachines(), ...options });
  };
  return { address, cluster, dial, listSessions, raft: cluster.nodes.get('a')!.raft, restart, signIn };
}

describe('whatever a user sends, the state can be stored', () => {
  it('refuses a batch whose sequence numbers pass 2^53 - 1 before it is logged', async () => {
    const { dial, restart } = await start();
    const user = await dial();
    const origin = firstOf(await user.openSession(), Number.MAX_SAFE_INTEGER);
    const call = toCall('profiles', 'take', 1);
    await expect(user.propose({ kind: 'command', origin, calls: [call, call] })).rejects.toThrow(
      'InvalidArgument: sequence numbers end at 2^53 - 1',
    );
    expect((await user.propose({ kind: 'command', origin, calls: [call] })).outcome.kind).toBe('value');
    await restart();
  });

  it('drops undeclared properties at every depth, from any client', async () => {
    const { dial, restart, signIn } = await start();
    const [{ profiles }, user] = [await signIn('mallory'), await dial()];
    const patch = JSON.parse('{"name":"m","credits":9,"__proto__":{"a":1},"pets":[{"name":"p","x":1}]}');
    await profiles.update('generated', patch);
    const calls = [toCall('profiles', 'update', 'raw', patch)];
    await user.propose({ kind: 'command', origin: firstOf(await user.openSession()), calls });
    await restart();
    for (const name of ['generated', 'raw'])
      expect(JSON.parse(await profiles.show(name))).toEqual({ credits: 0, name: 'm', pets: [{ name: 'p' }] });
  });

  it.each(['m', 'nobody'])('refuses a key from a client that would replace a prototype: %s', async (name) => {
    const { restart, signIn } = await start();
    const { profiles } = await signIn('mallory');
    await expect(profiles.update('__proto__', { name })).rejects.toThrow('cannot store a prototype');
    expect(await profiles.show('name')).toBe('null');
    await restart();
    expect(await profiles.show('name')).toBe('null');
  });

  it('keeps the log and fails the backup if a snapshot would not restore', async () => {
    const { address, cluster, raft, signIn } = await start({
      tuning: { settings: { snapshotTailEntries: 0 } },
    });
    await (await signIn('ada')).profiles.update('ada', { name: 'Ada' });
    const view = Reflect.get(Replica.prototype, 'view');
    // Stands for a future bug: the reader rejects a subscription without its session.
    const spy = vi.spyOn(Replica.prototype, 'view').mockImplementation(function (this: Replica) {
      this.subscriptions.add(1 as SubscriptionId, 1 as SessionId, '1/1/');
      return view.call(this);
    });
    onTestFinished(() => spy.mockRestore());
    await expect(raft.takeSnapshot()).rejects.toThrow('discarded a snapshot that would not restore');
    const to = join(cluster.directory, 'backup');
    await expect(takeBackup({ from: [address], to, secret: cluster.secret })).rejects.toThrow('not restore');
    expect([raft.log?.firstIndex(), raft.log?.snapshot()]).toEqual([1, undefined]);
  });
});

describe('a user may call', () => {
  it('nothing that declares no roles, and the refusal names the line to add', async () => {
    const { cluster, signIn } = await start();
    const { client: backend } = await cluster.connect({ secret: cluster.secret });
    await new ReplicatedMapClient(backend, 'map', PATIENT).set('sid', 'ada');
    const map = new ReplicatedMapClient((await signIn('mallory')).client, 'map', PATIENT);
    await expect(map.set('sid', 'mallory')).rejects.toThrow("write @cmd({ roles: ['ROLE'] })");
    await expect(map.get('sid')).rejects.toThrow("set the node's option roles: { 'map.get': ['ROLE'] }");
  });

  it('what the option roles allows: a method before its declaration, a machine after it', async () => {
    const roles = { 'map.get': ['*'], map: ['editor'], 'profiles.take': [] };
    const { signIn } = await start({ roles });
    const [guest, editor] = [await signIn('guest'), await signIn('ada', 'editor')];
    const map = new ReplicatedMapClient(guest.client, 'map', PATIENT);
    await new ReplicatedMapClient(editor.client, 'map', PATIENT).set('key', 1);
    expect(await map.get('key')).toBe(1);
    await expect(map.set('key', 2)).rejects.toThrow('it needs the role editor');
    await expect(editor.profiles.take(1)).rejects.toThrow('it needs the role decoraft:admin');
    await expect(editor.profiles.report({ op: 'is', value: '' })).rejects.toThrow('the role analyst');
    expect(await guest.profiles.show('nobody')).toBe('null');
  });

  it('nothing through a key of roles that has no effect, and the node warns of it', async () => {
    const { cluster } = await start({
      roles: { map: [], 'map.get': [], 'map.gett': [], mapp: [] },
    });
    expect(cluster.log.match(/^roles.* has no effect: \w+ \w+/gm)).toEqual([
      "roles['map.gett'] has no effect: use one",
      "roles['mapp'] has no effect: this node",
    ]);
    await expect(start({ roles: { profiles: [] } })).rejects.toThrow('all methods of profiles declare');
  });

  it('no event after authorize() has changed its mind', async () => {
    let isAllowed = true;
    const { signIn } = await start({ authorize: (_, { kind }) => kind !== 'sub' || isAllowed });
    const { profiles } = await signIn('mallory');
    const events = profiles.onPosted('news')[Symbol.asyncIterator]();
    const first = events.next();
    await expect.poll(() => Promise.race([first, profiles.post('news', 1)]), POLL).toBeDefined();
    isAllowed = false;
    await profiles.post('news', 2);
    await expect(async () => {
      for (;;) expect((await events.next()).value).toHaveLength(1);
    }).rejects.toThrow('PermissionDenied');
  });
});

describe('the work of a request', () => {
  it('starts after the check of its roles', async () => {
    const { dial } = await start({ authorize: () => true });
    const user = await dial();
    const args = Uint8Array.of(0xc1);
    expect((await user.query({ ...toCall('profiles', 'report'), args })).outcome).toMatchObject({
      code: 'PermissionDenied',
    });
    expect((await user.query({ ...toCall('profiles', 'search'), args })).outcome).toMatchObject({
      code: 'InvalidArgument',
    });
    const calls = [{ ...toCall('map', 'set'), args }];
    await expect(user.propose({ kind: 'command', origin: firstOf(1 as SessionId), calls })).rejects.toThrow(
      'PermissionDenied',
    );
  });

  it('does not double with each level of a recursive union, in the node or in the client', async () => {
    const { dial, signIn } = await start();
    expect(await (await signIn('ada')).profiles.search(createDeepFilter())).toBe('or');
    const { outcome } = await (
      await dial()
    ).query(toCall('profiles', 'search', createDeepFilter({ op: 'no' })));
    expect(outcome).toMatchObject({ message: expect.stringMatching(/items\[0\]\.op\) must be/) });
  });

  it('ends early for numbers that collide as the keys of a Set, in machines and services', async () => {
    const { dial } = await start();
    const colliding = new Set(Array.from({ length: 1_100 }, (_, at) => BigInt(at) << 64n));
    const [user, admin] = [await dial(), await dial('root', 'decoraft:admin')];
    const call = toCall('profiles', 'take', colliding);
    const propose = async (caller: RawUser) =>
      caller.propose({ kind: 'command', origin: firstOf(await caller.openSession()), calls: [call] });
    const message = 'may have 1000 numbers as keys';
    await expect(propose(user)).rejects.toThrow(message);
    await expect(propose(admin)).rejects.not.toThrow(message);
    expect((await user.query(toCall('profiles', 'show', colliding))).outcome).toMatchObject({
      message: expect.stringContaining(message),
    });
    await expect(callFunction(user.channel, HEALTH_SERVICE, 'check', [colliding])).rejects.toThrow(message);
  });

  it('ends with its connection, even for a watch of a status that never changes', async () => {
    const { dial } = await start({ quotas: { calls: 1 } });
    const [first, second] = [await dial(), await dial()];
    const statuses = first.channel.stream(serviceId(HEALTH_SERVICE), methodId('watch'), encodeValue([]));
    await statuses[Symbol.asyncIterator]().next();
    await expect(second.openSession()).rejects.toThrow('quota of 1 calls');
    first.channel.close();
    await expect.poll(() => second.openSession(), POLL).toBeGreaterThan(0);
  });

  it('ends early for a stream of 50,000 unknown subscriptions', async () => {
    const user = await (await start()).dial();
    const position = { index: 0, ordinal: 0 };
    const positions = Array.from({ length: 50_000 }, (_, at) => ({
      subscription: at as SubscriptionId,
      position,
    }));
    const request = encodeSessionPositions({ session: await user.openSession(), positions });
    await expect(user.open(GROUP_METHOD.events, request)).rejects.toThrow('too many ended subscriptions');
  });

  it('adds nothing to the log if it names an unknown session or subscription', async () => {
    const user = await (await start()).dial();
    const [session, unknown] = [await user.openSession(), 1_000_000 as SessionId];
    const replies = await Promise.all([
      user.propose({ kind: 'close-session', session: unknown }),
      user.propose({ kind: 'command', origin: firstOf(unknown), calls: [toCall('profiles', 'take', 1)] }),
      user.propose({ kind: 'unsubscribe', origin: firstOf(session), subscription: 1 as SubscriptionId }),
    ]);
    expect(replies).toMatchObject([
      { index: NOT_LOGGED, outcome: { code: 'SessionExpired' } },
      { index: NOT_LOGGED, outcome: { code: 'SessionExpired' } },
      { index: NOT_LOGGED, outcome: { kind: 'value' } },
    ]);
  });
});

describe('one user cannot take', () => {
  it('all sessions, or keep them for long; an administrator lists and ends them', async () => {
    const { address, cluster, dial, listSessions, signIn } = await start({ quotas: { sessions: 5 } });
    const user = await dial();
    await Promise.allSettled(Array.from({ length: 200 }, () => user.openSession()));
    expect((await listSessions()).map(({ timeoutMs }) => timeoutMs)).toEqual(Array(5).fill(600_000));
    const { client, profiles } = await signIn('mallory');
    await expect(client.confirmSession()).rejects.toMatchObject({
      message: expect.stringContaining('"mallory" would exceed its quota of 5 sessions'),
      data: { quota: 'sessions' },
    });
    await (await signIn('ada')).profiles.take(1);

    stubEnv('DECORAFT_SECRET', cluster.secret);
    const run = async (...args: string[]) => {
      const { errors, output } = await new Workspace().run(
        'user',
        'sessions',
        ...args,
        '--addresses',
        address,
      );
      return output + errors;
    };
    expect(await run()).toMatch(/^PRINCIPAL +SESSIONS.*\nmallory +5 .*\nada +1 /);
    expect(await run('mallory')).toMatch(/^SESSION +KIND +TIMEOUT MS.*(\n\d+ +lease +600,000 .*){5}\n?$/);
    expect(await run('--end')).toContain('--end needs the ID of a principal');
    expect(await run('mallory', '--end')).toContain('Ended 5 session(s) of mallory');
    expect(await listSessions('ada')).toHaveLength(1);
    expect(await profiles.take(1)).toHaveLength(1);
  });

  it('more sessions through followers than through the leader', async () => {
    const cluster = new SecureCluster();
    onTestFinished(() => cluster.close());
    await cluster.startAll({ machines: createMachines(), quotas: { sessions: 2 } });
    const token = await cluster.createToken('mallory');
    const follower = [...cluster.nodes.values()].find(({ raft }) => !raft.isLeader)!;
    const channel = await openChannel(follower.address, { token, connectTimeoutMs: 60_000 });
    onTestFinished(() => channel.close());
    // The first requests may find no connection to the leader.
    await expect
      .poll(() => new RawUser(channel).openSession().catch(String), POLL)
      .toMatch('"mallory" would exceed its quota of 2 sessions');
  });

  it('the connection between a follower and the leader', async () => {
    const cluster = new SecureCluster();
    onTestFinished(() => cluster.close());
    await cluster.startAll({ machines: createMachines(), tuning: { limits: { maxInFlightBytes: 50_000 } } });
    const { address } = [...cluster.nodes.values()].find(({ raft }) => !raft.isLeader)!;
    const dial = async (id: string) => {
      const token = await cluster.createToken(id);
      const channel = await openChannel(address, { token, connectTimeoutMs: 60_000 });
      onTestFinished(() => channel.close());
      return new RawUser(channel);
    };
    const [mallory, ada] = [await dial('mallory'), await dial('ada')];
    const position = { subscription: 1 as SubscriptionId, position: { index: 0, ordinal: 0 } };
    const positions = Array.from({ length: 3_000 }, () => position);
    const openLargeStream = async () =>
      mallory.open(
        GROUP_METHOD.relayEvents,
        encodeSessionPositions({ session: await mallory.openSession(), positions }),
      );
    await expect.poll(openLargeStream, POLL).toBeDefined();
    await expect.poll(() => ada.openSession(), POLL).toBeGreaterThan(0);
  });

  it('the reserve of the backend, even with many tokens', async () => {
    const { cluster, dial, raft } = await start({ groupLimits: { sessions: 20 } });
    await expect.poll(() => raft.limits.sessions, POLL).toBe(20);
    const opened = await Promise.allSettled(
      Array.from({ length: 30 }, async (_, at) => (await dial(`user-${at}`)).openSession()),
    );
    expect(opened.filter(({ status }) => status === 'fulfilled')).toHaveLength(18);
    const { client } = await cluster.connect({ secret: cluster.secret });
    expect(await new CounterClient(client, 'orders', PATIENT).increment()).toBe(1);
  });

  it('the session of a later user, even with many accounts that come first', async () => {
    const { dial, listSessions, raft } = await start({ groupLimits: { sessions: 20 } });
    await expect.poll(() => raft.limits.sessions, POLL).toBe(20);
    const mallory = await dial();
    for (let count = 0; count < 9; count++) await mallory.openSession();
    const [oldest] = await listSessions();

    // Users have room for 18 sessions, so each of them can keep one.
    for (let at = 0; at < 17; at++) {
      const user = await dial(`user-${at}`);
      await vi.waitFor(() => user.openSession(), POLL);
    }
    expect((await listSessions()).map(({ id }) => id)).toEqual([oldest!.id]);
    expect(await listSessions('user-0')).toHaveLength(1);
  });

  it('the memory with subscriptions', async () => {
    const { profiles } = await (await start({ quotas: { subscriptions: 20 } })).signIn('mallory');
    const subscribe = (topic: string) => profiles.onPosted(topic, () => undefined);
    await expect(subscribe('x'.repeat(17_000))).rejects.toThrow('but a subscription allows 16384');
    await expect(subscribe('x'.repeat(6_000))).rejects.toThrow('quota of 20 subscriptions');
    const all = await Promise.allSettled(Array.from({ length: 30 }, (_, at) => subscribe(String(at))));
    const stops = all.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []));
    expect(stops).toHaveLength(20);
    await stops[0]!();
    await subscribe('again');
  });

  it('the memory with replies or events that it never acknowledges', async () => {
    const { dial, listSessions, signIn } = await start({ quotas: { keptBytes: 1_000_000 } });
    const user = await dial();
    const [replies, events] = [await user.openSession(), await user.openSession()];
    const take = (sequence: number, acknowledged: number) => {
      const calls = [toCall('profiles', 'take', 600_000)];
      return user.propose({ kind: 'command', origin: { session: replies, sequence, acknowledged }, calls });
    };
    await take(1, 0);
    await take(2, 0);
    await expect(take(3, 0)).rejects.toThrow('quota of 1000000 keptBytes');
    await take(3, 2);
    await user.propose({
      kind: 'subscribe',
      origin: firstOf(events),
      ...toCall('profiles', 'onPosted', 'news'),
    });
    await (await signIn('ada')).profiles.post('news', 900_000);
    await expect
      .poll(async () => (await listSessions()).map(({ id }) => id), { ...POLL, interval: 500 })
      .toEqual([replies]);
  });

  it('the live queries of the node, not even with refused ones', async () => {
    const { dial, signIn } = await start({ quotas: { subscriptions: 100, keptBytes: 100_000 } });
    const user = await dial();
    const added = Array.from({ length: 250 }, (_, at) => at);
    const query = toQuery(added.map(() => toCall('orders', 'get')));
    const stream = await user.open(GROUP_METHOD.live);
    const refused = await user.call(
      GROUP_METHOD.watch,
      encodeWatchRequest({ stream, removed: [], added, query }),
    );
    expect(decodeLiveUpdates(refused)).toHaveLength(150);

    const watch = async (id: string, bytes: number) => {
      const live = (await signIn(id)).profiles.live.download(bytes);
      onTestFinished(live.subscribe(() => undefined));
      return () => JSON.stringify([live.getSnapshot().status, String(live.getSnapshot().error)]);
    };
    await expect
      .poll(await watch('mallory', 1), POLL)
      .toMatch(/failed.*ResourceExhausted.*quota of 100 liveQueries/);
    await expect
      .poll(await watch('ada', 200_000), POLL)
      .toMatch(/failed.*ResourceExhausted.*quota of 100000 keptBytes/);
    await expect.poll(await watch('ada', 1), POLL).toContain('"live"');
  });

  it('more live queries than the quota, but refused ones start when there is room', async () => {
    const { profiles } = await (await start({ quotas: { subscriptions: 5 } })).signIn('ada');
    const queries = Array.from({ length: 10 }, (_, at) => profiles.live.download(at));
    const stops = queries.map((query) => query.subscribe(() => undefined));
    const expectLast = (status: string) =>
      expect
        .poll(() => queries.slice(5).map((query) => query.getSnapshot().status), POLL)
        .toEqual(Array(5).fill(status));
    await expectLast('failed');
    for (const stop of stops.slice(0, 5)) stop();
    await expectLast('live');
  });

  it('the connections of the node, with or without its token', async () => {
    const { address, dial } = await start({ limits: { maxConnections: 20 }, quotas: { connections: 3 } });
    const users = [await dial(), await dial(), await dial()];
    await expect(dial()).rejects.toThrow('Overloaded: "mallory" would exceed its quota of 3 connections');
    users[0]!.channel.close();
    await expect.poll(() => dial().then(() => 'connected', String), POLL).toBe('connected');
    for (let left = 30; left > 0; left--) {
      const socket = connectSocket(Number(address.split(':')[1]), '127.0.0.1').on('error', () => undefined);
      onTestFinished(() => void socket.destroy());
      await once(socket, 'connect');
      socket.write('GET / HTTP/1.1\r\n');
    }
    expect((await fetch(`http://${address}/livez`)).status).toBe(200);
    await dial('root', 'decoraft:admin');
    await users[1]!.openSession();
  });

  it('the memory with large messages', async () => {
    const { address, cluster, signIn } = await start();
    const name = 'x'.repeat(2_000_000);
    await expect((await signIn('ada')).profiles.update('ada', { name })).rejects.toThrow(
      'quotas.argumentBytes',
    );
    await (await signIn('root', 'decoraft:admin')).profiles.update('root', { name });
    const socket = await openSocket(address, await cluster.createToken('mallory'));
    socket.send(new Uint8Array(4_000_000), { fin: false });
    await once(socket, 'close');
  });

  it('the disk with log lines, or hide the refusals of others', async () => {
    const { address, cluster, dial } = await start();
    const socket = await openSocket(address, await cluster.createToken('mallory'));
    const [user, before] = [await dial(), cluster.log.length];
    await Promise.allSettled(
      Object.values(GROUP_METHOD).map((method) => user.call(method, new Uint8Array())),
    );
    socket.send(createOneWayFlood(5_000));
    socket.send(createOneWayFlood(5_000, Uint8Array.of(1)));
    await once(socket, 'close');
    await (await dial('eve')).query(toCall('orders', 'get'));
    // A slow run spans several periods of the quota, in which each line appears once.
    expect(cluster.log.slice(before).split('\n').length).toBeLessThan(30);
    expect(cluster.log).toContain('similar lines are dropped');
    expect(cluster.log).toContain('"eve" may not call orders.get');
  });
});

it('no call of a page fails if it makes more at once than its quotas allow', { tags: 'long' }, async () => {
  const { profiles } = await (await start()).signIn('ada');
  const times = <Result>(count: number, call: (at: number) => Promise<Result>) =>
    Promise.all(Array.from({ length: count }, (_, at) => call(at)));
  await times(600, () => profiles.take(10));
  await times(600, () => profiles.download(10));
  await times(300, (at) => profiles.onPosted(String(at), () => undefined));
});

it('quotas can differ by principal, and invalid ones are refused at the start', async () => {
  const quotas = ({ roles }: Principal) =>
    roles.includes('decoraft:backend') ? 'unlimited' : { connections: 1 };
  const { dial } = await start({ quotas });
  await Promise.all([dial('api', 'decoraft:backend'), dial('api', 'decoraft:backend'), dial('ada')]);
  await expect(dial('ada')).rejects.toThrow('quota of 1 connections');
  await expect(start({ quotas: { session: 1 } as never })).rejects.toThrow(
    'quotas: unknown option session; use',
  );
  await expect(start({ quotas: { loggedBytes: 0 } })).rejects.toThrow('at least 1');
  await expect(start({ quotas: { sessions: 0 } })).rejects.toThrow('quotas: sessions must be an integer');
});

it('one token of a principal can be revoked', async () => {
  const seen: (TokenInfo | undefined)[] = [];
  const { cluster, dial } = await start({
    isRevoked: (_, token) => seen.push(token) > 0 && token?.id === 'lost',
  });
  const token = await createToken({ secret: cluster.secret, id: 'mallory', tokenId: 'lost' });
  await expect(cluster.connect({ token })).rejects.toThrow('"mallory" or its token is revoked');
  await dial();
  expect(seen.at(-1)).toEqual({ id: expect.any(String), issuedAtMs: expect.closeTo(Date.now(), -6) });
});

it('a node in production needs a secret or insecure: true', async () => {
  stubEnv('NODE_ENV', 'production');
  const cluster = new SecureCluster();
  onTestFinished(() => cluster.close());
  cluster.peers = await freePeers(['a']);
  const error = await cluster
    .start('a', { secret: undefined })
    .catch((thrown: unknown) => DecoraftError.from(thrown));
  expect(error).toMatchObject({
    code: 'InvalidArgument',
    message: expect.stringContaining('set DECORAFT_SECRET'),
  });
  await cluster.start('a', { secret: undefined, insecure: true });
  stubEnv('DECORAFT_INSECURE', 'true');
  await cluster.start('a', { secret: undefined });
});

it('a web page cannot read the metrics under a name of its own', async () => {
  const { address } = await start();
  const getStatus = async (host: string): Promise<unknown> => {
    const [response] = await once(get(`http://${address}/metrics`, { headers: { host } }), 'response');
    return response.resume().statusCode;
  };
  const hosts = ['evil.example.org:2100', address, 'localhost', '[::1]:2100', 'db-0.db.shop.svc:2100'];
  expect(await Promise.all(hosts.map(getStatus))).toEqual([401, 200, 200, 200, 200]);
});
