/** Nodes with equal options, on hosts that a list or a DNS name provides. */
import { seededRandom } from 'decoraft/internal/base';
import { forceNewCluster, type NodeDescription, planForcedCluster } from 'decoraft/internal/node';
import { memoryStorage, type RaftService } from 'decoraft/parts';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { seeds } from '../../support/seeds.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

const DNS = 'db:1?expect=3';
const settings = { dropUnlistedMs: 2_000 };
/** `a=a:1,b=b:1` for `ab`. */
const list = (ids: string, prefix = ''): string => Array.from(ids, (id) => `${id}=${prefix}${id}:1`).join();

let cluster: VirtualCluster;
/** The hosts to which the name `db` resolves. */
const dns = new Set<string>();
/** Outdated DNS responses, by the node that receives them. */
const cachedDns = new Map<string, Iterable<string>>();
let warnings: string[];
/** Options of the nodes that start from now on. */
let getOptions: () => Partial<NodeDescription>;

beforeEach(() => reset(1));
afterEach(() => stop(...getRunning()));

function reset(seed: number): void {
  dns.clear();
  cachedDns.clear();
  warnings = [];
  getOptions = () => ({ peers: DNS });
  cluster = new VirtualCluster(
    {},
    {
      random: seededRandom(seed),
      handMadeGroups: ['idle'],
      logger: { log: (level, message) => void (level === 'warn' && warnings.push(message)) },
      resolveHost: (id) => cachedDns.get(id) ?? dns,
    },
  );
}

const getRunning = (): readonly string[] => [...cluster.nodes.keys()].toSorted();

async function start(id: string, host = id, options: Partial<NodeDescription> = {}): Promise<void> {
  dns.add(host);
  await cluster.startNode(id, { listen: `${host}:1`, onFatal, ...getOptions(), ...options });
}

function onFatal(error: unknown): never {
  throw error;
}

async function startAll(ids: string): Promise<void> {
  for (const id of ids) await start(id);
}

/** Closes nodes at the same time, and takes their hosts out of the DNS name. */
async function stop(...ids: readonly string[]): Promise<void> {
  for (const id of ids) dns.delete(cluster.assembled(id).address.replace(':1', ''));
  await cluster.closeNode(...ids);
}

/** Waits until exactly the running nodes vote in all groups, at their addresses and with equal states. */
async function settle(): Promise<void> {
  const members = getRunning().map((id) => ({ id, address: cluster.assembled(id).address, role: 'voter' }));
  const expected = JSON.stringify(members);
  const all = cluster.listReplicas();
  const isSettled = (raft: RaftService): boolean => {
    const leader = all.find(({ group, isLeader }) => isLeader && group === raft.group);
    if (raft.appliedIndex !== leader?.lastIndex || raft.leader !== leader.id) return false;
    return JSON.stringify(raft.members) === expected && raft.stateHash === leader.stateHash;
  };
  await cluster.until(`the members are ${expected}`, () => all.every(isSettled));
}

/** Adds 1 to the counter through a new client, and returns the sum. */
async function count(): Promise<number> {
  const addresses = Array.from(cluster.nodes.values(), ({ address }) => address);
  const client = await cluster.connect({}, addresses);
  const sum = await cluster.during(new CounterClient(client, 'counter').with({ timeoutMs: 60_000 }).add(1));
  await cluster.during(client.close());
  return sum;
}

function usePeers(peers: string): void {
  getOptions = () => ({ peers, settings });
}

/** Starts a cluster whose counter is 1. */
async function create(peers = DNS, ids = 'abc'): Promise<void> {
  usePeers(peers);
  await startAll(ids);
  await settle();
  await count();
  await cluster.pass(1_000);
}

async function wipe(...ids: readonly string[]): Promise<void> {
  await stop(...ids);
  for (const id of ids) cluster.loseDisk(id);
}

const getWait = (id: string): string => cluster.node(id).waiting[0]?.details ?? '';
const getVoters = (id: string): string =>
  cluster.node(id).status?.configuration.voters.toSorted().join(' ') ?? '';

