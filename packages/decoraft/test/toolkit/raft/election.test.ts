import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../src/toolkit/base/index.js';
import {
  createConfiguration,
  toIndex,
  type Message,
  NO_NODE,
  nodeId,
  toTerm,
} from '../../../src/toolkit/raft/index.js';
import { Cluster, type ClusterOptions } from './support/cluster.js';
import type { Disk } from './support/memory-log.js';
import { parseMessage } from './support/message-text.js';
import { Server } from './support/server.js';

const THREE = ['a', 'b', 'c'];

function getServer(options: ClusterOptions = {}, names = THREE, disks: Record<string, Disk> = {}): Server {
  return new Cluster(names, options, disks).server('a');
}

/** Server a, which is not a voter. */
function createOutsider(...voters: readonly string[]): Server {
  return new Server(nodeId('a'), {
    electionTicks: 10,
    heartbeatTicks: 1,
    // Its election timeouts are as short as possible.
    random: () => 0,
    configuration: createConfiguration({ voters: voters.map(nodeId) }),
  });
}

/** Steps a message in script notation, and returns all responses once they are durable. */
function say(server: Server, arrow: string, ...message: readonly string[]): readonly Message[] {
  server.raft.step(parseMessage(arrow, message));
  return work(server);
}

function work(server: Server): readonly Message[] {
  const said: Message[] = [];
  while (server.raft.hasReady()) said.push(...server.take().messages);
  while (server.writing.length > 0) said.push(...server.finishWrite());
  return said;
}

/** Ticks until the server starts an election. */
function ticksToCampaign(server: Server, limit: number): number {
  for (let tick = 1; tick <= limit; tick++) {
    server.raft.tick();
    if (server.status.role !== 'follower') return tick;
  }
  throw new Error(`no campaign within ${limit} ticks`);
}

describe('terms (§5.1)', () => {
  test.each([
    ['vote-request'],
    ['append-request'],
    ['heartbeat'],
    ['append-response'],
    ['heartbeat-response'],
  ])('every role enters the later term of a %s as a follower', (kind) => {
    for (const role of ['follower', 'candidate', 'leader']) {
      const server = getServer({ preVote: false, checkQuorum: false });
      if (role !== 'follower') {
        server.raft.campaign();
        work(server);
      }
      if (role === 'leader') say(server, 'b->a', 'vote-response', 'term=1', 'granted');
      expect(server.status.role).toBe(role);
      say(server, 'b->a', kind, 'term=5', 'match=0');
      expect(server.status).toMatchObject({ role: 'follower', term: 5 });
    }
  });

  test('a candidate that receives a message from a leader of its own term follows it and keeps its vote', () => {
    const server = getServer({ preVote: false });
    server.raft.campaign();
    say(server, 'b->a', 'heartbeat', 'term=1');
    expect(server.status).toMatchObject({ role: 'follower', term: 1, leader: 'b', vote: 'a' });
  });

  test('a candidate of an earlier term learns the later one, without changing anything', () => {
    const disk: Disk = { entries: [], hardState: { term: toTerm(3), vote: NO_NODE, commit: toIndex(0) } };
    const server = getServer({}, THREE, { a: disk });
    expect(say(server, 'b->a', 'vote-request', 'term=2', 'last=9/9')).toEqual([
      {
        kind: 'vote-response',
        from: 'a',
        to: 'b',
        term: 3,
        granted: false,
        commit: 0,
        commitTerm: 0,
        priority: 0,
      },
    ]);
    expect(server.status).toMatchObject({ term: 3, vote: '' });
  });
});

