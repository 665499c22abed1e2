import { describe, expect, test } from 'vitest';
import type { Message } from '../../../src/toolkit/raft/index.js';
import { Cluster, to } from './support/cluster.js';
import { configurationFrom } from './support/configuration-text.js';
import { parseMessage } from './support/message-text.js';

const getKinds = (messages: readonly Message[]): readonly string[] =>
  messages.map(({ kind, to: receiver }) => `${kind} ${receiver}`);

describe('reads (thesis §6.4)', () => {
  test("of one turn share one round of heartbeats, also with a tick's", () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    const { raft } = cluster.elect('a');
    for (let context = 1; context <= 100; context++) raft.readIndex(context);
    raft.tick();
    expect(getKinds(cluster.server('a').take().messages)).toEqual(['heartbeat b', 'heartbeat c']);
  });

  test('are confirmed by a majority, and no fewer', () => {
    const cluster = new Cluster(['a', 'b', 'c', 'd', 'e']);
    const leader = cluster.elect('a');
    leader.raft.readIndex(1);
    cluster.settle(['c', 'd', 'e']);
    expect(leader.reads).toEqual([]);
    leader.raft.tick();
    cluster.settle(['d', 'e']);
    expect(leader.reads).toEqual([{ context: 1, index: 1 }]);
  });

  test('a lost round is replaced by the next heartbeat', () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    const leader = cluster.elect('a');
    leader.raft.readIndex(1);
    leader.take();
    cluster.drop();
    leader.raft.tick();
    cluster.settle();
    expect(leader.reads).toEqual([{ context: 1, index: 1 }]);
  });

  test('responses of an earlier term confirm nothing', () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    cluster.elect('a');
    const leader = cluster.server('a');
    leader.raft.readIndex(1);
    leader.take();
    leader.raft.step(parseMessage('b->a', ['heartbeat-response', 'term=0', 'read=9']));
    expect(leader.raft.hasReady()).toBe(false);
  });

  test('wait for the first commit of a term, and none is lost (C35)', () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    const leader = cluster.server('a');
    leader.raft.campaign();
    for (let round = 0; round < 2; round++) {
      cluster.work('a');
      cluster.deliver();
      for (const name of ['b', 'c']) cluster.work(name);
      cluster.deliver();
    }
    cluster.work('a');
    cluster.drop();
    expect(leader.status).toMatchObject({ role: 'leader', commit: 0 });
    leader.raft.readIndex(1);
    cluster.server('b').raft.step(parseMessage('a->b', ['heartbeat', 'term=1']));
    cluster.server('b').raft.readIndex(2);
    cluster.work('b');
    cluster.deliver(to('a'));
    expect(leader.take().messages.filter(({ kind }) => kind === 'heartbeat')).toEqual([]);
    leader.raft.tick();
    cluster.settle();
    expect(leader.reads).toEqual([{ context: 1, index: 1 }]);
    expect(cluster.server('b').reads).toEqual([{ context: 2, index: 1 }]);
  });

  test('of a single server are answered immediately, up to the commit index (C36)', () => {
    const cluster = new Cluster(['a']);
    const leader = cluster.server('a');
    leader.raft.campaign();
    leader.take();
    leader.finishWrite();
    expect(leader.status).toMatchObject({ role: 'leader', commit: 0 });
    // Its first entry is not durable and so not committed. Even alone, a leader does not know the commit
    // index yet.
    leader.raft.readIndex(1);
    expect(leader.take().readStates).toEqual([]);
    leader.finishWrite();
    expect(leader.take().readStates).toEqual([{ context: 1, index: 1 }]);
    leader.raft.propose([new Uint8Array([1])]);
    leader.raft.readIndex(2);
    expect(leader.take().readStates).toEqual([{ context: 2, index: 1 }]);
  });

  test('of a single server right after its restart wait until its earlier entries are committed (C36)', () => {
    const cluster = new Cluster(['a']);
    const leader = cluster.elect('a');
    for (let at = 0; at < 5; at++) leader.raft.propose([new Uint8Array([at])]);
    cluster.settle();
    leader.crash();
    expect(leader.raft.readIndex(1)).toBe(false);
    leader.raft.campaign();
    cluster.settle();
    leader.raft.readIndex(2);
    cluster.settle();
    expect(leader.reads).toEqual([{ context: 2, index: 7 }]);
    expect(leader.status.applied).toBe(7);
  });

  test('are limited to 4096 pending ones; the next is rejected until others finish', () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    const leader = cluster.elect('a');
    for (let context = 1; context <= 4096; context++) {
      expect(leader.raft.readIndex(context)).toBe(true);
      if (context % 1000 === 0) leader.take();
    }
    expect(leader.raft.readIndex(5000)).toBe(false);
    leader.raft.tick();
    cluster.settle();
    expect(leader.reads).toHaveLength(4096);
    expect(leader.raft.readIndex(5000)).toBe(true);
  });

  test('are dropped when the leader steps down: the readies report it, and later reads start over', () => {
    const cluster = new Cluster(['a', 'b', 'c'], { checkQuorum: false });
    const leader = cluster.elect('a');
    leader.raft.readIndex(1);
    leader.take();
    leader.raft.step(parseMessage('b->a', ['heartbeat', 'term=2']));
    const { hardState, softState } = leader.take();
    expect(softState).toEqual({ role: 'follower', leader: 'b' });
    expect(hardState?.term).toBe(2);
    leader.raft.campaign();
    cluster.settle();
    expect(leader.status).toMatchObject({ role: 'leader', term: 3 });
    leader.raft.readIndex(2);
    cluster.settle();
    expect(leader.reads).toEqual([{ context: 2, index: 2 }]);
  });
});

