import { describe, expect, test } from 'vitest';
import { InvariantViolation, seededRandom } from '../../../src/toolkit/base/index.js';
import {
  createConfiguration,
  toIndex,
  NO_NODE,
  nodeId,
  Raft,
  type RaftOptions,
  toTerm,
} from '../../../src/toolkit/raft/index.js';
import { bytes, Cluster, to } from './support/cluster.js';
import { changeFrom } from './support/configuration-text.js';
import { EMPTY_DISK, MemoryLog } from './support/memory-log.js';
import { parseMessage } from './support/message-text.js';

describe('a ready', () => {
  test('is not offered if there is nothing to do', () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    for (const { raft } of cluster.servers) expect(raft.hasReady()).toBe(false);
    cluster.elect('a');
    for (const { raft } of cluster.servers) expect(raft.hasReady()).toBe(false);
  });

  test('returns everything once', () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    const { raft } = cluster.elect('a');
    raft.propose([bytes('x')]);
    raft.ready();
    expect(raft.hasReady()).toBe(false);
    expect(raft.ready()).toEqual({
      entries: [],
      messages: [],
      responses: [],
      committedEntries: [],
      readStates: [],
    });
  });

  test('is advanced in order', () => {
    const { raft } = new Cluster(['a', 'b', 'c']).elect('a');
    raft.propose([bytes('x')]);
    raft.ready();
    raft.propose([bytes('y')]);
    const second = raft.ready();
    expect(() => raft.advance(second)).toThrow(InvariantViolation);
  });

  test('is advanced once', () => {
    const { raft } = new Cluster(['a', 'b', 'c']).server('a');
    const ready = raft.ready();
    raft.advance(ready);
    expect(() => raft.advance(ready)).toThrow(InvariantViolation);
  });

  test('keeps its lists while the core continues', () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    const { raft } = cluster.elect('a');
    raft.propose([bytes('x')]);
    const ready = raft.ready();
    const copy = structuredClone(ready);
    raft.propose([bytes('y')]);
    raft.step(
      parseMessage('b->a', ['append-request', 'term=2', 'previous=1/1', 'entries=2/2:z', 'commit=2']),
    );
    raft.ready();
    expect(ready).toEqual(copy);
  });

  test('has a hard state if term or vote changed, or with entries; a commit index alone writes nothing', () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    const leader = cluster.elect('a');
    leader.raft.propose([bytes('x')]);
    expect(leader.take().hardState).toEqual({ term: 1, vote: 'a', commit: 1 });
    leader.finishWrite();
    leader.raft.step(parseMessage('b->a', ['append-response', 'term=1', 'match=2']));
    const committing = leader.take();
    expect(committing.committedEntries).toHaveLength(1);
    expect(committing.hardState).toBeUndefined();
    leader.raft.propose([bytes('y')]);
    expect(leader.take().hardState).toEqual({ term: 1, vote: 'a', commit: 2 });
    leader.raft.propose([bytes('z')]);
    expect(leader.take().hardState).toBeUndefined();
  });

  test('has a hard state when a membership change commits, with nothing else to write', () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    const leader = cluster.elect('a');
    leader.raft.proposeConfigurationChange(changeFrom('remove c'));
    leader.take();
    leader.finishWrite();
    leader.raft.step(parseMessage('b->a', ['append-response', 'term=1', 'match=2']));
    const { committedEntries, entries, hardState } = leader.take();
    expect([committedEntries.length, entries.length]).toEqual([1, 0]);
    expect(hardState).toEqual({ term: 1, vote: 'a', commit: 2 });
  });

  test('reports role and leader when they change', () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    const b = cluster.server('b');
    b.raft.step(parseMessage('a->b', ['heartbeat', 'term=1']));
    expect(b.take().softState).toEqual({ role: 'follower', leader: 'a' });
    b.raft.step(parseMessage('a->b', ['heartbeat', 'term=1']));
    expect(b.take().softState).toBeUndefined();
  });

  test('a new term travels with the vote in it, as one hard state (C1)', () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    const b = cluster.server('b');
    b.raft.step(parseMessage('a->b', ['vote-request', 'term=4', 'last=0/0']));
    const { hardState, messages, responses } = b.take();
    expect(hardState).toEqual({ term: 4, vote: 'a', commit: 0 });
    expect(messages).toEqual([]);
    expect(responses).toMatchObject([{ kind: 'vote-response', granted: true }]);
  });

  test('a vote and entries keep their order: responses depend on all earlier writes (C16)', () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    const b = cluster.server('b');
    const request = ['append-request', 'term=1', 'entries=1/1:x'];
    b.raft.step(parseMessage('a->b', request));
    b.take();
    // A repeated request needs no write. Its response waits in its own ready, after the earlier write.
    b.raft.step(parseMessage('a->b', request));
    const repeated = b.take();
    expect(repeated.entries).toEqual([]);
    expect(repeated.responses).toMatchObject([{ matchIndex: 1 }]);
    expect(() => b.raft.advance(repeated)).toThrow(InvariantViolation);
  });
});

