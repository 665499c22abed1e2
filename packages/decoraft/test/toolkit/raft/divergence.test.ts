import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../src/toolkit/base/index.js';
import { Cluster, type ClusterOptions, bytes, getText } from './support/cluster.js';
import type { Disk } from './support/memory-log.js';
import { parseMessage } from './support/message-text.js';
import type { Server } from './support/server.js';
import { scaled } from '../../../../../test/support/seeds.js';

const CORRUPTED = expect.objectContaining({ code: 'Corrupted' }) as Error;
const OPTIONS: ClusterOptions = { checkQuorum: false, preVote: false };

function propose(cluster: Cluster, leader: Server, count: number, cutOff: readonly string[] = []): void {
  for (let number = 0; number < count; number++) {
    leader.raft.propose([bytes(`${leader.id}${leader.status.term}-${leader.status.lastIndex}`)]);
    cluster.settle(cutOff);
  }
}

/** Leader a and follower c commit entries up to 9. b and an older copy of c's disk have entries up to 3. */
function withOlderCopy(): { readonly cluster: Cluster; readonly copy: Disk } {
  const cluster = new Cluster(['a', 'b', 'c'], OPTIONS);
  const leader = cluster.elect('a');
  propose(cluster, leader, 2);
  const copy = cluster.server('c').log.disk;
  propose(cluster, leader, 6, ['b']);
  expect(cluster.server('c').status).toMatchObject({ lastIndex: 9 });
  return { cluster, copy };
}

/** Two servers without entries 4 to 9 elect one of themselves, which commits `count` entries. */
function electWithout(cluster: Cluster, leader: string, copy: Disk, count: number): Server {
  cluster.server('c').restoreDisk(copy);
  cluster.server(leader).raft.campaign();
  cluster.settle(['a']);
  expect(cluster.server(leader).status.role).toBe('leader');
  propose(cluster, cluster.server(leader), count, ['a']);
  return cluster.server(leader);
}

describe('a server with committed entries that its leader lacks', () => {
  test.each([
    ['b', 0],
    ['b', 2],
    ['b', 20],
    ['c', 0],
    ['c', 2],
    ['c', 20],
  ])('stops at the first request of leader %s, which has committed %i others', (name, count) => {
    const { cluster, copy } = withOlderCopy();
    const leader = electWithout(cluster, name, copy, count);
    leader.raft.tick();
    expect(() => cluster.settle()).toThrow(CORRUPTED);
    expect(leader.status.progress.find(({ id }) => id === 'a')?.match).toBe(0);
  });

  test.each([0, 2, 20])('stops even if it has compacted them; the leader has committed %i', (count) => {
    const { cluster, copy } = withOlderCopy();
    cluster.server('a').compact();
    electWithout(cluster, 'b', copy, count).raft.tick();
    expect(() => cluster.settle()).toThrow(CORRUPTED);
  });

  test('names the entries, the leader and the remedy', () => {
    const { cluster, copy } = withOlderCopy();
    electWithout(cluster, 'b', copy, 2).raft.tick();
    expect(() => cluster.settle()).toThrow(
      /entries up to 9 are committed on this node, and leader b .* start node a with an empty one/,
    );
  });
});

describe('a follower that lost entries which it acknowledged', () => {
  test('drops the first heartbeat that commits them, without a response, and stops at the second', () => {
    const { cluster, copy } = withOlderCopy();
    const c = cluster.server('c');
    c.restoreDisk(copy);
    cluster.tick('a');
    cluster.settle();
    expect(c.status).toMatchObject({ commit: 2, lastIndex: 3 });
    cluster.tick('a');
    expect(() => cluster.settle()).toThrow(/acknowledged entry 9 to leader a .* start node c/);
  });

  test('stops if it has other entries at their indexes, and commits none of those', () => {
    const cluster = new Cluster(['a', 'b', 'c'], OPTIONS);
    propose(cluster, cluster.elect('c'), 1);
    // Never committed, so the next leader replaces them.
    const c = cluster.server('c');
    propose(cluster, c, 4, ['a', 'b']);
    const copy = c.log.disk;
    propose(cluster, cluster.elect('a'), 3);
    c.restoreDisk(copy);
    expect(c.status).toMatchObject({ lastIndex: 6 });
    cluster.tick('a');
    cluster.settle();
    expect(c.status.commit).toBeLessThan(3);
    cluster.tick('a');
    expect(() => cluster.settle()).toThrow(CORRUPTED);
  });

  test('receives them again from a later leader', () => {
    const { cluster, copy } = withOlderCopy();
    cluster.server('c').restoreDisk(copy);
    cluster.server('a').crash();
    propose(cluster, cluster.elect('a'), 1);
    const logs = cluster.servers.map(({ applied }) => applied.map(({ data }) => getText(data)));
    expect(logs[2]).toEqual(logs[0]);
    expect(logs[2]).toHaveLength(11);
  });
});