describe.each([
  ['a DNS name', () => DNS],
  ['a list', list],
])('nodes whose peers are %s', (_, getPeers: typeof list) => {
  it('create the cluster once all run, and say until then what they wait for', async () => {
    usePeers(getPeers('abc'));
    await startAll('ab');
    await cluster.pass(6_000);
    expect(getVoters('a')).toBe('');
    expect(warnings[0]).toMatch(
      /^waiting for the peers.* found 2 of 3 expected nodes: .*b has an empty disk/,
    );
    await start('c');
    await settle();
    expect(getVoters('a')).toBe('a b c');
  });

  it('scale to five, back to three, and to five again with one old and one new disk', async () => {
    await create(getPeers('abc'));
    usePeers(getPeers('abcde'));
    await startAll('de');
    await settle();
    await stop('d');
    await wipe('e');
    await settle();
    await cluster.node('a').takeSnapshot();
    await stop('a');
    expect(await count()).toBe(2);
    await startAll('ade');
    await settle();
    expect(getVoters('a')).toBe('a b c d e#2');
  });

  it('find each other after all addresses have changed at once', async () => {
    await create(getPeers('abc'));
    await stop('a', 'b', 'c');
    usePeers(getPeers('abc', 'new-'));
    for (const id of 'abc') await start(id, `new-${id}`);
    await settle();
    expect(await count()).toBe(2);
  });

  it('create no second cluster when a majority has lost its disks, and join the forced one', async () => {
    await create(getPeers('abc'));
    await wipe('a');
    await start('a');
    await settle();
    await stop('a');
    await wipe('b', 'c');
    await startAll('bc');
    await cluster.pass(2_000);
    await start('a');
    await cluster.pass(2_000);
    expect([getVoters('b'), getVoters('c')]).toEqual(['', '']);
    expect(getWait('b')).toContain('a is in a cluster without a leader');
    await stop('a');
    for (const storage of cluster.disks.get('a')?.values() ?? []) {
      const { lost, token } = await planForcedCluster({ id: 'a', storage });
      expect(lost).toEqual(['b', 'c']);
      await forceNewCluster({ id: 'a', storage }, { address: 'a:1', token });
    }
    await start('a');
    await settle();
    expect(await count()).toBe(2);
  });
});

describe('a node that lost its disk', () => {
  it('returns under its id, as another server for Raft', async () => {
    await create();
    for (const generation of [2, 3]) {
      await wipe('c');
      await start('c');
      await settle();
      expect(getVoters('a')).toBe(`a b c#${generation}`);
    }
    await stop('c');
    await start('c');
    await settle();
    await cluster.during(cluster.node('a').transferLeadership('c'));
    await cluster.until('c leads', () => cluster.node('a').leader === 'c');
    await cluster.during(cluster.node('a').remove('c'));
    await cluster.until('c is gone', () => getVoters('a') === 'a b');
  });

  it('is out of service if its old disk returns', async () => {
    await create();
    cluster.disks.set('old', new Map(cluster.disks.get('c')));
    await wipe('c');
    await start('c');
    await settle();
    await start('old', 'old', { id: 'c' });
    await cluster.during(new Promise((resolve) => cluster.node('old').once('removed', resolve)));
    expect(getVoters('a')).toBe('a b c#2');
  });
});

describe('a second node with the id of a running member', () => {
  it('waits until that member has stopped', async () => {
    await create();
    await start('twin', 'twin', { id: 'c' });
    await cluster.pass(2_000);
    // During an attempt to join, the details only list the nodes.
    await cluster.until('it names the member', () =>
      getWait('twin').includes('another node with the id c runs at c:1'),
    );
    expect(getVoters('a')).toBe('a b c');
    await stop('c');
    await cluster.until('it votes', () => getVoters('a') === 'a b c#2');
  });

  it('does not take its place with a copy of its disk', async () => {
    // Equal seeds give equal disk ids.
    const [original, copy] = [memoryStorage(seededRandom(7)), memoryStorage(seededRandom(7))];
    cluster.disks.set('c', new Map([['main', original]])).set('twin', new Map([['main', copy]]));
    await create();
    await start('twin', 'twin', { id: 'c' });
    await cluster.pass(4_000);
    expect(cluster.node('a').members.at(-1)).toMatchObject({ id: 'c', address: 'c:1' });
  });
});

