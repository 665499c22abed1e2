import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../src/toolkit/base/index.js';
import {
  encodeConfigurationChange,
  type Entry,
  toIndex,
  type InstallSnapshotRequest,
  type Message,
  NO_NODE,
  nodeId,
  Raft,
  type Ready,
  toTerm,
} from '../../../src/toolkit/raft/index.js';
import { bytes, Cluster, getText, to } from './support/cluster.js';
import { changeFrom, configurationFrom, formatConfiguration } from './support/configuration-text.js';
import type { Image } from './support/machine.js';
import { MemoryLog, type Snapshot } from './support/memory-log.js';
import { parseMessage } from './support/message-text.js';
import { Server, type Snapshots } from './support/server.js';

const getTexts = ({ applied }: Server): readonly string[] => applied.map(({ data }) => getText(data));

/** A cluster in which c missed entries 2 to 6, which the leader has compacted. */
function behind(options = {}): { readonly cluster: Cluster; readonly leader: Server; readonly slow: Server } {
  const cluster = new Cluster(['a', 'b', 'c'], options);
  const leader = cluster.elect('a');
  leader.raft.propose(['1', '2', '3', '4', '5'].map(bytes));
  cluster.settle(['c']);
  leader.compact();
  return { cluster, leader, slow: cluster.server('c') };
}

/** The data of all snapshots that any server sent. */
const offered: Snapshots = new Map<string, Image>();

/** A snapshot as leader b of term `inTerm` would send it to a. */
function offer(at: number, inTerm: number, configuration = 'a b c'): InstallSnapshotRequest {
  const entries = Array.from({ length: at }, (_, place) => createEntry(place + 1, inTerm, 's'));
  const metadata = {
    index: toIndex(at),
    term: toTerm(inTerm),
    configuration: configurationFrom(configuration),
  };
  offered.set(`${at}/${inTerm}`, { ...metadata, data: bytes('0'), entries });
  const head = { from: nodeId('b'), to: nodeId('a'), term: toTerm(inTerm) };
  return { kind: 'install-snapshot-request', ...head, snapshot: metadata };
}

function createEntry(at: number, inTerm: number, prefix: string): Entry {
  return { index: toIndex(at), term: toTerm(inTerm), kind: 'normal', data: bytes(`${prefix}${at}`) };
}

/** Server a with a log of these terms. */
function holding(terms: readonly number[], commit = 0): Server {
  const entries = terms.map((inTerm, place) => createEntry(place + 1, inTerm, 'e'));
  const hardState = { term: toTerm(terms.at(-1) ?? 0), vote: NO_NODE, commit: toIndex(commit) };
  const options = { electionTicks: 10, heartbeatTicks: 1, random: seededRandom(1) };
  const configuration = configurationFrom('a b c');
  const server = new Server(nodeId('a'), { ...options, configuration }, { entries, hardState }, offered);
  work(server);
  return server;
}

function getSnapshot({ snapshot }: Ready): Snapshot {
  if (!snapshot) throw new Error('there is no snapshot to install');
  return { ...snapshot, data: bytes('0') };
}

function work(server: Server): readonly Message[] {
  const said: Message[] = [];
  while (server.raft.hasReady()) said.push(...server.take().messages);
  while (server.writing.length > 0) said.push(...server.finishWrite());
  return said;
}

describe('a peer that needs compacted entries (§7)', () => {
  test('receives the snapshot, and then the later entries', () => {
    const { cluster, leader, slow } = behind();
    leader.raft.propose([bytes('6')]);
    cluster.settle(['c']);
    cluster.tick('a');
    cluster.settle();
    expect(slow.log.firstIndex()).toBe(7);
    expect(getTexts(slow)).toEqual(['', '1', '2', '3', '4', '5', '6']);
    expect(leader.status.progress[2]).toMatchObject({ state: 'replicate', match: 7, pendingSnapshot: 0 });
  });

  test('that has not responded recently is not sent a snapshot', () => {
    const { cluster, leader } = behind();
    for (let tick = 0; tick < 20; tick++) {
      cluster.tick('a');
      cluster.settle(['c']);
    }
    leader.raft.reportUnreachable(nodeId('c'));
    cluster.work('a');
    expect(cluster.pick(to('c')).map(({ kind }) => kind)).toEqual([]);
  });
});

