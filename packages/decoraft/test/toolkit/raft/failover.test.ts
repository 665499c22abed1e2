import { expect, test } from 'vitest';
import { nodeId } from '../../../src/toolkit/raft/index.js';
import { bytes, Cluster } from './support/cluster.js';

function leadByA(names = 'abc'): Cluster {
  const cluster = new Cluster(names.split(''));
  cluster.elect('a');
  return cluster;
}

function report(cluster: Cluster, names: string, stopped = 'a'): void {
  for (const name of names) {
    cluster.server(name).raft.reportStopped(nodeId(stopped));
    cluster.work(name);
  }
}

/** Ticks and settles without a. */
function pass(cluster: Cluster, names: string, ticks: number): void {
  for (let tick = 0; tick < ticks; tick++) {
    for (const name of names) cluster.tick(name);
    cluster.settle(['a']);
  }
}

const getStatus = (cluster: Cluster, name: string) => cluster.server(name).status;

test.each(['abc', 'abcde'])('the first follower of %s replaces a stopped leader without a tick', (names) => {
  const cluster = leadByA(names);
  report(cluster, names.slice(1));
  cluster.settle(['a']);
  expect(getStatus(cluster, 'b')).toMatchObject({ role: 'leader', term: 2 });
});

test('a follower answers the pre-vote that it has ignored before its own evidence', () => {
  const cluster = leadByA();
  report(cluster, 'b');
  cluster.settle(['a']);
  expect(getStatus(cluster, 'b').role).toBe('pre-candidate');
  report(cluster, 'c');
  cluster.settle(['a']);
  expect(getStatus(cluster, 'b').role).toBe('leader');
});

test('the second follower takes its turn if the log of the first is too short', () => {
  const cluster = leadByA();
  cluster.server('a').raft.propose([bytes('x')]);
  cluster.settle(['b']);
  report(cluster, 'bc');
  pass(cluster, 'bc', 2);
  expect(getStatus(cluster, 'c')).toMatchObject({ role: 'leader', term: 2 });
});

/** Leaves b with 100 committed entries to apply. */
function leaveBacklog(): Cluster {
  const cluster = leadByA();
  cluster.server('a').raft.propose(Array.from({ length: 100 }, () => bytes('x')));
  cluster.work('a');
  cluster.deliver();
  for (const name of 'bc') cluster.work(name);
  cluster.deliver();
  cluster.work('a');
  cluster.deliver();
  expect(getStatus(cluster, 'b')).toMatchObject({ commit: 101, applied: 1 });
  return cluster;
}

test('a follower that is replaying its log skips its first turn', () => {
  const cluster = leaveBacklog();
  cluster.server('b').raft.reportStopped(nodeId('a'));
  report(cluster, 'c');
  pass(cluster, 'bc', 2);
  expect(getStatus(cluster, 'c')).toMatchObject({ role: 'leader', term: 2 });
});

test('a follower that is replaying its log campaigns after the longest election timeout of the others', () => {
  const cluster = leaveBacklog();
  cluster.work('c');
  for (const name of 'bc') cluster.tick(name, 19);
  expect(getStatus(cluster, 'c').role).toBe('pre-candidate');
  expect(getStatus(cluster, 'b').role).toBe('follower');
  cluster.tick('b', 10);
  expect(getStatus(cluster, 'b').role).toBe('pre-candidate');
});

test('pre-votes that cross do not split the vote', () => {
  const cluster = leadByA();
  report(cluster, 'bc');
  cluster.tick('c', 2);
  cluster.work('c');
  cluster.settle(['a']);
  expect(getStatus(cluster, 'b')).toMatchObject({ role: 'leader', term: 2 });
});

test('one follower with wrong evidence does not unseat the leader, and follows it again', () => {
  const cluster = leadByA();
  report(cluster, 'b');
  cluster.settle();
  cluster.tick('a', 2);
  cluster.settle();
  for (const name of 'abc') expect(getStatus(cluster, name)).toMatchObject({ leader: 'a', term: 1 });
});

test('evidence about another follower changes nothing', () => {
  const cluster = leadByA();
  report(cluster, 'b', 'c');
  expect(getStatus(cluster, 'b')).toMatchObject({ role: 'follower', leader: 'a' });
});
