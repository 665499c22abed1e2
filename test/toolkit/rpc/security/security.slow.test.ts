import { ThrottledLogger } from 'decoraft/internal/base';
import { PlacementTable } from 'decoraft/internal/features/placement';
import { Channels, CronJobs, Queues, RateLimits, ReplicatedMap, ResultStore } from '@decoraft/collections';
import {
  CONFIGURATION_NAME,
  createArgumentsEncoder,
  decodeResponse,
  encodeProposal,
  encodeSessionPositions,
  encodeTimestampedProposal,
  getOpenedSession,
  GROUP_METHOD,
  type GroupInfo,
  groupServiceName,
  machineId,
  operationId,
  type Proposal,
  type SessionId,
} from 'decoraft/internal/protocol';
import { nodeId, toTerm } from 'decoraft/internal/raft';
import {
  type Channel,
  type ChannelOptions,
  decodeValue,
  type Dialer,
  encodeValue,
  methodId,
  openChannel,
  serviceId,
  webSocketDialer,
} from 'decoraft/internal/rpc';
import { getOperations, getRoles } from 'decoraft/internal/state-machine';
import { cmd, DecoraftError } from 'decoraft';
import { defineOperations } from 'decoraft/generated/server';
import { ConfigurationClient } from 'decoraft/client';
import { Member, Observer } from 'decoraft/membership';
import { createSecret, type NodeOptions } from 'decoraft/server';
import { simulate, testMachine } from 'decoraft/testing';
import { once } from 'node:events';
import { rmSync, statSync } from 'node:fs';
import { connect as connectSocket, createServer } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { ActiveReplica } from '../../../support/active-replica.js';
import { freePeers, until } from '../../../support/node-process.js';
import { Workspace } from '../../../../packages/cli/test/command.js';
import { encodeMessage } from '../../../../packages/decoraft/dist/toolkit/host/peers/raft-messages.js';
import { SessionMonitor } from '../../../../packages/decoraft/dist/toolkit/host/duties/session-monitor.js';
import { Configuration, Master } from 'decoraft/internal/service/standard';
import { DeskClient } from './generated/desk.client.js';
import { Vault } from './generated/operations.js';
import { VaultClient } from './generated/vault.client.js';
import { PATIENT, POLL, SecureCluster } from './secure-cluster.js';
import { PAGES } from '../../../support/documentation.js';

const GROUP = serviceId(groupServiceName('main'));
const ADA = { id: 'ada', roles: ['user', 'editor'] };
const EVE = { id: 'eve', roles: ['user'] };
const DENIED = 'PermissionDenied';

const getCode = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'ok',
    (thrown: unknown) => DecoraftError.from(thrown).code,
  );
const readFirst = (items: AsyncIterable<unknown>) => items[Symbol.asyncIterator]().next();

function createCluster(): SecureCluster {
  const cluster = new SecureCluster();
  onTestFinished(() => cluster.close());
  return cluster;
}

async function open(address: string, options: ChannelOptions): Promise<Channel> {
  const channel = await openChannel(address, { connectTimeoutMs: 60_000, ...options });
  onTestFinished(() => channel.close());
  return channel;
}

function createCommand(session: SessionId, method: string, ...args: unknown[]): Proposal {
  const calls = [{ machine: machineId('vault'), operation: operationId(method), args: encodeValue(args) }];
  return { kind: 'command', origin: { session, sequence: 1, acknowledged: 0 }, calls };
}