describe('election timeouts (§5.2, C10)', () => {
  test('are drawn from [electionTicks, 2 × electionTicks), all of it', () => {
    const seen = new Set<number>();
    for (let seed = 1; seed <= 200; seed++) {
      seen.add(ticksToCampaign(getServer({ random: seededRandom(seed) }), 40));
    }
    expect([...seen].toSorted((one, other) => one - other)).toEqual([10, 11, 12, 13, 14, 15, 16, 17, 18, 19]);
  });

  test('grow while elections fail: slow servers that start together elect a leader', () => {
    const names = ['a', 'b', 'c', 'd', 'e'];
    for (let seed = 1; seed <= 40; seed++) {
      const random = seededRandom(seed);
      const cluster = new Cluster(names, { random });
      const arrivals = new Map<Message, number>();
      let ticks = 0;
      for (; !cluster.leader; ticks++) {
        for (const name of names) cluster.tick(name);
        for (const name of names) cluster.work(name);
        // Each message takes up to 1.6 election timeouts.
        for (const message of cluster.inFlight) {
          if (!arrivals.has(message)) arrivals.set(message, ticks + Math.floor(random() * 16));
        }
        cluster.deliver((message) => (arrivals.get(message) ?? 0) <= ticks);
        // With a fixed timeout, several of these groups need 500 ticks and more.
        expect(ticks).toBeLessThan(300);
      }
    }
  });

  test('are redrawn for every election', () => {
    const server = getServer({ preVote: false });
    const seen = new Set<number>();
    for (let campaign = 0; campaign < 50; campaign++) {
      const before = server.status.term;
      let ticks = 0;
      for (; server.status.term === before && ticks < 40; ticks++) server.raft.tick();
      seen.add(ticks);
    }
    expect(seen.size).toBeGreaterThan(5);
  });

  test('restart when a vote is granted', () => {
    const server = getServer({ preVote: false, random: () => 0 });
    // Enter the term first, because a new term alone restarts the timeout, too.
    say(server, 'c->a', 'heartbeat-response', 'term=1');
    for (let tick = 0; tick < 9; tick++) server.raft.tick();
    say(server, 'b->a', 'vote-request', 'term=1', 'last=0/0');
    expect(server.status.vote).toBe('b');
    expect(ticksToCampaign(server, 20)).toBe(10);
  });

  test('continue when a vote is rejected', () => {
    const server = getServer({ preVote: false, random: () => 0 });
    say(server, 'b->a', 'vote-request', 'term=1', 'last=0/0');
    for (let tick = 0; tick < 9; tick++) server.raft.tick();
    say(server, 'c->a', 'vote-request', 'term=1', 'last=0/0');
    expect(ticksToCampaign(server, 20)).toBe(1);
  });

  test('restart with every message from the leader', () => {
    const server = getServer({ random: () => 0 });
    for (const kind of ['heartbeat', 'append-request']) {
      for (let tick = 0; tick < 9; tick++) server.raft.tick();
      say(server, 'b->a', kind, 'term=1');
    }
    expect(ticksToCampaign(server, 20)).toBe(10);
  });

  test('split votes end: from any initial state, a leader is soon elected', () => {
    for (let seed = 1; seed <= 50; seed++) {
      const cluster = new Cluster(['a', 'b', 'c', 'd'], {
        random: seededRandom(seed),
        preVote: seed % 2 === 0,
      });
      for (let ticks = 0; !cluster.leader; ticks++) {
        expect(ticks, `seed ${seed}`).toBeLessThan(150);
        for (const { id } of cluster.servers) cluster.tick(id);
        cluster.settle();
      }
    }
  });
});