describe('limits', () => {
  const big = (size: number): Uint8Array => new Uint8Array(size);

  test('of uncommitted bytes: a proposal above it is rejected, and accepted once earlier ones are committed', () => {
    const cluster = new Cluster(['a', 'b', 'c'], { maxUncommittedBytes: 100 });
    const { raft } = cluster.elect('a');
    expect(raft.propose([big(60)]).ok).toBe(true);
    expect(raft.propose([big(30), big(20)])).toEqual({ ok: false, reason: 'Overloaded' });
    expect(raft.propose([big(40)]).ok).toBe(true);
    expect(raft.propose([big(1)])).toEqual({ ok: false, reason: 'Overloaded' });
    expect(raft.propose([big(0)]).ok).toBe(true);
    cluster.settle();
    expect(raft.propose([big(100)]).ok).toBe(true);
  });

  test('of uncommitted bytes: a proposal of any size is accepted if there are no others', () => {
    const cluster = new Cluster(['a', 'b', 'c'], { maxUncommittedBytes: 100 });
    const { raft } = cluster.elect('a');
    expect(raft.propose([big(1000)]).ok).toBe(true);
    expect(raft.propose([big(1)])).toEqual({ ok: false, reason: 'Overloaded' });
  });

  test('of uncommitted bytes: a new leader starts at zero, and old entries do not count against it (C18)', () => {
    const cluster = new Cluster(['a', 'b', 'c'], { maxUncommittedBytes: 100, checkQuorum: false });
    const a = cluster.elect('a');
    a.raft.propose([big(90)]);
    // No server receives it. Then b leads, and a again, with the entry of its first term still uncommitted.
    cluster.work('a');
    cluster.drop();
    a.raft.step(parseMessage('b->a', ['heartbeat', 'term=2']));
    cluster.settle(['b', 'c']);
    a.raft.campaign();
    cluster.settle();
    expect(a.status).toMatchObject({ role: 'leader', commit: 3 });
    // Committing entries of the old term must not free space twice.
    expect(a.raft.propose([big(60)]).ok).toBe(true);
    expect(a.raft.propose([big(60)])).toEqual({ ok: false, reason: 'Overloaded' });
    cluster.settle();
    expect(a.raft.propose([big(60)]).ok).toBe(true);
    expect(a.raft.propose([big(60)])).toEqual({ ok: false, reason: 'Overloaded' });
  });

  test('of uncommitted bytes: entries of a lost leadership do not count against the next (C18)', () => {
    const cluster = new Cluster(['a', 'b', 'c'], {
      maxUncommittedBytes: 100,
      checkQuorum: false,
      preVote: false,
    });
    const a = cluster.elect('a');
    a.raft.propose([big(90)]);
    a.raft.step(parseMessage('b->a', ['heartbeat', 'term=2']));
    a.raft.campaign();
    cluster.work('a');
    cluster.drop();
    a.raft.step(parseMessage('b->a', ['vote-response', 'term=3', 'granted']));
    expect(a.status).toMatchObject({ role: 'leader', commit: 1, lastIndex: 3 });
    expect(a.raft.propose([big(60)]).ok).toBe(true);
    expect(a.raft.propose([big(60)])).toEqual({ ok: false, reason: 'Overloaded' });
  });

  test('of uncommitted bytes: they are freed when committed, not when the peers have them', () => {
    const cluster = new Cluster(['a', 'b', 'c'], { maxUncommittedBytes: 10 });
    const leader = cluster.elect('a');
    leader.raft.propose([big(10)]);
    cluster.inFlight.push(...leader.take().messages);
    cluster.deliver(to('b'));
    cluster.work('b');
    cluster.deliver(to('a'));
    expect(leader.raft.propose([big(1)])).toEqual({ ok: false, reason: 'Overloaded' });
    leader.finishWrite();
    expect(leader.raft.propose([big(1)]).ok).toBe(true);
  });

  test('of committed bytes: the rest waits until entries are applied', () => {
    const cluster = new Cluster(['a'], { maxCommittedBytes: 10 });
    const { log, raft } = cluster.elect('a');
    raft.propose(Array.from({ length: 5 }, () => big(5)));
    const ready = raft.ready();
    log.append({ entries: ready.entries });
    raft.advance(ready);
    const indexes = (): readonly number[] => raft.ready().committedEntries.map(({ index: at }) => at);
    expect(indexes()).toEqual([2, 3]);
    expect(raft.hasReady()).toBe(false);
    raft.applied(toIndex(3));
    expect(raft.hasReady()).toBe(true);
    expect(indexes()).toEqual([4, 5]);
  });
});

