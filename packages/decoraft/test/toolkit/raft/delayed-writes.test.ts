import { describe, expect, test } from 'vitest';
import { bytes, Cluster } from './support/cluster.js';
import { formatConfiguration } from './support/configuration-text.js';
import { parseMessage } from './support/message-text.js';
import type { Server } from './support/server.js';

const createServer = (voters = ['a', 'b', 'c']): Server =>
  new Cluster(voters, { delayedApply: true }).server('a');

/** Delivers an append request and starts its write. */
function append(server: Server, ...fields: string[]): void {
  server.raft.step(parseMessage('b->a', ['append-request', ...fields]));
  server.take();
}

describe('if writing and applying are delayed', () => {
  test('entries are handed out to apply only once they are durable', () => {
    const server = createServer();
    append(server, 'term=1', 'entries=1/1:x', 'commit=1');
    expect(server.raft.hasReady()).toBe(false);
    server.finishWrite();
    expect(server.take().committedEntries).toMatchObject([{ index: 1 }]);
    expect(server.status.applied).toBe(0);
    server.finishApply();
    expect(server.status.applied).toBe(1);
  });

  test('an acknowledgement of replaced entries does not count, even if the new ones are equal (C15)', () => {
    const server = createServer();
    append(server, 'term=1', 'entries=1/1:x,2/1:y', 'commit=0');
    append(server, 'term=2', 'entries=1/2:z', 'commit=0');
    // The first leader is elected again, with the entries that it wrote at first.
    append(server, 'term=3', 'entries=1/1:x,2/1:y', 'commit=2');
    for (let write = 0; write < 3; write++) {
      expect(server.raft.hasReady()).toBe(false);
      server.finishWrite();
    }
    expect(server.take().committedEntries).toMatchObject([{ index: 1 }, { index: 2 }]);
  });

  test('heartbeats do not wait for a write and do not delay its entries', () => {
    const server = createServer();
    append(server, 'term=1', 'entries=1/1:x', 'commit=0');
    for (let beat = 0; beat < 3; beat++) {
      server.raft.step(parseMessage('b->a', ['heartbeat', 'term=1', 'commit=1']));
      expect(server.take()).toMatchObject({
        messages: [{ kind: 'heartbeat-response' }],
        committedEntries: [],
      });
    }
    server.finishWrite();
    expect(server.take().committedEntries).toHaveLength(1);
  });

  test('a vote for oneself counts once it is durable', () => {
    const server = createServer(['a']);
    server.raft.campaign();
    server.take();
    expect(server.status.role).toBe('candidate');
    server.finishWrite();
    expect(server.status.role).toBe('leader');
  });

  test('a cluster elects, replicates, changes its members and installs snapshots', () => {
    const cluster = new Cluster(['a', 'b', 'c'], { delayedApply: true });
    const leader = cluster.elect('a');
    leader.raft.propose(['x', 'y', 'z'].map(bytes));
    cluster.settle(['c']);
    leader.compact();
    leader.raft.propose([bytes('w')]);
    cluster.tick('a');
    cluster.settle();
    const slow = cluster.server('c');
    expect(slow.status).toMatchObject({ firstIndex: 5, lastIndex: 5, applied: 5 });
    expect(slow.applied).toEqual(leader.applied);
    const change = { transition: 'auto', context: new Uint8Array(0) } as const;
    leader.raft.proposeConfigurationChange({ ...change, changes: [{ kind: 'remove', id: slow.id }] });
    cluster.settle();
    for (const { configuration } of cluster.servers) expect(formatConfiguration(configuration)).toBe('a b');
  });
});