describe('empty nodes', () => {
  it('join a single node although they are the majority of their list', async () => {
    await create(list('a'), 'a');
    getOptions = () => ({ peers: { a: 'a:1', b: 'b:1', c: 'c:1' } });
    await startAll('bc');
    await cluster.until('all vote', () => getVoters('a') === 'a b c');
  });

  it('create no cluster after they have seen one', async () => {
    await create();
    await stop('b', 'c');
    await cluster.pass(2_000);
    await startAll('def');
    await stop('a');
    await cluster.pass(2_000);
    expect(getWait('d')).toContain('a cluster ran here before');
  });

  it('create one cluster although DNS responses go back to fewer nodes', async () => {
    usePeers(DNS);
    for (const id of 'abcd') cachedDns.set(id, 'abcde');
    cachedDns.set('e', 'e');
    await startAll('abcde');
    await cluster.pass(1_000);
    // With the agreement that a, b and c have given, d and e could create a cluster of five.
    for (const id of 'abc') cachedDns.set(id, 'abc');
    await cluster.pass(1_000);
    expect(getVoters('a')).toBe('');
    expect(getWait('a')).toContain('d, e may have created the cluster');
    cachedDns.clear();
    await settle();
  });

  it('join neither of two clusters under one name', async () => {
    for (const id of 'ab') await start(id, id, { peers: list(id) });
    await cluster.pass(500);
    await start('c');
    expect(getWait('c')).toContain('a:1 and b:1 lead different clusters');
    await stop('b');
    await settle();
  });

  it('report lists that differ', async () => {
    await start('a', 'a', { peers: list('ab') });
    await start('b', 'b', { peers: list('abc') });
    await cluster.pass(1_000);
    expect(getWait('a')).toContain('the peers differ on b');
  });

  it('do not join another cluster through a wrong address', async () => {
    await create();
    await start('x', 'x', { peers: 'x=x:1,y=a:1' });
    expect(getWait('x')).toContain('a:1: expected node y, found a');
  });
});

describe('a member with a new address', () => {
  it('is found by a node with an outdated list that needs its vote', async () => {
    await create(list('abc'));
    await stop('b', 'c');
    await start('c', 'moved', { advertise: 'moved:1' });
    expect(await count()).toBe(2);
  });

  it('may have the previous address of another member', async () => {
    await create();
    await stop('a', 'b', 'c');
    for (const [id = '', host] of ['ab', 'bc', 'ca']) await start(id, host);
    await settle();
  });

  it('says so if the others cannot reach it there', async () => {
    await create();
    await stop('c');
    await start('c', 'c', { advertise: 'typo:1' });
    await cluster.pass(3_000);
    expect(cluster.node('c').waiting).toMatchObject([{ what: 'the group to store the new address typo:1' }]);
  });
});

it('a node waits while `expect` is no majority of the nodes, and names the right value', async () => {
  await create(DNS, 'abcde');
  await start('f');
  await cluster.pass(15_000);
  expect(getVoters('a')).toBe('a b c d e');
  expect(warnings).toContainEqual(expect.stringMatching(/leads to 6 nodes.*set expect=4 in DECORAFT_PEERS/));
  await stop('f');
  await start('f', 'f', { peers: 'db:1?expect=4' });
  await settle();
});

describe('an unreachable member', () => {
  it('stays while it is listed, or fewer than the expected nodes would remain', async () => {
    await create('db:1?expect=4', 'abcde');
    await stop('e');
    dns.add('e');
    await cluster.pass(5_000);
    await stop('d');
    dns.delete('e');
    await cluster.pass(5_000);
    expect(getVoters('a')).toBe('a b c d e');
  });

  it('cannot return if it is removed after it was dropped', async () => {
    await create(DNS, 'abcd');
    await stop('d');
    await settle();
    await cluster.during(cluster.node('a').remove('d'));
    await start('d');
    await cluster.during(new Promise((resolve) => cluster.node('d').once('removed', resolve)));
  });
});

it.each(seeds(2))(
  'nodes that start, move, vanish and lose disks at random stay one cluster, seed %i',
  { tags: 'slow' },
  async (seed) => {
    reset(seed);
    const random = seededRandom(seed);
    const pick = (items: readonly string[]): string => items[Math.floor(random() * items.length)] ?? '';
    const startAnywhere = async (id: string): Promise<void> => {
      await start(id, pick(Array.from('stuvwxyz').filter((host) => !dns.has(host))));
      await cluster.pass(random() * 200);
    };
    usePeers('db:1?expect=4');
    for (const id of 'abcdef') await startAnywhere(id);
    for (let round = 1; round <= 8; round++) {
      await settle();
      expect(await count()).toBe(round);
      const lost = pick(getRunning());
      const moving = getRunning().filter((id) => id !== lost && random() < 0.5);
      const returning = Array.from('abcdef').filter((id) => !getRunning().includes(id) && random() < 0.4);
      if (getRunning().length === 4 || random() < 0.5) returning.push(lost);
      await stop(lost, ...moving);
      if (random() < 0.5) cluster.loseDisk(lost);
      // Some member stays visible: see the limits in docs/operations/nodes.md.
      for (const id of [...moving, ...returning]) await startAnywhere(id);
    }
  },
);
