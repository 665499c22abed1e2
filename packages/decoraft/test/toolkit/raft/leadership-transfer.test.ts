import { describe, expect, test } from 'vitest';
import { nodeId } from '../../../src/toolkit/raft/index.js';
import { bytes, Cluster, to } from './support/cluster.js';
import { changeFrom, configurationFrom } from './support/configuration-text.js';
import { parseMessage } from './support/message-text.js';
import type { Server } from './support/server.js';

const b = nodeId('b');
const kindsTo = (cluster: Cluster, name: string): readonly string[] =>
  cluster.pick(to(name)).map(({ kind }) => kind);

function elected(options = {}): { readonly cluster: Cluster; readonly leader: Server } {
  const cluster = new Cluster(['a', 'b', 'c'], options);
  return { cluster, leader: cluster.elect('a') };
}

describe('a transfer of leadership (thesis §3.10)', () => {
  test('makes a voter with the complete log leader, without waiting', () => {
    const { cluster, leader } = elected();
    expect(leader.raft.transferLeadership(b)).toEqual({ ok: true });
    cluster.settle();
    expect(cluster.server('b').status).toMatchObject({ role: 'leader', term: 2 });
    for (const { status } of cluster.servers)
      expect(status).toMatchObject({ leader: 'b', leadTransferee: '' });
  });

  test('waits until the voter has caught up', () => {
    const { cluster, leader } = elected();
    leader.raft.propose([bytes('x')]);
    cluster.settle(['b']);
    leader.raft.transferLeadership(b);
    cluster.work('a');
    expect(kindsTo(cluster, 'b')).not.toContain('timeout-now');
    cluster.tick('a');
    cluster.settle();
    expect(cluster.server('b').status).toMatchObject({ role: 'leader', lastIndex: 3 });
  });

  test('probes immediately if nothing is in flight', () => {
    const { cluster, leader } = elected();
    leader.raft.propose([bytes('x')]);
    cluster.settle(['b']);
    leader.raft.reportUnreachable(b);
    cluster.settle(['b']);
    leader.raft.transferLeadership(b);
    cluster.settle();
    expect(cluster.server('b').status.role).toBe('leader');
  });

  test('is forwarded by a follower to its leader', () => {
    const { cluster } = elected();
    expect(cluster.server('c').raft.transferLeadership(b)).toEqual({ ok: true });
    cluster.settle();
    expect(cluster.server('b').status.role).toBe('leader');
  });

  test('stops proposals while it lasts', () => {
    const { cluster, leader } = elected();
    leader.raft.transferLeadership(b);
    const refused = { ok: false, reason: 'TransferInProgress' };
    expect(leader.status.leadTransferee).toBe('b');
    expect(leader.raft.propose([bytes('x')])).toEqual(refused);
    expect(leader.raft.proposeConfigurationChange(changeFrom('remove c'))).toEqual(refused);
    cluster.settle(['b']);
    expect(leader.status.lastIndex).toBe(1);
  });

  test('is cancelled after an election timeout, and the leader continues', () => {
    const { cluster, leader } = elected();
    leader.raft.transferLeadership(b);
    for (let tick = 0; tick < 10; tick++) {
      expect(leader.status.leadTransferee).toBe('b');
      cluster.tick('a');
      cluster.settle(['b']);
    }
    expect(leader.status).toMatchObject({ role: 'leader', leadTransferee: '' });
    expect(leader.raft.propose([bytes('x')])).toMatchObject({ ok: true });
  });

  test('has a full election timeout, whenever it starts', () => {
    const { cluster, leader } = elected();
    cluster.tick('a', 9);
    leader.raft.transferLeadership(b);
    cluster.tick('a', 9);
    expect(leader.status.leadTransferee).toBe('b');
  });

  test('to another server replaces it; to the leader itself cancels it', () => {
    const { leader } = elected();
    leader.raft.transferLeadership(b);
    leader.raft.transferLeadership(nodeId('c'));
    expect(leader.status.leadTransferee).toBe('c');
    expect(leader.raft.transferLeadership(nodeId('a'))).toEqual({ ok: true });
    expect(leader.status.leadTransferee).toBe('');
  });

  test('changes nothing if requested again', () => {
    const { cluster, leader } = elected();
    leader.raft.transferLeadership(b);
    cluster.tick('a', 9);
    leader.raft.transferLeadership(b);
    cluster.tick('a');
    expect(leader.status.leadTransferee).toBe('');
  });

  test.each([['d'], ['e']])('is rejected for %s, which cannot lead', (name) => {
    const configuration = configurationFrom('a b c learners d');
    const leader = new Cluster(['a', 'b', 'c', 'd'], { configuration }).elect('a');
    expect(leader.raft.transferLeadership(nodeId(name))).toEqual({ ok: false, reason: 'NotVoter' });
    leader.raft.step(parseMessage(`b->a`, ['transfer-request', 'term=1', `transferee=${name}`]));
    expect(leader.status.leadTransferee).toBe('');
  });

  test('is rejected if no leader is known', () => {
    const { raft } = new Cluster(['a', 'b', 'c']).server('a');
    expect(raft.transferLeadership(b)).toEqual({ ok: false, reason: 'NotLeader' });
  });

  test('ends if its target is removed', () => {
    const { cluster, leader } = elected();
    leader.raft.proposeConfigurationChange(changeFrom('remove b'));
    leader.raft.transferLeadership(b);
    expect(leader.status.leadTransferee).toBe('b');
    cluster.settle(['b']);
    expect(leader.status).toMatchObject({ role: 'leader', leadTransferee: '' });
  });

  test('does not make a learner campaign', () => {
    const cluster = new Cluster(['a', 'b'], { configuration: configurationFrom('a learners b') });
    cluster.elect('a');
    const { raft } = cluster.server('b');
    raft.step(parseMessage('a->b', ['timeout-now', 'term=1']));
    expect(raft.status()).toMatchObject({ role: 'follower', term: 1 });
  });

  test('does not make a leader campaign', () => {
    const { leader } = elected();
    leader.raft.step(parseMessage('b->a', ['timeout-now', 'term=1']));
    expect(leader.status).toMatchObject({ role: 'leader', term: 1 });
  });

  test('of an earlier term is ignored', () => {
    const { cluster } = elected();
    const { raft } = cluster.server('b');
    raft.step(parseMessage('c->b', ['timeout-now', 'term=0']));
    expect(raft.status()).toMatchObject({ role: 'follower', term: 1 });
  });
});