describe('a single heartbeat that no leader would send', () => {
  test('is dropped, however many arrive among valid ones', () => {
    const cluster = new Cluster(['a', 'b', 'c'], OPTIONS);
    const leader = cluster.elect('a');
    for (let round = 0; round < 5; round++) {
      cluster.server('b').raft.step(parseMessage('a->b', ['heartbeat', 'term=1', 'commit=99']));
      propose(cluster, leader, 1);
      cluster.tick('a');
      cluster.settle();
    }
    expect(cluster.server('b').status.commit).toBe(6);
  });
});

describe('a leader that lost entries of its own term', () => {
  test('stops when a follower acknowledges them', () => {
    const cluster = new Cluster(['a', 'b', 'c'], OPTIONS);
    const a = cluster.server('a');
    const copy = a.log.disk;
    // b votes for it and receives nothing more.
    a.raft.campaign();
    cluster.work('a');
    cluster.deliver();
    cluster.settle(['b']);
    propose(cluster, a, 5, ['b']);
    a.restoreDisk(copy);
    a.raft.campaign();
    cluster.settle(['c']);
    expect(a.status).toMatchObject({ role: 'leader', term: 1, lastIndex: 1 });
    cluster.tick('a');
    expect(() => cluster.settle()).toThrow(/node c acknowledged entry 6 .* start node a/);
  });
});

describe('restoring an older copy at a random moment', () => {
  /** Delivers all messages among the servers that have not stopped. */
  function settle(cluster: Cluster, stopped: Set<string>, cutOff: readonly string[]): void {
    for (;;) {
      try {
        return cluster.settle([...cutOff, ...stopped]);
      } catch (thrown) {
        expect(thrown).toMatchObject({ code: 'Corrupted' });
        const { message } = thrown as Error;
        stopped.add(/start node (\w)/.exec(message)?.[1] ?? '');
      }
    }
  }

  test("leaves no running server with other committed entries than the leader's", { tags: 'sampled' }, () => {
    let stops = 0;
    for (let seed = 1; seed <= scaled(400); seed++) {
      const random = seededRandom(seed);
      const oneOf = (items: readonly string[]): string => items[Math.floor(random() * items.length)] ?? '';
      const names = ['a', 'b', 'c'];
      const cluster = new Cluster(names, OPTIONS);
      cluster.elect('a');
      const stopped = new Set<string>();
      const restored = oneOf(names);
      let copy = cluster.server(restored).log.disk;
      const [copyAt, restoreAt] = [Math.floor(random() * 15), 15 + Math.floor(random() * 15)];
      for (let step = 0; step < 40; step++) {
        const cutOff = random() < 0.5 ? [oneOf(names)] : [];
        const { leader } = cluster;
        if (step === copyAt) copy = cluster.server(restored).log.disk;
        if (step === restoreAt) cluster.server(restored).restoreDisk(copy);
        if (random() < 0.2) cluster.server(oneOf(names)).raft.campaign();
        if (random() < 0.2) cluster.server(oneOf(names)).compact();
        if (leader && !stopped.has(leader.id)) {
          leader.raft.propose([bytes(`${seed}-${step}`)]);
          leader.raft.tick();
        }
        settle(cluster, stopped, cutOff);
      }
      const running = cluster.servers.filter(({ id }) => !stopped.has(id));
      // The server with the newest log can always be elected.
      for (const { raft } of [...running, ...running]) {
        raft.campaign();
        settle(cluster, stopped, []);
        cluster.leader?.raft.tick();
        settle(cluster, stopped, []);
      }
      const logs = running
        .filter(({ id }) => !stopped.has(id))
        .map(({ applied }) => applied.map(({ data, index, term }) => `${index}/${term}:${getText(data)}`));
      for (const log of logs) expect(log, `seed ${seed}`).toEqual(logs[0]);
      stops += stopped.size;
    }
    expect(stops).toBeGreaterThan(scaled(20));
  });
});
