import { type Cluster, connect } from 'decoraft/client';
import { DEFAULT_SETTINGS } from 'decoraft/internal/host';
import { forceNewCluster, planForcedCluster } from 'decoraft/internal/node';
import { afterEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

let cluster: VirtualCluster;

afterEach(async () => cluster.close());

const rolesAt = (id: string): readonly string[] =>
  cluster.node(id).members.map((member) => `${member.id} ${member.role}`);

async function counter(): Promise<CounterClient> {
  const client = await cluster.connect();
  return new CounterClient(client, 'counter').with({ timeoutMs: 60_000 });
}

const REMOVED =
  'node c was removed from the cluster and serves no clients; stop it, or start it with an empty directory to join again';
const NOT_MEMBER = { code: 'NotMember', message: expect.stringContaining(REMOVED) as string };

/** A new client with the address of a single node. */
async function createClient(id: string): Promise<CounterClient> {
  return new CounterClient(await connectTo(id), 'counter');
}

function connectTo(id: string): Promise<Cluster> {
  const { clock, network } = cluster;
  return cluster.during(
    connect([cluster.address(id)], { clock, random: cluster.random, transport: network }),
  );
}

const voters = (...ids: readonly string[]): readonly string[] => ids.map((id) => `${id} voter`);

async function untilRoles(at: string, roles: readonly string[]): Promise<void> {
  await cluster.until(`${at} sees ${roles.join(', ')}`, () => rolesAt(at).join() === roles.join());
}

describe('a joining node', () => {
  it('is a learner first, and votes after it has caught up', async () => {
    cluster = await VirtualCluster.start();
    const count = await counter();
    for (let call = 0; call < 20; call++) await cluster.during(count.add(1));
    const seen: string[] = [];
    const joining = await cluster.joinNode('d');
    joining.on('membersChanged', ({ members }) =>
      seen.push(members.find(({ id }) => id === 'd')?.role ?? 'stranger'),
    );
    await untilRoles('d', voters('a', 'b', 'c', 'd'));
    const changes = seen.filter((role, at) => role !== 'stranger' && role !== seen[at - 1]);
    expect(changes).toEqual(['learner', 'voter']);
    const applied = (await cluster.during(count.add(1))) === 21;
    expect(applied).toBe(true);
    await cluster.until('d has it', () => joining.appliedIndex === cluster.node('a').appliedIndex);
    expect(joining.stateHash).toBe(cluster.node('a').stateHash);
  });

  it('can stay a learner', async () => {
    cluster = await VirtualCluster.start();
    await cluster.joinNode('d', { learner: true });
    await untilRoles('d', [...voters('a', 'b', 'c'), 'd learner']);
    await cluster.pass(5_000);
    expect(rolesAt('a')).toEqual([...voters('a', 'b', 'c'), 'd learner']);
  });

  it('can replace another node in one step', async () => {
    cluster = await VirtualCluster.start();
    await cluster.leader();
    await cluster.stopNode('c');
    await cluster.joinNode('d', { replaces: 'c' });
    await untilRoles('a', voters('a', 'b', 'd'));
  });

  it('keeps its identity when it joins again', async () => {
    cluster = await VirtualCluster.start();
    await cluster.joinNode('d');
    await untilRoles('d', voters('a', 'b', 'c', 'd'));
    await cluster.stopNode('d');
    await cluster.joinNode('d');
    await untilRoles('d', voters('a', 'b', 'c', 'd'));
  });

  it('receives a snapshot if the log entries were deleted', async () => {
    cluster = await VirtualCluster.start({ snapshotTailEntries: 2 });
    const count = await counter();
    for (let call = 0; call < 50; call++) await cluster.during(count.add(1));
    for (const id of ['a', 'b', 'c']) {
      expect(await cluster.node(id).takeSnapshot()).toBeGreaterThan(40);
    }
    const joining = await cluster.joinNode('d');
    await untilRoles('d', voters('a', 'b', 'c', 'd'));
    expect(joining.log?.firstIndex()).toBeGreaterThan(40);
    expect(joining.stateHash).toBe(cluster.node('a').stateHash);
    await cluster.during(count.add(1));
    await cluster.until('d has it', () => joining.appliedIndex === cluster.node('a').appliedIndex);
    expect(joining.stateHash).toBe(cluster.node('a').stateHash);
  });
});

describe('a node with an empty disk', () => {
  const isIn = (id: string): boolean => cluster.node(id).status !== undefined;

  it('waits for all peers to bootstrap, and is registered first if it misses the election', async () => {
    cluster = new VirtualCluster();
    for (const id of 'ac') await cluster.startNode(id);
    await cluster.pass(5_000);
    await cluster.startNode('b');
    expect(['a', 'b', 'c'].filter(isIn)).toEqual(['b']);
    await cluster.stopNode('c');
    const leader = await cluster.leader();
    await cluster.startNode('c');
    await untilRoles('c', voters('a', 'b', 'c'));
    expect(cluster.node('c').status?.term).toBeGreaterThanOrEqual(cluster.node(leader).term);
    expect(await cluster.during((await counter()).add(1))).toBe(1);
  });

  it('does not participate if it lost a disk that only absent nodes know', async () => {
    cluster = new VirtualCluster();
    await Promise.all(['a', 'b', 'c'].map((id) => cluster.startNode(id)));
    await cluster.until('all take part', () => ['a', 'b', 'c'].every(isIn));
    await cluster.stopNode('c');
    const count = await counter();
    for (let call = 0; call < 5; call++) await cluster.during(count.add(1));
    // Wait for the disks to be registered. If lost earlier, the leader would rightly accept b as a new node.
    await cluster.pass(2_000);
    await cluster.stopNode('a');
    await cluster.stopNode('b');
    cluster.loseDisk('b');

    await cluster.startNode('c');
    await cluster.startNode('b');
    let end: unknown;
    cluster.node('b').once('failed', (error: unknown) => (end = error));
    await cluster.pass(20_000);
    expect([isIn('b'), isIn('c'), end]).toEqual([false, true, undefined]);
    expect(cluster.node('c').leader).toBeUndefined();

    await cluster.startNode('a');
    await untilRoles('b', voters('a', 'b', 'c'));
    expect(cluster.node('b').status?.id).toBe('b#2');
    await cluster.stopNode('b');
    expect(await cluster.during(count.add(1))).toBe(6);
  });
});

describe('a node that was down while the members changed', () => {
  it.each([
    ['entries', 10_000],
    ['a snapshot', 0],
  ])('catches up with %s from a leader that it does not know', async (_, snapshotTailEntries) => {
    cluster = await VirtualCluster.start({ snapshotTailEntries });
    await cluster.leader();
    await cluster.stopNode('c');
    const joining = await cluster.joinNode('d');
    await untilRoles('d', voters('a', 'b', 'c', 'd'));
    while ((await cluster.leader()) !== 'd') {
      // The first attempt has no connection to b yet and may miss its vote.
      await cluster.during(cluster.node(await cluster.leader()).transferLeadership('d'));
    }
    await cluster.during(joining.takeSnapshot());
    await cluster.startNode('c');
    await untilRoles('c', voters('a', 'b', 'c', 'd'));
    expect(cluster.node('c').leader).toBe('d');
  });
});

describe('a leaving node', () => {
  it('leaves permanently, and frees its id for an empty disk', async () => {
    cluster = await VirtualCluster.start();
    await cluster.joinNode('d');
    await untilRoles('d', voters('a', 'b', 'c', 'd'));
    await cluster.during(cluster.node('d').leave());
    await untilRoles('a', voters('a', 'b', 'c'));
    await cluster.stopNode('d');
    cluster.loseDisk('d');
    expect((await cluster.joinNode('d')).status?.id).toBe('d#2');
    await untilRoles('a', voters('a', 'b', 'c', 'd'));
  });

  it('rejects all calls at once and reports it once if another node removed it', async () => {
    const lines: string[] = [];
    const log = (level: string, message: string, fields = {}): void => {
      if (level === 'error') lines.push(`${(fields as { node?: string }).node}: ${message}`);
    };
    cluster = await VirtualCluster.start({}, { logger: { log } });
    await cluster.leader();
    let isNotified = false;
    cluster.node('c').once('removed', () => (isNotified = true));
    await cluster.during(cluster.node('a').remove('c'));
    const removedMs = cluster.clock.monotonicMs();
    await cluster.until('c was notified', () => isNotified);
    const stale = await createClient('c');
    for (const consistency of ['local', 'session', 'lease', 'linearizable'] as const) {
      await expect(cluster.during(stale.with({ consistency }).current())).rejects.toMatchObject(NOT_MEMBER);
    }
    await expect(cluster.during(stale.add(1))).rejects.toMatchObject(NOT_MEMBER);
    await expect(cluster.during(stale.onChanged().ready)).rejects.toMatchObject(NOT_MEMBER);
    expect(cluster.clock.monotonicMs() - removedMs).toBeLessThan(500);
    await cluster.pass(5_000);
    expect(lines.filter((line) => line.startsWith('c:'))).toEqual([`c: ${REMOVED}`]);
  });

  it('redirects its subscribers to the members', async () => {
    cluster = await VirtualCluster.start();
    const count = await counter();
    const client = await connectTo('c');
    // A client refreshes its member list every few seconds.
    await cluster.during(client.info());
    const changes: number[] = [];
    await cluster.during(new CounterClient(client, 'counter').onChanged((value) => void changes.push(value)));
    await cluster.during(count.add(1));
    await cluster.until('the first event arrives', () => changes.length === 1);
    await cluster.during(cluster.node('a').remove('c'));
    await cluster.during(count.add(1));
    await cluster.until('the next event arrives', () => changes.length === 2);
  });

  it('does not delay clients that have it in their list', async () => {
    cluster = await VirtualCluster.start();
    const count = await counter();
    await cluster.during(count.add(1));
    await cluster.leader();
    await cluster.during(cluster.node('a').remove('c'));
    await cluster.leader();
    for (let call = 0; call < 24; call++) {
      const startMs = cluster.clock.monotonicMs();
      if (call % 3 === 0) await cluster.during(count.add(1));
      else
        await cluster.during(
          count.with({ consistency: call % 3 === 1 ? 'session' : 'linearizable' }).current(),
        );
      expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(500);
    }
  });

  it('detects after a restart that it was removed while it was down', async () => {
    cluster = await VirtualCluster.start();
    const count = await counter();
    await cluster.during(count.add(1));
    await cluster.closeNode('c');
    await cluster.during(cluster.node('a').remove('c'));
    await cluster.startNode('c');
    const reasons: unknown[] = [];
    cluster.node('c').on('removed', (reason) => reasons.push(reason));
    await cluster.until('c knows that it was removed', () => reasons.length > 0);
    const stale = await createClient('c');
    await expect(cluster.during(stale.current())).rejects.toMatchObject(NOT_MEMBER);
    expect(reasons).toEqual([expect.objectContaining(NOT_MEMBER)]);
    expect(cluster.node('c').isServing).toBe(false);
  });

  it('hands over leadership before it leaves', async () => {
    cluster = await VirtualCluster.start();
    const leader = await cluster.leader();
    const rest = ['a', 'b', 'c'].filter((id) => id !== leader);
    await cluster.during(cluster.node(leader).leave());
    const [one = ''] = rest;
    await untilRoles(one, voters(...rest));
    expect(rest).toContain(await cluster.leader());
  });

  it('does not delay writes by an election timeout if it is the leader and another node removes it', async () => {
    cluster = await VirtualCluster.start();
    const count = await counter();
    await cluster.until('all take part', () => ['a', 'b', 'c'].every((id) => cluster.node(id).isServing));
    await cluster.during(cluster.node('b').transferLeadership('a'));
    await cluster.until('a leads', () => cluster.node('a').isLeader);
    const removal = { isDone: false };
    const removed = cluster
      .node('b')
      .remove('a')
      .finally(() => (removal.isDone = true));
    let longestMs = 0;
    while (!removal.isDone) {
      const beganMs = cluster.clock.monotonicMs();
      await cluster.during(count.add(1));
      longestMs = Math.max(longestMs, cluster.clock.monotonicMs() - beganMs);
    }
    await removed;
    await untilRoles('b', voters('b', 'c'));
    // The shortest election timeout, in simulated time.
    expect(longestMs).toBeLessThan(DEFAULT_SETTINGS.tickMs * DEFAULT_SETTINGS.electionTicks);
  });

  it('hands over leadership when it closes, without an election timeout', async () => {
    cluster = await VirtualCluster.start();
    const leader = await cluster.leader();
    const { term } = cluster.node(leader);
    await cluster.closeNode(leader);
    const next = await cluster.leader();
    expect(next).not.toBe(leader);
    expect(cluster.node(next).term).toBe(term + 1);
  });

  it('must be a member: unknown ids are rejected without any effect', async () => {
    cluster = await VirtualCluster.start();
    await cluster.leader();
    const raft = cluster.node('a');
    await expect(cluster.during(raft.remove('d'))).rejects.toMatchObject({ code: 'NotFound' });
    expect(raft.members.map(({ id }) => id)).toEqual(['a', 'b', 'c']);
  });

  it('cannot be the last voter', async () => {
    cluster = await VirtualCluster.start();
    await cluster.leader();
    await cluster.during(cluster.node('a').remove('c'));
    await cluster.during(cluster.node('a').remove('b'));
    await expect(cluster.during(cluster.node('a').remove('a'))).rejects.toThrow('it is the last voter');
  });
});

describe('members that restart after another has left', () => {
  it('elect a leader if only one of two remains', async () => {
    cluster = await VirtualCluster.start();
    await cluster.leader();
    await cluster.during(cluster.node('c').leave());
    await cluster.pass(5_000);
    await cluster.during(cluster.node('b').leave());
    await cluster.stopNode('a');
    await cluster.startNode('a');
    expect(await cluster.leader()).toBe('a');
    await untilRoles('a', voters('a'));
  });

  it('elect a leader with two of three members', async () => {
    cluster = await VirtualCluster.start();
    await cluster.joinNode('d');
    await untilRoles('a', voters('a', 'b', 'c', 'd'));
    await cluster.during(cluster.node('c').transferLeadership('c'));
    await cluster.pass(5_000);
    await cluster.during(cluster.node('d').leave());
    // Stop the leader last, so that it cannot hand over leadership, which would add an entry.
    for (const id of ['a', 'b', 'c']) await cluster.stopNode(id);
    for (const id of ['a', 'b']) await cluster.startNode(id);
    expect(['a', 'b']).toContain(await cluster.leader());
    await untilRoles('a', voters('a', 'b', 'c'));
  });
});

describe('a leadership transfer', () => {
  it('succeeds from any node', async () => {
    cluster = await VirtualCluster.start();
    const leader = await cluster.leader();
    const [first = '', second = ''] = ['a', 'b', 'c'].filter((id) => id !== leader);
    await cluster.during(cluster.node(leader).transferLeadership(first));
    await cluster.until('the first leads', () => cluster.node(first).isLeader);
    await cluster.during(cluster.node(leader).transferLeadership(second));
    await cluster.until('the second leads', () => cluster.node(second).isLeader);
  });

  it('is rejected for a node that is not a member', async () => {
    cluster = await VirtualCluster.start();
    const leader = await cluster.leader();
    await expect(cluster.during(cluster.node(leader).transferLeadership('x'))).rejects.toThrow('x');
  });
});

describe('a cluster that permanently lost its majority', () => {
  it('continues from one survivor with all its data, in two steps', async () => {
    cluster = await VirtualCluster.start();
    const count = await counter();
    for (let call = 0; call < 10; call++) await cluster.during(count.add(1));
    await cluster.until('a has all', () => cluster.node('a').appliedIndex >= 13);
    for (const id of ['a', 'b', 'c']) await cluster.stopNode(id);
    const survivor = cluster.survivor('a');
    const plan = await planForcedCluster(survivor);
    expect(plan.lost).toEqual(['b', 'c']);
    const address = cluster.address('a');
    await expect(forceNewCluster(survivor, { address, token: 'read nothing' })).rejects.toThrow(
      'create and review a new plan',
    );
    await forceNewCluster(survivor, { address, token: plan.token });
    await cluster.startNode('a');
    await untilRoles('a', voters('a'));
    expect(await cluster.during((await counter()).add(1))).toBe(11);
    await cluster.joinNode('d');
    await untilRoles('d', voters('a', 'd'));
  });

  it('ignores the members that were left behind', async () => {
    cluster = await VirtualCluster.start();
    await cluster.leader();
    for (const id of ['a', 'b', 'c']) await cluster.stopNode(id);
    const survivor = cluster.survivor('a');
    const { token } = await planForcedCluster(survivor);
    await forceNewCluster(survivor, { address: cluster.address('a'), token });
    for (const id of ['a', 'b', 'c']) await cluster.startNode(id);
    await cluster.pass(10_000);
    expect(rolesAt('a')).toEqual(voters('a'));
    expect(cluster.node('a').isLeader).toBe(true);
    expect(cluster.node('b').leader).not.toBe('a');
  });
});

describe('a client whose addresses are all outdated', () => {
  it('continues with the current members, which it learned from the cluster', async () => {
    cluster = await VirtualCluster.start();
    const count = await counter();
    expect(await cluster.during(count.current())).toBe(0);
    for (const [leaving, coming] of [
      ['a', 'd'],
      ['b', 'e'],
      ['c', 'f'],
    ] as const) {
      await cluster.joinNode(coming, { replaces: leaving });
      await cluster.stopNode(leaving);
      await cluster.until(`${coming} has a vote`, () => rolesAt(coming).includes(`${coming} voter`));
      // The client makes no calls and has no session, so it must refresh the members on its own.
      await cluster.pass(10_000);
    }
    expect(await cluster.during(count.add(1))).toBe(1);
  });
});