describe('three nodes with a secret', () => {
  const cluster = new SecureCluster();
  const forbidden = new Set<unknown>(['private']);
  const revoked = new Set<string>();
  const options: Partial<NodeOptions> = {
    membership: true,
    authorize: (_principal, { args }) => !forbidden.has(args[0]),
    isRevoked: ({ id }) => revoked.has(id),
    // Would stop the cluster if it saw the calls of nodes.
    interceptors: [
      (next) => async (request) => {
        if (request.context.principal.id.startsWith('decoraft:node'))
          throw new DecoraftError(DENIED, 'intercepted');
        return next(request);
      },
    ],
  };
  const signIn = async (id: string, ...roles: string[]) =>
    cluster.connect({ token: await cluster.createToken(id, ...roles) });
  beforeAll(() => cluster.startAll(options), 120_000);
  afterAll(() => cluster.close(), 120_000);

  it.each(['a', 'b', 'c'])('check roles and arguments of a client that only reaches %s', async (id) => {
    const own = cluster.peers[id]!;
    const sockets = webSocketDialer({ shortcut: id === 'a' });
    const transport: Dialer = {
      dial: (address, ...rest) =>
        address === own
          ? sockets.dial(address, ...rest)
          : Promise.reject(new DecoraftError('Unavailable', 'no route')),
    };
    const { vault } = await cluster.connect({ transport, token: await cluster.createToken('eve', 'user') }, [
      own,
    ]);
    const events: string[] = [];
    await vault.onWritten(id, (text) => events.push(text));
    // One turn, so the calls share batches.
    const calls = [
      vault.write(id, 'one'),
      vault.publish('stolen'),
      vault.write('private', 'stolen'),
      vault.write(id, 'two'),
      vault.history(),
      vault.count(),
      vault.onPublished(() => undefined),
      vault.onWritten('private', () => undefined),
    ];
    expect(await Promise.all(calls.map(getCode))).toEqual([
      'ok',
      DENIED,
      DENIED,
      'ok',
      'ok',
      DENIED,
      DENIED,
      DENIED,
    ]);
    expect(await calls[0]).toBe('eve');
    expect(String(await vault.history())).not.toContain('stolen');
    await expect.poll(() => events, POLL).toEqual(['one', 'two']);
  });

  it('are all connected to a client that was given one address, before any fails', async () => {
    const sockets = webSocketDialer({ shortcut: false });
    const dial = vi.fn<Dialer['dial']>((...args) => sockets.dial(...args));
    const { client } = await cluster.connect({ transport: { dial }, secret: cluster.secret }, [
      cluster.peers['a']!,
    ]);
    const getDialled = () => client.info().then(() => new Set(dial.mock.calls.map(([address]) => address)));
    await expect.poll(getDialled, POLL).toEqual(new Set(Object.values(cluster.peers)));
  });

  it('apply the roles of classes and services', async () => {
    const [guest, ada] = [await signIn('guest'), await signIn('ada', 'editor')];
    await expect(guest.vault.write('a', 'b')).rejects.toThrow(
      '"guest" may not call vault.write: it needs the role user',
    );
    expect(await getCode(new DeskClient(guest.client, 'desk', PATIENT).open('top'))).toBe(DENIED);
    const desk = new DeskClient(ada.client, 'desk', PATIENT);
    expect(await desk.open('top')).toBe('ada opens top');
    expect(await getCode(desk.open('private'))).toBe(DENIED);
  });

  it('authorise a subscription again when it resumes on another node', async () => {
    const [{ vault }, admin] = [await signIn('eve', 'user'), await signIn('root', 'decoraft:admin')];
    const [kept, lost] = [vault.onWritten('kept'), vault.onWritten('lost')];
    await Promise.all([kept.ready, lost.ready]);
    const outcomes = Promise.all([kept, lost].map((events) => getCode(readFirst(events))));
    forbidden.add('lost');
    await cluster.start((await cluster.findLeader()).raft.id, options);
    await Promise.all([admin.vault.write('lost', 'hidden'), admin.vault.write('kept', 'shown')]);
    expect(await outcomes).toEqual(['ok', DENIED]);
  });

  it('end the subscriptions and calls of a revoked principal', async () => {
    const { vault } = await signIn('mallory', 'user');
    const events = vault.onWritten('any');
    await events.ready;
    revoked.add('mallory');
    await expect(readFirst(events)).rejects.toThrow(/Unauthenticated: .* is revoked/);
    await expect(vault.write('a', 'b')).rejects.toThrow('is revoked');
  });

  it('refuse the session of another principal', async () => {
    const [owner, thief] = await Promise.all(
      ['ada', 'eve'].map(async (id) =>
        open(cluster.peers['a']!, { token: await cluster.createToken(id, 'user') }),
      ),
    );
    const propose = (channel: Channel, proposal: Proposal) =>
      channel.call(GROUP, methodId(GROUP_METHOD.propose), encodeProposal(proposal));
    const opened = await until('a session is open', () =>
      propose(owner!, { kind: 'open-session', timeoutMs: 600_000 }).catch(() => undefined),
    );
    const session = getOpenedSession(decodeResponse(opened).replies[0]!, decodeValue);
    const positions = encodeSessionPositions({ session, positions: [] });
    for (const attack of [
      () => propose(thief!, createCommand(session, 'write', 'a', 'b')),
      () => propose(thief!, { kind: 'close-session', session }),
      () => thief!.call(GROUP, methodId(GROUP_METHOD.relayKeepAlive), positions),
      () => readFirst(thief!.stream(GROUP, methodId(GROUP_METHOD.relayEvents), positions)),
    ])
      await expect.poll(() => getCode(attack()), POLL).toBe(DENIED);
  });

  it('refuse Raft messages from clients, and from a node under another name', async () => {
    const { address, raft, server } = cluster.nodes.get('a')!;
    const message = {
      kind: 'timeout-now',
      from: nodeId('b'),
      to: nodeId('a'),
      term: toTerm(1_000_000),
    } as const;
    const forged = encodeMessage({ cluster: 1, disk: 1, senderAddress: address, message });
    for (const [credentials, reason] of [
      [
        { token: await cluster.createToken('root', 'decoraft:admin') },
        /"root" may not call \S+step: it needs the certificate of a node/,
      ],
      [{ transport: server.dialAsNode('c') }, /"decoraft:node:c" may not act as node "b"/],
    ] as const) {
      const channel = await open(address, credentials);
      await expect
        .poll(() => channel.send(GROUP, methodId(GROUP_METHOD.step), forged) && cluster.log, POLL)
        .toMatch(reason);
    }
    // The next check would log the invented cluster.
    expect(cluster.log).not.toContain('ClusterMismatch');
    expect(raft.term).toBeLessThan(message.term);
  });

  it('run a membership for holders of the secret, and not for users', async () => {
    const { client } = await cluster.connect({ secret: cluster.secret });
    const observer = await Observer.open(client);
    onTestFinished(() => observer.close());
    const member = await Member.join(client, { id: 'worker', address: 'worker:80', timeoutMs: 1_000 });
    await member.close();
    // The leader reports the silent member through a client of its own.
    await expect.poll(() => observer.member('worker')?.isOnline, POLL).toBe(false);
    expect(await getCode(Observer.open((await signIn('eve', 'user')).client))).toBe(DENIED);
  });

  it('accept a node that returns with an empty disk', async () => {
    const { vault } = await signIn('ada', 'user');
    await cluster.nodes.get('c')?.close();
    rmSync(join(cluster.directory, 'c'), { recursive: true });
    await vault.write('key', 'meanwhile');
    const machine = new Vault();
    await cluster.start('c', { ...options, machines: { vault: machine } });
    await expect.poll(() => machine.history(), POLL).toContain('ada (user): meanwhile');
  });

  it('refuse a node with another secret', async () => {
    const stranger = createCluster();
    stranger.peers = { ...cluster.peers, ...(await freePeers(['d'])) };
    await stranger.start('d');
    await expect.poll(() => stranger.log, POLL).toMatch(/refused a node: .* use the same secret/);
    await expect.poll(() => cluster.log, POLL).toContain('compare DECORAFT_SECRET on both sides');
    expect(cluster.nodes.get('a')!.raft.members.map(({ id }) => id)).not.toContain('d');
    for (const hidden of [cluster.secret, stranger.secret, 'eyJ'])
      expect(cluster.log + stranger.log).not.toContain(hidden);
  });
});