describe('a snapshot in transfer', () => {
  /** The leader has just sent the snapshot. */
  function sending(): ReturnType<typeof behind> & { readonly sent: () => readonly string[] } {
    const { cluster, leader, slow } = behind();
    cluster.tick('a');
    cluster.work('a');
    cluster.deliver(to('c'));
    cluster.drop();
    const isSent = (): boolean => leader.status.progress[2]?.state === 'snapshot';
    for (let round = 0; round < 10 && !isSent(); round++) {
      cluster.work('c');
      cluster.deliver(to('a'));
      cluster.work('a');
      if (!isSent()) cluster.deliver(to('c'));
    }
    cluster.drop();
    const sent = (): readonly string[] => {
      cluster.work('a');
      return cluster.pick(to('c')).map(({ kind }) => kind);
    };
    return { cluster, leader, slow, sent };
  }

  const beat = (server: Server): void =>
    server.raft.step(parseMessage('c->a', ['heartbeat-response', 'term=1']));

  test('stops everything but heartbeats', () => {
    const { cluster, leader, sent } = sending();
    expect(leader.status.progress[2]).toMatchObject({ pendingSnapshot: 6, next: 7, isPaused: true });
    leader.raft.propose([bytes('6')]);
    cluster.tick('a');
    expect(sent()).toEqual(['heartbeat']);
    beat(leader);
    expect(sent()).toEqual([]);
  });

  test('that failed is sent again when the peer responds', () => {
    const { leader, sent } = sending();
    leader.raft.reportSnapshot(nodeId('c'), 'failed');
    expect(leader.status.progress[2]).toMatchObject({ state: 'probe', next: 2, isPaused: true });
    expect(sent()).toEqual([]);
    beat(leader);
    expect(sent()).toEqual(['install-snapshot-request']);
  });

  test('that arrived is followed by a probe after it', () => {
    const { leader, sent } = sending();
    leader.raft.reportSnapshot(nodeId('c'), 'finished');
    expect(leader.status.progress[2]).toMatchObject({ state: 'probe', next: 7, isPaused: true });
    expect(sent()).toEqual([]);
    beat(leader);
    expect(sent()).toEqual(['append-request']);
  });

  test('ends if the peer has caught up in another way', () => {
    const { leader } = sending();
    leader.raft.step(parseMessage('c->a', ['append-response', 'term=1', 'match=3']));
    expect(leader.status.progress[2]).toMatchObject({ state: 'snapshot', match: 3 });
    leader.raft.step(parseMessage('c->a', ['append-response', 'term=1', 'match=6']));
    expect(leader.status.progress[2]).toMatchObject({ state: 'replicate', match: 6, next: 7 });
    leader.raft.reportSnapshot(nodeId('c'), 'failed');
    expect(leader.status.progress[2]?.state).toBe('replicate');
  });

  test('is not ended by an old rejection', () => {
    const { leader } = sending();
    leader.raft.step(parseMessage('c->a', ['append-response', 'term=1', 'rejected=6', 'hint=1/1']));
    expect(leader.status.progress[2]).toMatchObject({ state: 'snapshot', next: 7 });
  });
});

describe('a leader does not send a snapshot', () => {
  test('whose configuration lacks the receiver: a newer one is needed', () => {
    const { cluster, leader } = behind();
    const joined = cluster.join('d');
    leader.raft.proposeConfigurationChange(changeFrom('add-learner d'));
    for (let round = 0; round < 3; round++) {
      cluster.settle();
      cluster.tick('a');
    }
    cluster.settle();
    expect(joined.applied).toEqual([]);
    expect(leader.status.progress[3]).toMatchObject({ id: 'd', state: 'probe' });
    leader.compact();
    cluster.tick('a');
    cluster.settle();
    expect(getTexts(joined).slice(0, 6)).toEqual(['', '1', '2', '3', '4', '5']);
    expect(formatConfiguration(joined.configuration)).toBe('a b c learners d');
  });
});