describe('options', () => {
  const log = new MemoryLog(EMPTY_DISK);
  const valid: RaftOptions = {
    id: nodeId('a'),
    log,
    hardState: EMPTY_DISK.hardState,
    configuration: createConfiguration({ voters: [nodeId('a')] }),
    electionTicks: 10,
    heartbeatTicks: 1,
    random: seededRandom(1),
  };

  test.each<[string, Partial<RaftOptions>]>([
    ['id', { id: NO_NODE }],
    ['voters', { configuration: createConfiguration({ voters: [nodeId('a'), nodeId('a')] }) }],
    ['voters', { configuration: createConfiguration({ voters: [NO_NODE] }) }],
    ['electionTicks', { electionTicks: 1 }],
    ['electionTicks', { electionTicks: 2.5 }],
    ['heartbeatTicks', { heartbeatTicks: 0 }],
    ['maxMessageBytes', { maxMessageBytes: 0 }],
    ['maxInflightMessages', { maxInflightMessages: -1 }],
    ['maxCommittedBytes', { maxCommittedBytes: Number.NaN }],
  ])('are validated: %s in %j', (name, wrong) => {
    expect(() => new Raft({ ...valid, ...wrong })).toThrow(
      expect.objectContaining({ code: 'InvalidArgument', message: expect.stringContaining(name) as string }),
    );
  });

  test('applied entries count as committed, whatever commit index the disk has', () => {
    const entries = [1, 2, 3].map((at) => ({
      term: toTerm(1),
      index: toIndex(at),
      kind: 'normal' as const,
      data: bytes('x'),
    }));
    const disk = new MemoryLog({
      entries,
      hardState: { term: toTerm(1), vote: NO_NODE, commit: toIndex(1) },
    });
    const raft = new Raft({ ...valid, log: disk, hardState: disk.disk.hardState, applied: toIndex(2) });
    expect(raft.status()).toMatchObject({ commit: 2, applied: 2, lastIndex: 3 });
    expect(raft.ready().committedEntries).toEqual([]);
  });

  test('a configuration entry is replicated and handed out like any other', () => {
    const first = { term: toTerm(1), index: toIndex(1), kind: 'configuration' as const, data: bytes('a') };
    const disk = new MemoryLog({
      entries: [first],
      hardState: { term: toTerm(1), vote: NO_NODE, commit: toIndex(1) },
    });
    const raft = new Raft({ ...valid, log: disk, hardState: disk.disk.hardState });
    expect(raft.ready().committedEntries).toEqual([first]);
  });
});