async function* noItems(): AsyncGenerator<Uint8Array> {}

it('every built-in method has the documented permissions for every role', async () => {
  const cluster = createCluster();
  // The test reads each refusal before the log, which keeps only 100 of them in ten seconds.
  using refusals = vi.spyOn(ThrottledLogger.prototype, 'logOnce');
  await cluster.startAll(
    { membership: true, groups: {}, services: {}, quotas: () => 'unlimited', visitors: {} },
    ['a'],
  );
  const { address, server } = await cluster.findLeader();
  const callers = await Promise.all(
    [
      {},
      { token: await cluster.createToken('eve', 'editor', 'node', 'admin', 'backend') },
      { token: await cluster.createToken('root', 'decoraft:admin') },
      { secret: cluster.secret },
      { transport: server.dialAsNode('a') },
    ].map((credentials) => open(address, credentials)),
  );
  // Malformed, so that permitted calls change nothing.
  const payload = Uint8Array.of(255);
  const rows = new Map<string, string[]>();
  const addRow = (service: string, method: string, allowed: readonly boolean[]): void => {
    const key = `\`${service}\` | METHODS | ${allowed.map((is) => (is ? 'yes' : 'no')).join(' | ')}`;
    rows.set(key, [...(rows.get(key) ?? []), `\`${method}\``]);
  };
  for (const service of server.services()) {
    for (const { id, kind, name } of service.methods) {
      const allowed: boolean[] = [];
      for (const channel of callers) {
        refusals.mockClear();
        if (kind === 'one-way') channel.send(service.id, id, payload);
        // After a one-way message, the call only waits until the server has handled it.
        const code = await getCode(
          kind === 'stream'
            ? readFirst(channel.stream(service.id, id, payload))
            : kind === 'client-stream'
              ? channel.clientStream(service.id, id, payload, noItems())
              : channel.call(service.id, id, payload),
        );
        const isRefused = refusals.mock.calls.some(([line]) =>
          line.includes(`may not call ${service.name}.${name}:`),
        );
        if (isRefused && kind !== 'one-way')
          expect(code).toBe(channel === callers[0] ? 'Unauthenticated' : DENIED);
        allowed.push(!isRefused);
      }
      addRow(service.name, name, allowed);
    }
  }
  for (const { prototype } of [Master, Configuration, PlacementTable]) {
    const machine = Object.create(prototype) as Vault;
    const table = getOperations(machine);
    // `test/features/export` checks the one query that `decoraft:backend` may call.
    const operations = table.operations.filter(({ name }) => name !== 'namedSubscriptions');
    const roles = new Set(operations.map(({ name }) => String(getRoles(machine, name))));
    expect([table.machine, ...roles]).toEqual([table.machine, 'decoraft:admin']);
  }
  const { client } = await cluster.connect({ token: await cluster.createToken('eve', 'editor') });
  expect(await getCode(new ConfigurationClient(client, CONFIGURATION_NAME, PATIENT).sessions())).toBe(DENIED);
  const documented = PAGES.get('docs/reference/permissions.md')
    ?.replaceAll(/ +/g, ' ')
    .match(/^\| `.* yes \|$/gm);
  expect(documented).toEqual(
    [...rows]
      .map(([key, methods]) => `| ${key.replace('METHODS', methods.toSorted().join(' '))} |`)
      .toSorted(),
  );
});

it.each([true, false])(
  'a recording of all connections shows commands only without a secret (secret: %s)',
  async (isSecured) => {
    const cluster = createCluster();
    const secret = isSecured ? cluster.secret : undefined;
    cluster.peers = await freePeers(['a', 'b']);
    const hidden = await freePeers(['a', 'b']);
    const recorded: Buffer[] = [];
    for (const [id, address] of Object.entries(cluster.peers)) {
      const proxy = createServer((near) => {
        const far = connectSocket(Number(hidden[id]?.split(':')[1]), '127.0.0.1');
        for (const [from, to] of [
          [near, far],
          [far, near],
        ] as const)
          from
            .on('data', (chunk: Buffer) => recorded.push(chunk))
            .on('error', () => to.destroy())
            .pipe(to);
      });
      await once(proxy.listen(Number(address.split(':')[1]), '127.0.0.1'), 'listening');
      onTestFinished(() => void proxy.close());
    }
    await Promise.all(Object.entries(hidden).map(([id, listen]) => cluster.start(id, { listen, secret })));
    const token = await cluster.createToken('ada', 'user');
    const { vault } = await cluster.connect(isSecured ? { token } : {});
    await vault.write('key', 'attack at dawn');
    expect(String(await vault.history())).toContain('attack at dawn');
    const wire = Buffer.concat(recorded).toString('latin1');
    // Request, replication and result.
    expect(Math.min(3, wire.split('attack at dawn').length - 1)).toBe(isSecured ? 0 : 3);
    expect(wire).not.toContain(token);
  },
);

it('no call fails during certificate renewals and a rotation of the secret', async () => {
  vi.stubEnv('NODE_ENV', 'production');
  onTestFinished(() => void vi.unstubAllEnvs());
  const cluster = createCluster();
  await cluster.startAll();
  const secret = [createSecret(), cluster.secret];
  const { vault } = await cluster.connect({ secret });
  const done = new AbortController();
  onTestFinished(() => done.abort());
  const codes: string[] = [];
  const load = Array.from({ length: 4 }, async () => {
    while (!done.signal.aborted) codes.push(await getCode(vault.write('key', 'text')));
  });
  // bench/security/main.ts makes 1,000.
  for (let round = 0; round < 10; round++) {
    await Promise.all(
      [...cluster.nodes.values()].flatMap(({ address, server }) => [
        server.renewCertificates(),
        open(address, { secret }),
      ]),
    );
  }
  for (const step of [secret, secret[0]]) {
    for (const id of ['a', 'b', 'c']) {
      const { raft } = await cluster.start(id, { secret: step });
      await until(`${id} is serving`, () => raft.isServing, 60_000);
    }
  }
  done.abort();
  await Promise.all(load);
  expect(new Set(codes)).toEqual(new Set(['ok']));
  expect(await vault.count()).toBe(codes.length);
  await expect(cluster.connect({ secret: cluster.secret })).rejects.toThrow('Unauthenticated');
});

/** Returns the output of `decoraft history replay`. */
async function listCommands(...args: string[]): Promise<string> {
  vi.stubGlobal('replayedMachines', { vault: new Vault() });
  onTestFinished(() => void vi.unstubAllGlobals());
  const workspace = new Workspace({ 'app.mjs': 'export const machines = globalThis.replayedMachines;' });
  const { code, errors, output } = await workspace
    .install()
    .run('history', 'replay', ...args, '--app', 'app.mjs');
  expect(code, errors).toBe(0);
  return output;
}

it('the command line creates secrets and tokens, backs up with them, and lists the calls of a principal', async () => {
  const workspace = new Workspace();
  const print = async (...args: string[]) => (await workspace.run(...args)).output.trim();
  expect((await workspace.run('token', '--for', 'ada')).errors).toContain('DECORAFT_SECRET is not set');
  const secret = await print('secret');
  workspace.write('.env', `DECORAFT_SECRET=${secret}\n`);
  const cluster = createCluster();
  vi.stubEnv('DECORAFT_SECRET', secret);
  await cluster.startAll({ secret: undefined }, ['a']).finally(() => vi.unstubAllEnvs());
  const token = await print('token', '--for', 'ada', '--roles', 'user,editor', '--hours', '8');
  const address = `${cluster.peers['a']}#${await print('secret', '--pin')}`;
  const { vault } = await cluster.connect({ token }, [address]);
  await Promise.all([vault.write('key', 'one\n'), vault.publish('two')]);
  await (await cluster.connect({ secret })).vault.publish('three');
  const directory = join(cluster.directory, 'a');
  expect(await listCommands(directory, '--who', 'ada')).toMatch(
    /^.*ada {2}vault\.write\('key', 'one\\n'\).*\n.*ada {2}vault\.publish\('two'\).*\n$/,
  );
  expect(await listCommands(directory, '--who', 'ad')).toBe('');
  expect(statSync(directory).mode & 0o077).toBe(0);
  const backUp = (to: string) => workspace.run('backup', 'create', '--addresses', address, '--to', to);
  expect(await backUp('one')).toMatchObject({ code: 0 });
  workspace.write(
    '.env',
    `DECORAFT_TOKEN=${await print('token', '--for', 'root', '--roles', 'decoraft:admin')}`,
  );
  expect(await backUp('two')).toMatchObject({ code: 0 });
  workspace.write('.env', `DECORAFT_TOKEN=${token}`);
  expect((await backUp('three')).errors).toContain('a backup needs the role decoraft:admin');
});

it('the commands of a principal have their names and roles after a compaction', async () => {
  const cluster = createCluster();
  await cluster.startAll({ tuning: { settings: { snapshotTailEntries: 0 } } }, ['a']);
  const { vault } = await cluster.connect({ token: await cluster.createToken('ada', 'user') });
  const { raft } = cluster.nodes.get('a')!;
  await until('the log is compacted', async () => {
    await vault.write('key', 'earlier');
    await raft.takeSnapshot();
    return raft.log!.firstIndex() > 8;
  });
  await vault.write('key', 'text');
  const lines = await listCommands(join(cluster.directory, 'a'), '--who', 'ada', '--json');
  expect(JSON.parse(lines.trim().split('\n').at(-1)!)).toMatchObject({
    command: 'vault.write',
    args: ['key', 'text'],
    roles: ['user'],
  });
});

it('a refused first use of a machine upgrades nothing', async () => {
  const cluster = createCluster();
  await cluster.startAll({}, ['a']);
  const { client, vault } = await cluster.connect({ token: await cluster.createToken('eve', 'user') });
  await vault.write('key', 'text');
  await cluster.start('a', { machines: { vault: new Vault(), added: new Vault() } });
  const added = new VaultClient(client, 'added', PATIENT);
  expect(await getCode(added.publish('text'))).toBe(DENIED);
  const admin = await open(cluster.peers['a']!, { secret: cluster.secret });
  const readInfo = async () =>
    JSON.stringify(
      (decodeValue(await admin.call(GROUP, methodId(GROUP_METHOD.info), new Uint8Array())) as GroupInfo)
        .machines,
    );
  expect(await readInfo()).not.toContain('added');
  expect(await added.write('key', 'text')).toBe('eve');
  expect(await readInfo()).toContain('added');
});

it('the session of a revoked principal ends long before the timeout that it chose', async () => {
  const cluster = createCluster();
  const revoked = new Set<string>();
  const machine = new Vault();
  await cluster.startAll({ isRevoked: ({ id }) => revoked.has(id), machines: { vault: machine } }, ['a']);
  for (const id of ['ada', 'eve'])
    await (
      await cluster.connect({ token: await cluster.createToken(id, 'user') })
    ).vault.write('key', 'text');
  const expired = Reflect.get(SessionMonitor.prototype, 'expired');
  // Each check skips 31 s, up to half of the timeout: a new term would restart the count.
  const spy = vi.spyOn(SessionMonitor.prototype, 'expired');
  spy.mockImplementation(function (this: SessionMonitor, sessions, nowMs, isRevoked) {
    return expired.call(this, sessions, nowMs + 31_000 * Math.min(10, spy.mock.calls.length), isRevoked);
  });
  onTestFinished(() => spy.mockRestore());
  revoked.add('eve');
  await expect.poll(() => machine.history(), POLL).toContain('eve (user): left');
  expect(machine.history()).not.toContain('ada (user): left');
});

it('authorize receives byte arguments as the command does, not as views of the request', () => {
  const replica = new ActiveReplica({ encode: encodeValue, decode: decodeValue });
  const map = new ReplicatedMap();
  replica.register('map', map);
  const { operations, types } = getOperations(map);
  const encode = createArgumentsEncoder(
    operations.find(({ name }) => name === 'set')!,
    types,
  )!;
  const args = encode(['key', Uint8Array.of(1, 2), undefined])!;
  let seen: unknown;
  replica.checker.check(
    { machine: machineId('map'), operation: operationId('set'), args },
    {
      kind: 'cmd',
      checkAccess: (_access, _call, readArguments) => {
        seen = new Uint8Array((readArguments()[1] as Uint8Array).buffer);
        return { id: 'ada', roles: [] };
      },
    },
  );
  expect(seen).toEqual(Uint8Array.of(1, 2));
});

it('an open console issues no tokens in production, where a local proxy may hide its clients', async () => {
  vi.stubEnv('NODE_ENV', 'production');
  onTestFinished(() => void vi.unstubAllEnvs());
  const cluster = createCluster();
  await cluster.startAll({ console: 'open' }, ['a']);
  const headers = { 'decoraft-console': '1' };
  expect(await (await fetch(`http://${cluster.peers['a']}/console/token`, { headers })).text()).toBe('');
});

it('ready-made machines for backends refuse the token of a user', () => {
  const options = { principal: EVE };
  expect(() => testMachine(new Queues(), options).onDelivered(1)).toThrow(DENIED);
  expect(() => testMachine(new RateLimits(), options).reset('eve')).toThrow(DENIED);
  expect(() => testMachine(new ResultStore(), options).get('payment')).toThrow(DENIED);
  expect(() => testMachine(new Channels(), options).onMessage('socket.io')).toThrow(DENIED);
  expect(() => testMachine(new Channels(), options).publish('socket.io', 1)).toThrow(DENIED);
  expect(() => testMachine(new CronJobs(), options).remove('billing')).toThrow(DENIED);
  expect(
    testMachine(new RateLimits(), { principal: { id: 'api', roles: ['decoraft:backend'] } }).size(),
  ).toBe(0);
});

describe('principals', () => {
  it('of timers and sessions survive a snapshot, and replicas refuse foreign sessions', () => {
    const [first, restored] = [0, 1].map(() => {
      const replica = new ActiveReplica({ encode: encodeValue, decode: decodeValue });
      const vault = new Vault();
      replica.register('vault', vault);
      const apply = (time: number, proposal: Proposal, principal = ADA) =>
        replica.apply({
          index: replica.appliedIndex + 1,
          term: 1,
          data: encodeTimestampedProposal(time, encodeProposal(proposal), principal),
        }).outcome;
      return { apply, replica, vault };
    });
    const session = 1 as SessionId;
    first!.apply(1, { kind: 'open-session', timeoutMs: 5_000 });
    first!.apply(1, createCommand(session, 'writeLater', 10, 'late'));
    restored!.replica.restore(first!.replica.snapshot());
    for (const { apply, vault } of [first!, restored!]) {
      expect(apply(20, createCommand(session, 'write', 'a', 'b'), EVE)).toMatchObject({ code: DENIED });
      expect(apply(20, { kind: 'close-session', session }, EVE)).toMatchObject({ code: DENIED });
      apply(20, { kind: 'close-session', session });
      expect(vault.history()).toEqual(['ada (user,editor): late', 'ada (user,editor): left']);
    }
    expect(restored!.replica.stateHash()).toBe(first!.replica.stateHash());
  });

  it('are set in testMachine, and an override keeps its roles', () => {
    class Derived extends Vault {
      @cmd override publish(text: string): string {
        return super.publish(text);
      }
    }
    defineOperations(Derived, getOperations(new Vault()));
    const vault = testMachine(new Derived(), { principal: ADA });
    expect(vault.publish('news')).toBe('ada');
    vault.$principal = EVE;
    expect(vault.write('key', 'text')).toBe('eve');
    for (const call of [() => vault.publish('news'), () => vault.count(), () => vault.onPublished()])
      expect(call).toThrow(DENIED);
    vault.$principal = undefined;
    expect(vault.publish('news')).toBe('decoraft:anonymous');
    expect(() => cmd({ roles: 'editor' as never })).toThrow('must be a list');
  });

  it('are the same on all replicas of a simulation with faults', { tags: 'long' }, async () => {
    const seen = new Set<string>();
    await simulate({
      machines: { vault: () => new Vault() },
      principals: [ADA, EVE],
      tiedClients: 1,
      durationMs: 5_000,
      thinkMs: 100,
      workload: async ({ client, principal }) => {
        const vault = new VaultClient(client, 'vault');
        await vault.writeLater(1_000, 'late');
        expect(await vault.write('key', 'text')).toBe(principal.id);
        seen.add(`${principal.id} ${await getCode(vault.publish('news'))}`);
      },
    });
    expect([...seen].filter((line) => /ok|Denied/.test(line)).toSorted()).toEqual([
      'ada ok',
      `eve ${DENIED}`,
    ]);
  });
});