describe('a request for a read index', () => {
  /** Delivers the request of a server to the leader `a`, and returns what the leader sends. */
  function request(cluster: Cluster, from: string): readonly string[] {
    cluster.server(from).raft.readIndex(1);
    cluster.work(from);
    cluster.deliver();
    return getKinds(cluster.server('a').take().messages);
  }

  test.each([
    ['a b', 'b', ['read-index-response b']],
    ['a b c', 'b', ['read-index-response b']],
    ['a learners b', 'b', ['read-index-response b']],
    ['a b c & a b d', 'b', ['read-index-response b']],
    ['a b c & a b d', 'c', ['heartbeat b', 'heartbeat c', 'heartbeat d']],
    ['a b c & a b d', 'd', ['heartbeat b', 'heartbeat c', 'heartbeat d']],
    ['a b c d', 'b', ['heartbeat b', 'heartbeat c', 'heartbeat d']],
    ['a b c learners d', 'd', ['heartbeat b', 'heartbeat c']],
  ])('in %s, from %s, makes the leader send %j', (members, from, sent) => {
    const cluster = new Cluster(['a', 'b', 'c', 'd'], { configuration: configurationFrom(members) });
    cluster.elect('a');
    expect(request(cluster, from)).toEqual(sent);
  });

  test('that was delayed past a transfer confirms its own read, but no later read of the former leader', () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    const former = cluster.elect('a');
    cluster.server('b').raft.readIndex(1);
    cluster.work('b');
    const [delayed] = cluster.pick();
    former.raft.transferLeadership(cluster.server('c').id);
    cluster.work('a');
    cluster.deliver();
    cluster.settle(['a']);
    expect(cluster.server('c').status).toMatchObject({ role: 'leader', commit: 2 });
    former.raft.readIndex(2);
    former.raft.step(delayed!);
    const { messages, readStates } = former.take();
    expect(messages[0]).toMatchObject({ kind: 'read-index-response', context: 1, index: 1 });
    expect(readStates).toEqual([]);
  });

  test('of a voter that has entered a later term deposes the leader', () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    const leader = cluster.elect('a');
    leader.raft.step(parseMessage('b->a', ['read-index-request', 'term=2', 'context=1']));
    expect([leader.take().messages, leader.status.role]).toEqual([[], 'follower']);
  });
});
