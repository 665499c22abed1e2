import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../src/toolkit/base/index.js';
import { nodeId } from '../../../src/toolkit/raft/index.js';
import { bytes, Cluster } from './support/cluster.js';
import { parseMessage } from './support/message-text.js';

const HIGHEST = { c: { priority: 2 }, b: { priority: 1 } };

describe('a priority', () => {
  test.each([
    ['an equal log', '1/1', 0, false],
    ['an equal log and an equal priority', '1/1', 2, true],
    ['an equal log and a higher priority', '1/1', 3, true],
    ['a longer log', '2/1', 0, true],
    ['a log of a later term', '1/2', 0, true],
    ['a shorter log and a higher priority', '0/0', 9, false],
  ])('decides about %s: last entry %s, priority %d, granted %s', (_what, last, priority, granted) => {
    for (const kind of ['vote-request', 'pre-vote-request']) {
      const cluster = new Cluster(['a', 'b', 'c'], { checkQuorum: false }, {}, { own: HIGHEST });
      cluster.elect('c');
      const { raft } = cluster.server('c');
      raft.step(parseMessage('a->c', [kind, 'term=2', `last=${last}`, `priority=${priority}`]));
      cluster.work('c');
      expect(cluster.inFlight.at(-1)).toMatchObject({ to: 'a', granted });
    }
  });

  test('does not block a leadership transfer', () => {
    const cluster = new Cluster(['a', 'b', 'c'], {}, {}, { own: HIGHEST });
    cluster.elect('c').raft.transferLeadership(nodeId('a'));
    cluster.settle();
    expect(cluster.server('a').status.role).toBe('leader');
  });

  test.each([[-1], [256], [1.5]])('of %d is rejected', (priority) => {
    expect(() => new Cluster(['a'], { priority })).toThrow(`from 0 to 255, got ${priority}`);
  });
});

describe('among servers with equal logs', () => {
  test('only the one with the highest priority is elected', () => {
    const cluster = new Cluster(['a', 'b', 'c'], {}, {}, { own: HIGHEST });
    for (const name of ['a', 'b']) {
      cluster.server(name).raft.campaign();
      cluster.settle();
    }
    // b has two votes: its own and that of the server with a lower priority.
    expect(cluster.server('a').status.role).toBe('follower');
    expect(cluster.server('b').status.role).toBe('leader');
  });

  test('a newer log beats any priority', () => {
    const cluster = new Cluster(['a', 'b', 'c'], { checkQuorum: false }, {}, { own: HIGHEST });
    cluster.elect('c').raft.propose([bytes('x')]);
    cluster.settle(['b']);
    cluster.server('b').raft.campaign();
    cluster.settle();
    expect(cluster.server('b').status.role).not.toBe('leader');
    cluster.server('a').raft.campaign();
    cluster.settle(['c']);
    expect(cluster.server('a').status.role).toBe('leader');
  });

  test.each(['a', 'b', 'c', 'd', 'e'])('the highest of five leads after an election: %s', (highest) => {
    for (let seed = 1; seed <= 10; seed++) {
      const names = ['a', 'b', 'c', 'd', 'e'];
      const own = { [highest]: { priority: 9 } };
      const cluster = new Cluster(names, { random: seededRandom(seed) }, {}, { own });
      for (let tick = 0; tick < 60; tick++) {
        for (const name of names) cluster.tick(name);
        cluster.settle();
      }
      expect(cluster.leader?.id).toBe(highest);
    }
  });

  test('the leader stays if the preferred voter cannot take over', () => {
    const names = ['a', 'b', 'c', 'd', 'e'];
    const cluster = new Cluster(names, {}, {}, { own: { e: { priority: 9 } } });
    cluster.server('a').raft.campaign();
    cluster.settle();
    cluster.tick('a');
    expect(cluster.server('a').status.leadTransferee).toBe('e');
    for (let tick = 0; tick < 30; tick++) {
      for (const name of names) cluster.tick(name);
      cluster.settle(['e']);
    }
    expect(cluster.server('a').status).toMatchObject({ role: 'leader', term: 1, leadTransferee: '' });
    expect(cluster.server('a').raft.propose([bytes('x')])).toMatchObject({ ok: true });
  });
});
