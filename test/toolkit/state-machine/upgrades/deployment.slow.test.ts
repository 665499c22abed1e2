import { once } from 'node:events';
import { DecoraftError } from 'decoraft/internal/base';
import { encodeProposal, GROUP_METHOD, groupServiceName } from 'decoraft/internal/protocol';
import { methodId, openChannel, serviceId } from 'decoraft/internal/rpc';
import type { StateMachine } from 'decoraft';
import type { Cluster } from 'decoraft/client';
import { memoryStorage, type Storage } from 'decoraft/parts';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  callEcho,
  type Change,
  type Changes,
  createClient,
  createMachines,
  createServices,
} from './rolling-upgrade/builds.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

const IDS = ['a', 'b', 'c'];
/** Virtual time in which every node has queried the builds of the others. */
const ROUND_MS = 5_000;
let machines: () => Readonly<Record<string, StateMachine>>;
let cluster: VirtualCluster;
let client: Cluster;

beforeEach(async () => {
  machines = () => createMachines([]);
  cluster = await VirtualCluster.start(
    { snapshotTailEntries: 0, heartbeatTicks: 4 },
    { machines: () => machines() },
  );
  client = await cluster.connect();
  await run([], 'add', 1);
});

afterEach(() => cluster.close());

const run = (changes: Changes, name: string, ...args: unknown[]): Promise<number> =>
  cluster.during(createClient(changes, client).run(name, ...args));

/** Restarts nodes from a snapshot, so that the start rejects if the build cannot run it. */
async function deploy(changes: Changes, ids = IDS): Promise<void> {
  machines = () => createMachines(changes);
  for (const id of ids) {
    await untilEqual();
    await cluster.during(cluster.node(id).takeSnapshot());
    await cluster.closeNode(id);
    await cluster.startNode(id);
  }
  await untilEqual();
}

function untilEqual(): Promise<boolean> {
  const nodes = IDS.map((id) => cluster.node(id));
  return cluster.until('all nodes follow one leader and have applied its log', () => {
    const leader = nodes.find(({ isLeader }) => isLeader);
    return nodes.every((node) => node.leader === leader?.id && node.appliedIndex === leader?.lastIndex);
  });
}

const untilSwitched = (): Promise<boolean> =>
  cluster.until('all nodes have switched', () => IDS.every((id) => cluster.node(id).versions['sum'] === 2));

async function lead(id: string): Promise<void> {
  await cluster.during(cluster.node(id).transferLeadership(id));
  await cluster.until(`${id} leads`, () => cluster.node(id).isLeader);
}