describe('votes (§5.2, §5.4.1)', () => {
  test('are granted first come, first served, and again to the same candidate (C4)', () => {
    const server = getServer();
    const requestVote = (name: string): unknown =>
      say(server, `${name}->a`, 'vote-request', 'term=1', 'last=0/0').map(
        (one) => 'granted' in one && one.granted,
      );
    expect(requestVote('b')).toEqual([true]);
    expect(requestVote('c')).toEqual([false]);
    expect(requestVote('b')).toEqual([true]);
  });

  test('are not granted against a leader of the same term', () => {
    const server = getServer();
    say(server, 'b->a', 'heartbeat', 'term=1');
    expect(say(server, 'c->a', 'vote-request', 'term=1', 'last=9/9')).toMatchObject([{ granted: false }]);
  });

  test('for oneself count only once durable (C1)', () => {
    const server = getServer({ preVote: false }, ['a']);
    server.raft.campaign();
    const ready = server.take();
    expect(ready.hardState).toEqual({ term: 1, vote: 'a', commit: 0 });
    expect(server.status.role).toBe('candidate');
    server.finishWrite();
    expect(server.status.role).toBe('leader');
  });

  test('for oneself count only in their own term', () => {
    const server = getServer({ preVote: false, checkQuorum: false }, ['a', 'b']);
    server.raft.campaign();
    server.take();
    server.raft.campaign();
    server.raft.step(parseMessage('b->a', ['vote-response', 'term=2', 'granted']));
    server.finishWrite();
    expect(server.status).toMatchObject({ role: 'candidate', term: 2 });
    work(server);
    expect(server.status).toMatchObject({ role: 'leader', term: 2 });
  });

  test.each([
    [1, []],
    [2, ['b']],
    [3, ['b']],
    [4, ['b', 'c']],
    [5, ['b', 'c']],
    [7, ['b', 'c', 'd']],
  ])('of a majority of %i elect: its own and those of %j, but no fewer', (size, needed) => {
    const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g'].slice(0, size);
    const server = getServer({ preVote: false }, names);
    server.raft.campaign();
    work(server);
    for (const [at, name] of needed.entries()) {
      expect(server.status.role, `before the vote of ${name}, ${at}`).toBe('candidate');
      say(server, `${name}->a`, 'vote-response', 'term=1', 'granted');
    }
    expect(server.status.role).toBe('leader');
  });

  test('rejected by a majority end the election immediately', () => {
    const server = getServer({ preVote: false }, ['a', 'b', 'c', 'd', 'e']);
    server.raft.campaign();
    work(server);
    for (const name of ['b', 'c']) {
      say(server, `${name}->a`, 'vote-response', 'term=1');
      expect(server.status.role).toBe('candidate');
    }
    // A second vote of the same voter does not count.
    say(server, 'b->a', 'vote-response', 'term=1', 'granted');
    say(server, 'c->a', 'vote-response', 'term=1', 'granted');
    expect(server.status.role).toBe('candidate');
    say(server, 'd->a', 'vote-response', 'term=1');
    expect(server.status).toMatchObject({ role: 'follower', term: 1, vote: 'a' });
  });

  test('of an earlier election do not count', () => {
    const server = getServer({ preVote: false });
    server.raft.campaign();
    work(server);
    server.raft.campaign();
    work(server);
    say(server, 'b->a', 'vote-response', 'term=1', 'granted');
    expect(server.status).toMatchObject({ role: 'candidate', term: 2 });
  });

  test('are granted by any server, even one that is not a voter itself (C8)', () => {
    const outsider = createOutsider('b', 'c');
    expect(say(outsider, 'c->a', 'vote-request', 'term=1', 'last=0/0')).toMatchObject([{ granted: true }]);
  });
});

describe('pre-votes (thesis §9.6, C5)', () => {
  test('neither increase a term nor record a vote, on either side', () => {
    const cluster = new Cluster(THREE);
    cluster.server('a').raft.campaign();
    const ready = cluster.server('a').take();
    expect(ready.hardState).toBeUndefined();
    for (const message of ready.messages) {
      expect(message).toMatchObject({ kind: 'pre-vote-request', term: 1 });
      const voter = cluster.server(message.to);
      voter.raft.step(message);
      expect(voter.take().hardState).toBeUndefined();
      expect(voter.status).toMatchObject({ term: 0, vote: '' });
    }
  });

  test('are ignored while the leader is active', () => {
    const server = getServer();
    say(server, 'b->a', 'heartbeat', 'term=1');
    expect(say(server, 'c->a', 'pre-vote-request', 'term=2', 'last=9/9')).toEqual([]);
    for (let tick = 0; tick < 10; tick++) server.raft.tick();
    work(server);
    expect(say(server, 'c->a', 'pre-vote-request', 'term=2', 'last=9/9')).toMatchObject([{ granted: true }]);
  });

  test('a rejection with a later term makes the candidate enter that term', () => {
    const server = getServer();
    server.raft.campaign();
    work(server);
    say(server, 'b->a', 'pre-vote-response', 'term=7');
    expect(server.status).toMatchObject({ role: 'follower', term: 7, vote: '' });
  });

  test('change nothing if they are lost', () => {
    const server = getServer();
    server.raft.campaign();
    say(server, 'b->a', 'pre-vote-response', 'term=0');
    say(server, 'c->a', 'pre-vote-response', 'term=0');
    expect(server.status).toMatchObject({ role: 'follower', term: 0, vote: '' });
  });
});