describe('the receiver of a snapshot', () => {
  test('hands out no later entries before it is applied, and writes all at once', () => {
    const server = holding([1]);
    server.raft.step(offer(5, 2));
    server.raft.step(
      parseMessage('b->a', ['append-request', 'term=2', 'previous=5/2', 'entries=6/2:x', 'commit=6']),
    );
    const { raft, log } = server;
    const ready = raft.ready();
    expect(ready).toMatchObject({
      snapshot: { index: 5 },
      hardState: { term: 2, commit: 6 },
      committedEntries: [],
    });
    expect(ready.entries.map(({ index: at }) => at)).toEqual([6]);
    log.append({ entries: ready.entries, snapshot: getSnapshot(ready) });
    log.flush();
    raft.advance(ready);
    expect(raft.ready().committedEntries).toEqual([]);
    raft.applied(toIndex(5));
    expect(raft.ready().committedEntries.map(({ index: at }) => at)).toEqual([6]);
  });

  test('responds once it is durable, and not before', () => {
    const server = holding([1]);
    server.raft.step(offer(5, 2));
    expect(server.take().messages).toEqual([]);
    expect(server.finishWrite()).toMatchObject([{ kind: 'append-response', rejected: false, matchIndex: 5 }]);
    expect(server.status).toMatchObject({ firstIndex: 6, lastIndex: 5, commit: 5, applied: 5 });
  });

  test.each([
    ['at its commit index', 2],
    ['before its commit index', 1],
  ])('ignores one %s (C31)', (_where, at) => {
    const server = holding([1, 1, 1], 2);
    server.raft.step(offer(at, 1));
    expect(work(server)).toMatchObject([{ kind: 'append-response', matchIndex: 2 }]);
    expect(server.log.shown).toHaveLength(3);
  });

  test('only commits if its log has all entries', () => {
    const server = holding([1, 1, 2, 2]);
    server.raft.step(offer(3, 2, 'a b'));
    const { snapshot } = server.take();
    expect(snapshot).toBeUndefined();
    expect(work(server)).toMatchObject([{ kind: 'append-response', matchIndex: 3 }]);
    expect(getTexts(server)).toEqual(['e1', 'e2', 'e3']);
    expect(formatConfiguration(server.configuration)).toBe('a b c');
  });

  test('ignores one whose configuration lacks it', () => {
    const server = holding([1]);
    server.raft.step(offer(5, 2, 'b c'));
    expect(work(server)).toMatchObject([{ kind: 'append-response', matchIndex: 0 }]);
    expect(server.status).toMatchObject({ lastIndex: 1, commit: 0 });
  });

  test('drops a conflicting log completely, including later entries (C29)', () => {
    const server = holding([1, 1, 1, 1, 1, 1]);
    server.raft.step(offer(4, 2));
    work(server);
    expect(server.log.shown).toEqual([]);
    expect(getTexts(server)).toEqual(['s1', 's2', 's3', 's4']);
  });

  test('adopts its configuration, whatever was in effect or in the log (C25)', () => {
    const server = holding([1]);
    server.raft.step(offer(5, 2, 'b & b c learners a'));
    work(server);
    expect(formatConfiguration(server.configuration)).toBe('b & b c learners a');
    // The snapshot makes it a learner, so it does not campaign.
    server.raft.campaign();
    expect(server.status.role).toBe('follower');
  });

  test('does not acknowledge an older write that becomes durable after it arrived', () => {
    const server = holding([]);
    const entries = 'entries=1/1:x,2/1:y,3/1:z';
    server.raft.step(parseMessage('b->a', ['append-request', 'term=1', entries, 'commit=0']));
    server.take();
    server.raft.step(offer(2, 2));
    server.take();
    server.finishWrite();
    expect(server.applied).toEqual([]);
    expect(server.status.lastIndex).toBe(2);
    server.finishWrite();
    expect(getTexts(server)).toEqual(['s1', 's2']);
  });

  test('lets the second of two in quick succession win (C33)', () => {
    const server = holding([1]);
    server.raft.step(offer(4, 2));
    server.take();
    server.raft.step(offer(6, 2));
    server.take();
    expect(server.finishWrite()).toMatchObject([{ matchIndex: 4 }]);
    expect(server.raft.hasReady()).toBe(false);
    expect(server.finishWrite()).toMatchObject([{ matchIndex: 6 }]);
    expect(server.status).toMatchObject({ firstIndex: 7, commit: 6, applied: 6 });
    expect(server.applied).toHaveLength(6);
  });

  test('enters the term of its sender, and reports a later one to it', () => {
    const server = holding([1]);
    server.raft.step(offer(5, 3));
    expect(server.status).toMatchObject({ term: 3, leader: 'b', lastIndex: 5 });
    work(server);
    server.raft.step(offer(7, 2));
    expect(work(server)).toMatchObject([{ kind: 'append-response', term: 3 }]);
    expect(server.status).toMatchObject({ leader: 'b', lastIndex: 5 });
  });

  test('does not repeat a change that the snapshot includes', () => {
    const server = holding([1]);
    const data = encodeConfigurationChange(changeFrom('remove c'));
    const request = parseMessage('b->a', [
      'append-request',
      'term=1',
      'previous=1/1',
      'entries=2/1:x',
      'commit=2',
    ]);
    if (request.kind !== 'append-request') throw new Error('no request');
    const entries = request.entries.map((entry) => ({ ...entry, kind: 'configuration' as const, data }));
    server.raft.step({ ...request, entries });
    const { raft, log } = server;
    const written = raft.ready();
    log.append({ entries: written.entries });
    raft.advance(written);
    expect(raft.ready().committedEntries).toHaveLength(1);
    raft.step(offer(5, 2, 'a c'));
    raft.applied(toIndex(2));
    expect(formatConfiguration(raft.status().configuration)).toBe('a c');
  });

  test('may still finish applying earlier entries', () => {
    const server = holding([1, 1]);
    const { raft } = server;
    raft.step(parseMessage('b->a', ['heartbeat', 'term=1', 'commit=2']));
    const before = raft.ready();
    expect(before.committedEntries).toHaveLength(2);
    raft.step(offer(5, 2));
    raft.applied(toIndex(1));
    expect(raft.status()).toMatchObject({ applied: 1, commit: 5 });
    raft.applied(toIndex(2));
    expect(raft.status().applied).toBe(2);
  });

  test('does not campaign before it has applied it', () => {
    const server = holding([1]);
    server.raft.step(offer(5, 2));
    const ready = server.raft.ready();
    for (let tick = 0; tick < 50; tick++) server.raft.tick();
    expect(server.status.role).toBe('follower');
    server.log.append({ entries: [], snapshot: getSnapshot(ready) });
    server.log.flush();
    server.raft.advance(ready);
    server.raft.applied(toIndex(5));
    server.raft.campaign();
    expect(server.status.role).toBe('pre-candidate');
  });

  test('starts from it after a crash, or from the old state if it was not durable', () => {
    const server = holding([1]);
    server.raft.step(offer(5, 2));
    server.take();
    server.crash(0);
    expect(server.status).toMatchObject({ firstIndex: 1, lastIndex: 1, applied: 0 });
    server.raft.step(offer(5, 2, 'a b'));
    server.take();
    server.crash(1);
    expect(server.status).toMatchObject({ firstIndex: 6, lastIndex: 5, commit: 5, applied: 5 });
    expect(formatConfiguration(server.configuration)).toBe('a b');
  });
});