describe('an addition', () => {
  it.each<[Change, string, string, unknown[], number]>([
    ['operation-added', 'sum', 'double', [], 2],
    ['operation-revived', 'sum', 'reset', [], 0],
    ['arguments-widened', 'sum', 'add', [2, 3], 7],
    ['arguments-widened', 'sum', 'put', [{ amount: 2, times: 3 }], 7],
    ['result-narrowed', 'sum', 'touch', [], 1],
    ['machine-added', 'other', 'add', [5], 5],
  ])(
    'is refused until all members have it, then works at its first use: %s %s.%s',
    async (change, machine, name, args, result) => {
      const use = (): Promise<number> =>
        cluster.during(createClient([change], client, machine).run(name, ...args));
      await deploy([change], ['a', 'b']);
      await lead('c');
      await expect(use()).rejects.toMatchObject({ nextStep: 'fix the call' });
      await lead('a');
      await expect(use()).rejects.toThrow(
        `${machine}.${name}: this call needs the new build of the machine, but c cannot run it`,
      );
      await deploy([change], ['c']);
      expect(await use()).toBe(result);
    },
  );

  it('is activated once all members have it, although no call has used it', async () => {
    await deploy(['arguments-widened', 'operation-added']);
    await cluster.pass(ROUND_MS);
    await expect(deploy([], ['a'])).rejects.toMatchObject({ code: 'SchemaMismatch' });
  });

  it('of a machine lets the previous build start until a call has used it', async () => {
    const build: Changes = ['machine-added'];
    await deploy(build);
    await cluster.pass(ROUND_MS);
    await deploy([], ['a']);
    await deploy(build, ['a']);
    await cluster.during(createClient(build, client, 'other').run('add', 1));
    await cluster.pass(ROUND_MS);
    await expect(deploy([], ['a'])).rejects.toMatchObject({ code: 'SchemaMismatch' });
  });

  it('is used by a client whose build the group has skipped', async () => {
    await deploy(['arguments-widened', 'widened-again']);
    expect(await run(['arguments-widened'], 'add', 2, 3)).toBe(7);
  });

  it('fails and reorders no command that is in flight at its first use', async () => {
    await deploy(['arguments-widened']);
    const old = createClient([], await cluster.connect());
    await cluster.during(old.run('touch'));
    const calls: Promise<number>[] = [];
    const first = createClient(['arguments-widened'], client).run('add', 0, 2);
    for (let turn = 0; turn < 50; turn++) {
      calls.push(old.run('add', 1));
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(await cluster.during(Promise.all(calls))).toEqual(calls.map((_, at) => at + 2));
    await cluster.during(first);
  });

  it('is found on the only upgraded node by queries and service calls', async () => {
    const build: Changes = ['arguments-widened', 'operation-added', 'machine-added', 'service-added'];
    await deploy(build, ['b']);
    for (const id of IDS) {
      const services = createServices(id === 'b' ? build : []);
      for (const [name, service] of Object.entries(services))
        cluster.assembled(id).server.register(name, service);
    }
    const sum = createClient(build, client);
    const calls: [() => Promise<unknown>, unknown][] = [
      [() => sum.read('read', 1, 3), 4],
      [() => sum.read('negated'), -1],
      [() => createClient([], client, 'other').read('read', 7), 7],
      [() => callEcho(build, client, 'echo', 'x', 2), 'xx'],
      [() => callEcho(build, client, 'second', 'x'), 'x'],
    ];
    for (const [call, result] of calls) {
      expect(await cluster.during(Promise.all(IDS.map(call)))).toEqual(IDS.map(() => result));
    }
  });

  it('is not looked for on another node after a service method has run', async () => {
    let count = 0;
    const handle = (): never => {
      count += 1;
      throw new DecoraftError('Unimplemented', 'from a nested call');
    };
    for (const id of IDS)
      cluster.assembled(id).server.register('echo', { methods: [{ kind: 'unary', name: 'echo', handle }] });
    await expect(cluster.during(callEcho([], client, 'echo', 'x'))).rejects.toThrow('from a nested call');
    expect(count).toBe(1);
  });
});

describe('a joining node', () => {
  it('is refused if it lacks a machine or runs an older build', async () => {
    await deploy(['version-raised']);
    await untilSwitched();
    machines = () => ({});
    await expect(cluster.joinNode('d')).rejects.toThrow(
      'release 2 of machine sum, but this build does not register it',
    );
    machines = () => createMachines([]);
    await expect(cluster.joinNode('e')).rejects.toThrow('this build has Sum at version 1');
    expect(cluster.node(await cluster.leader()).members.map(({ id }) => id)).toEqual(IDS);
  });

  it('stays a learner until it has applied what it received', async () => {
    await untilEqual();
    for (const id of IDS) await cluster.during(cluster.node(id).takeSnapshot());
    const [storage, finished] = [memoryStorage(), Promise.withResolvers<void>()];
    const open: Storage['open'] = async (options) => {
      const log = await storage.open(options);
      const read = log.readSnapshot.bind(log);
      return Object.assign(log, {
        readSnapshot: () => (log.snapshot() ? finished.promise.then(read) : read()),
      });
    };
    cluster.disks.set('d', new Map([['main', { open }]]));
    await cluster.joinNode('d');
    await cluster.pass(ROUND_MS);
    const getRole = (): unknown => cluster.node('a').members.find(({ id }) => id === 'd')?.role;
    expect(getRole()).toBe('learner');
    const changed: string[] = [];
    cluster.node('d').on('versionChanged', ({ machine }) => changed.push(machine));
    finished.resolve();
    await cluster.until('d votes', () => getRole() === 'voter');
    // The agreement arrived in a snapshot.
    expect(changed).toContain('sum');
  });
});

describe('a new version', () => {
  const getWaits = (id: string): readonly string[] =>
    cluster.node(id).waiting.map(({ details, what }) => `${what}: ${details}`);

  it('waits while upgrades are held, and nodes show the reason', async () => {
    const build: Changes = ['version-raised', 'operation-added'];
    await cluster.during(cluster.node('b').holdUpgrades());
    await deploy(build, ['a', 'b']);
    await cluster.pass(ROUND_MS);
    for (const id of ['a', 'b']) {
      expect(getWaits(id)).toEqual([
        'all nodes to run release 2 of sum: c cannot run it, or did not respond',
      ]);
    }
    await deploy(build, ['c']);
    await cluster.pass(ROUND_MS);
    for (const id of IDS) {
      expect(cluster.node(id).areUpgradesHeld).toBe(true);
      expect(getWaits(id)).toEqual([expect.stringContaining('an operator to allow release 2 of sum')]);
    }
    await expect(run(build, 'double')).rejects.toThrow('upgrades are held');
    await cluster.during(cluster.node('c').releaseUpgrades());
    await untilSwitched();
  });

  it('is reported once to listeners that are added later', async () => {
    await deploy(['version-raised']);
    await untilSwitched();
    const changes: unknown[] = [];
    const raft = cluster.node('c');
    const removed = (): number => changes.push('removed');
    raft.on('versionChanged', (change) => changes.push(change));
    raft.on('versionChanged', removed).off('versionChanged', removed);
    const expected = [{ machine: 'sum', from: 1, to: 2 }];
    expect(await cluster.during(once(raft as never, 'versionChanged'))).toMatchObject(expected);
    expect(changes).toMatchObject(expected);
  });

  it('ends the subscriptions whose events have changed, and no others', async () => {
    const sum = createClient([], client);
    const added = sum.events('onAdded')[Symbol.asyncIterator]().next().catch(String);
    const touched = sum.events('onTouched')[Symbol.asyncIterator]().next();
    await cluster.pass(500);
    await deploy(['version-raised', 'event-value']);
    await untilSwitched();
    await run([], 'add', 1);
    await run([], 'touch');
    expect(await cluster.during(added)).toMatch(
      /SchemaMismatch: .*sum.onAdded has changed: event: a string now, a number before/,
    );
    expect(await cluster.during(touched)).toMatchObject({ value: 2 });
  });
});

it('a client cannot log an entry that would stop a node', async () => {
  const { clock, network: transport } = cluster;
  const leader = cluster.node(await cluster.leader());
  const channel = await cluster.during(openChannel(cluster.address(leader.id), { transport, clock }));
  await cluster.pass(1_000);
  const { lastIndex } = leader;
  const open = encodeProposal({ kind: 'open-session', timeoutMs: 1 });
  for (const method of [GROUP_METHOD.propose, GROUP_METHOD.forward]) {
    for (const bytes of [Uint8Array.of(200), Uint8Array.of(...open, 0), open.slice(0, 2)]) {
      const call = channel.call(serviceId(groupServiceName('main')), methodId(method), bytes);
      await expect(cluster.during(call)).rejects.toMatchObject({ code: 'InvalidArgument' });
    }
  }
  expect(leader.lastIndex).toBe(lastIndex);
  await cluster.during(Promise.resolve(channel.close()));
});