describe('the lease of a leader (thesis §4.2.3, §6.2)', () => {
  test('does not block a transfer that the leader started itself', () => {
    const server = getServer();
    say(server, 'b->a', 'heartbeat', 'term=1');
    expect(say(server, 'c->a', 'vote-request', 'term=2', 'last=9/9')).toEqual([]);
    expect(server.status.term).toBe(1);
    expect(say(server, 'c->a', 'vote-request', 'term=2', 'last=9/9', 'transfer')).toMatchObject([
      { granted: true },
    ]);
  });

  test('ends without a majority: the leader steps down within two election timeouts', () => {
    const cluster = new Cluster(['a', 'b', 'c', 'd', 'e']);
    const leader = cluster.elect('a');
    for (let tick = 0; tick < 20; tick++) {
      expect(leader.status.role).toBe('leader');
      leader.raft.tick();
      cluster.settle(['c', 'd', 'e']);
    }
    expect(leader.status).toMatchObject({ role: 'follower', term: 1, leader: '' });
  });

  test('also ends on a server that may not campaign', () => {
    const outsider = createOutsider('b', 'c');
    say(outsider, 'b->a', 'heartbeat', 'term=1');
    for (let tick = 0; tick < 10; tick++) outsider.raft.tick();
    for (let tick = 0; tick < 50; tick++) {
      const answers = say(outsider, 'c->a', 'pre-vote-request', 'term=2', 'last=0/0');
      expect(answers).toMatchObject([{ granted: true }]);
      outsider.raft.tick();
    }
  });

  test('continues with only a majority', () => {
    const cluster = new Cluster(['a', 'b', 'c', 'd', 'e']);
    const leader = cluster.elect('a');
    for (let tick = 0; tick < 40; tick++) {
      leader.raft.tick();
      cluster.settle(['d', 'e']);
    }
    expect(leader.status.role).toBe('leader');
  });
});

describe('a server outside the configuration (C9)', () => {
  test('receives no votes from servers with an active leader', () => {
    const cluster = new Cluster(THREE);
    const { raft } = cluster.elect('a');
    raft.step(parseMessage('d->a', ['vote-request', 'term=9', 'last=9/9']));
    raft.step(parseMessage('d->a', ['pre-vote-request', 'term=9', 'last=9/9']));
    expect(raft.hasReady()).toBe(false);
  });

  test('has no effect with its votes', () => {
    const server = getServer({ preVote: false });
    server.raft.campaign();
    for (const name of ['d', 'e', 'f']) say(server, `${name}->a`, 'vote-response', 'term=1', 'granted');
    expect(server.status.role).toBe('candidate');
  });

  test('can become leader of a server that does not know any member yet (C8)', () => {
    const server = new Cluster([]).join('a');
    expect(say(server, 'b->a', 'vote-request', 'term=1', 'last=1/1')).toMatchObject([{ granted: true }]);
    say(server, 'b->a', 'append-request', 'term=1', 'entries=1/1:x', 'commit=1');
    work(server);
    expect(server.status).toMatchObject({ leader: 'b', applied: 1 });
  });

  test('is ignored if its message is addressed to another server', () => {
    const server = getServer();
    for (const arrow of ['b->c', 'a->a']) server.raft.step(parseMessage(arrow, ['heartbeat', 'term=9']));
    expect(server.raft.hasReady()).toBe(false);
    expect(server.status).toMatchObject({ term: 0, leader: '' });
  });

  test.each([[[]], [['b', 'c']]])('of %j never campaigns, however long it waits', (voters) => {
    const outsider = createOutsider(...voters);
    for (let tick = 0; tick < 100; tick++) outsider.raft.tick();
    outsider.raft.campaign();
    expect(outsider.raft.hasReady()).toBe(false);
    expect(outsider.status).toMatchObject({ role: 'follower', term: 0 });
  });

  test('still accepts entries from the leader', () => {
    const outsider = createOutsider('b', 'c');
    expect(say(outsider, 'b->a', 'append-request', 'term=1', 'entries=1/1:x', 'commit=1')).toMatchObject([
      { matchIndex: 1 },
    ]);
    work(outsider);
    expect(outsider.status.applied).toBe(1);
  });
});