describe('forgetting the leader', () => {
  test('ends its protection', () => {
    const { cluster } = elected();
    const follower = cluster.server('b');
    const request = parseMessage('c->b', ['vote-request', 'term=2', 'last=1/1']);
    follower.raft.step(request);
    expect(follower.status.term).toBe(1);
    follower.raft.forgetLeader();
    expect(follower.status.leader).toBe('');
    follower.raft.step(request);
    expect(follower.status).toMatchObject({ term: 2, vote: 'c' });
  });

  test('lasts until its next heartbeat', () => {
    const { cluster } = elected();
    const follower = cluster.server('b');
    follower.raft.forgetLeader();
    cluster.tick('a');
    cluster.settle();
    expect(follower.status.leader).toBe('a');
  });

  test('has no effect on the leader itself, or with lease reads (C38)', () => {
    const { leader } = elected();
    leader.raft.forgetLeader();
    expect(leader.status).toMatchObject({ role: 'leader', leader: 'a' });
    const leased = new Cluster(['a', 'b', 'c'], { readOnlyOption: 'lease' }).server('b');
    leased.raft.step(parseMessage('a->b', ['heartbeat', 'term=1']));
    leased.raft.forgetLeader();
    expect(leased.status.leader).toBe('a');
  });
});

describe('a process that was suspended (C10, C37)', () => {
  test('is no longer the leader', () => {
    const { leader } = elected();
    leader.raft.paused();
    expect(leader.status).toMatchObject({ role: 'follower', leader: '', term: 1 });
  });

  test('keeps leading if it is the only voter', () => {
    const leader = new Cluster(['a']).elect('a');
    leader.raft.paused();
    expect(leader.status).toMatchObject({ role: 'leader', term: 1 });
  });

  test('waits a full election timeout before it campaigns', () => {
    const { cluster } = elected();
    const follower = cluster.server('b');
    cluster.tick('b', 9);
    follower.raft.paused();
    cluster.tick('b', 9);
    expect(follower.status).toMatchObject({ role: 'follower', leader: 'a' });
  });
});

describe('a transfer during a membership change', () => {
  test.each(['add-voter d remove c', 'remove c'])(
    'succeeds without waiting, at any point of: %s',
    (change) => {
      for (let steps = 0; steps < 24; steps++) {
        const cluster = new Cluster(['a', 'b', 'c'], {}, {}, { spares: ['d'] });
        const leader = cluster.elect('a');
        leader.raft.proposeConfigurationChange(changeFrom(change));
        for (let step = 0; step < steps; step++) {
          if (step % 2 === 1) cluster.deliver();
          else for (const { id } of cluster.servers) cluster.work(id);
        }
        leader.raft.transferLeadership(b);
        cluster.settle();
        expect(cluster.server('b').status).toMatchObject({ role: 'leader', term: 2 });
        // The new leader completes the change.
        cluster.tick('b');
        cluster.settle();
        expect(cluster.server('b').configuration.votersOutgoing).toEqual([]);
      }
    },
  );

  test('delays the end of a joint configuration, also if the transfer fails', () => {
    const cluster = new Cluster(['a', 'b', 'c'], {}, {}, { spares: ['d'] });
    const leader = cluster.elect('a');
    leader.raft.proposeConfigurationChange(changeFrom('add-voter d remove c'));
    leader.raft.transferLeadership(b);
    const { lastIndex } = leader.status;
    cluster.settle(['b']);
    expect(leader.status).toMatchObject({ lastIndex, leadTransferee: 'b' });
    cluster.tick('a', 10);
    cluster.settle();
    cluster.tick('a');
    cluster.settle();
    expect(leader.status).toMatchObject({ role: 'leader', leadTransferee: '' });
    expect(leader.configuration).toMatchObject({ voters: ['a', 'b', 'd'], votersOutgoing: [] });
  });
});