describe('a compacted log', () => {
  test('works like a complete one in elections, replication and reads', () => {
    const cluster = new Cluster(['a', 'b', 'c']);
    cluster.elect('a').raft.propose(['1', '2'].map(bytes));
    cluster.settle();
    cluster.tick('a');
    cluster.settle();
    for (const server of cluster.servers) server.compact();
    for (const server of cluster.servers) server.crash();
    const leader = cluster.elect('b');
    leader.raft.readIndex(1);
    leader.raft.propose([bytes('3')]);
    cluster.settle();
    for (const server of cluster.servers)
      expect(server.status).toMatchObject({ firstIndex: 4, lastIndex: 5 });
    expect(getTexts(leader)).toEqual(['', '1', '2', '', '3']);
    expect(leader.reads).toEqual([{ context: 1, index: 4 }]);
  });

  test('requires that the compacted entries were applied', () => {
    const { leader } = behind();
    const start = (applied?: number): Raft =>
      new Raft({
        id: nodeId('a'),
        log: new MemoryLog(leader.log.disk),
        hardState: leader.log.disk.hardState,
        configuration: configurationFrom('a b c'),
        electionTicks: 10,
        heartbeatTicks: 1,
        random: seededRandom(1),
        ...(applied !== undefined && { applied: toIndex(applied) }),
      });
    expect(start().status()).toMatchObject({ applied: 6, commit: 6, firstIndex: 7 });
    expect(() => start(5)).toThrow('the log was compacted up to 6');
  });
});
