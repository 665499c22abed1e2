import { describe, expect, it } from 'vitest';
import { type Clock, DecoraftError, noopLogger, VirtualClock } from '../../../src/toolkit/base/index.js';
import type {
  MemberIncarnation,
  MemberRecord,
  SilentMember,
} from '../../../src/features/membership/index.js';
import { FailureDetector } from '../../../src/features/membership/heartbeats/failure-detector.js';
import {
  Heartbeats,
  type MembershipRaft,
} from '../../../src/features/membership/heartbeats/heartbeats.service.js';
import { createState } from '../../../src/features/membership/registry/membership-state.js';
import { getStanding, type Revocations } from '../../../src/features/membership/registry/revocations.js';

const TIMEOUT_MS = 1_000;
const ADA: MemberRecord = {
  id: 'ada',
  address: 'here:1',
  metadata: {},
  isOnline: true,
  groups: [],
  incarnation: 7,
  timeoutMs: TIMEOUT_MS,
  joinedVersion: 1,
  onlineVersion: 1,
  sinceMs: 0,
};
const INCARNATION = { id: 'ada', incarnation: 7 };
const ACKNOWLEDGED = {
  kind: 'heard',
  version: 9,
  onlineVersion: 1,
  deposedVersion: 0,
  groups: [],
  cluster: 5,
  leader: 'n1:1',
} as const;

/** A clock whose process can be paused: time passes, but no timer fires. */
class PausableClock extends VirtualClock {
  #pausedMs = 0;

  override monotonicMs(): number {
    return super.monotonicMs() + this.#pausedMs;
  }

  pause(durationMs: number): void {
    this.#pausedMs += durationMs;
  }
}

/** A node with one member. Tests set its role, its term and the outcome of its proposals. */
class TestNode {
  readonly clock = new PausableClock();
  readonly raft: { -readonly [Name in keyof MembershipRaft]: MembershipRaft[Name] } = {
    id: 'a',
    group: 'main',
    isLeader: true,
    term: 3,
    clusterFingerprint: 5,
    logTimeMs: 0,
    leader: 'n1',
    members: [
      { id: 'n1', address: 'n1:1' },
      { id: 'n2', address: 'n2:1' },
    ],
    register: () => undefined,
    findActiveMachine: () => undefined,
    confirmLeadership: (): Promise<number> => Promise.resolve(this.raft.term),
  };
  ada: MemberRecord = ADA;
  readonly revocations: Revocations = new Map();
  readonly reports: { readonly term: number; readonly silent: readonly SilentMember[] }[] = [];
  /** Settles each report. */
  decide = (): Promise<void> => Promise.resolve();
  readonly forwarded: string[] = [];
  readonly failureDetector: FailureDetector;
  readonly heartbeats: Heartbeats;

  constructor() {
    const registry = {
      version: 9,
      record: (id: string) => (id === 'ada' ? this.ada : undefined),
      online: () => (this.ada.isOnline ? [this.ada] : []),
      standing: (member: MemberIncarnation) =>
        getStanding({ ...createState(), members: new Map([['ada', this.ada]]) }, this.revocations, member),
      deposedVersion: () => 0,
    };
    const clock: Clock = this.clock;
    // Log time differs from the wall clock.
    Object.defineProperty(this.raft, 'logTimeMs', { get: () => clock.now() + 70_000 });
    this.failureDetector = new FailureDetector({
      raft: this.raft,
      registry,
      clock,
      logger: noopLogger,
      report: (term, silent) => {
        this.reports.push({ term, silent });
        return this.decide();
      },
    });
    this.heartbeats = new Heartbeats({
      raft: this.raft,
      registry,
      failureDetector: this.failureDetector,
      markOnline: () => {
        this.ada = { ...this.ada, isOnline: true, onlineVersion: 12 };
        return Promise.resolve();
      },
      forward: (address) => {
        this.forwarded.push(address);
        return Promise.resolve({ ...ACKNOWLEDGED, leader: address });
      },
    });
    this.failureDetector.start();
  }
}

describe('the failure detector', () => {
  it('reports members that exceed their timeout, with the time of their last heartbeat', () => {
    const node = new TestNode();
    node.clock.advance(500);
    void node.failureDetector.recordHeartbeat(INCARNATION);
    node.clock.advance(TIMEOUT_MS);
    expect(node.reports).toEqual([]);
    node.clock.advance(200);
    const silent = { ...INCARNATION, onlineVersion: 1, lastSeenMs: 70_500 };
    expect(node.reports).toEqual([{ term: 3, silent: [silent] }]);
  });

  it('starts over in each term and allows every member a full timeout', () => {
    const node = new TestNode();
    node.clock.advance(TIMEOUT_MS);
    node.raft.term = 4;
    node.raft.isLeader = false;
    node.clock.advance(5 * TIMEOUT_MS);
    node.raft.isLeader = true;
    node.raft.term = 5;
    node.clock.advance(TIMEOUT_MS);
    expect(node.reports).toEqual([]);
    node.clock.advance(600);
    expect(node.reports).toMatchObject([{ term: 5 }]);
  });

  it('does not count time in which this process was paused', () => {
    const node = new TestNode();
    node.clock.advance(400);
    node.clock.pause(60_000);
    node.clock.advance(400);
    expect(node.reports).toEqual([]);
  });

  it('reports a member once at a time, and again after a failed report', async () => {
    const node = new TestNode();
    const decision = Promise.withResolvers<void>();
    node.decide = () => decision.promise;
    node.clock.advance(5 * TIMEOUT_MS);
    expect(node.reports.length).toBe(1);
    decision.reject(new DecoraftError('Unavailable', 'no session'));
    await node.failureDetector.recordHeartbeat({ id: 'ada', incarnation: 6 });
    node.clock.advance(200);
    expect(node.reports.length).toBe(2);
  });

  it.each([6, 7])('ignores heartbeats of the replaced incarnation %i', (incarnation) => {
    const node = new TestNode();
    node.revocations.set('ada', { below: 8, reason: 'replaced' });
    for (let ms = 0; ms < TIMEOUT_MS; ms += 100) {
      node.clock.advance(100);
      void node.failureDetector.recordHeartbeat({ id: 'ada', incarnation });
    }
    node.clock.advance(400);
    expect(node.reports.length).toBe(1);
  });
});

describe('a heartbeat', () => {
  it('is acknowledged by the leader after it confirmed its leadership', async () => {
    const { heartbeats } = new TestNode();
    expect(await heartbeats.beat(INCARNATION)).toEqual(ACKNOWLEDGED);
  });

  it('is rejected by a node that cannot confirm its leadership', async () => {
    const { heartbeats, raft } = new TestNode();
    raft.confirmLeadership = () => Promise.reject(new DecoraftError('NotLeader', 'not the leader'));
    await expect(heartbeats.beatHere(INCARNATION)).rejects.toMatchObject({ code: 'NotLeader' });
  });

  it('is rejected if the term ends while a report about the member is pending', async () => {
    const node = new TestNode();
    const decision = Promise.withResolvers<void>();
    node.decide = () => decision.promise;
    node.clock.advance(2 * TIMEOUT_MS);
    const response = node.heartbeats.beatHere(INCARNATION);
    node.raft.isLeader = false;
    decision.reject(new DecoraftError('NotLeader', 'the term has ended'));
    await expect(response).rejects.toMatchObject({ code: 'NotLeader', data: { leaderAddress: 'n1:1' } });
  });

  it('waits for a pending report about the member, then brings it back online', async () => {
    const node = new TestNode();
    const decision = Promise.withResolvers<void>();
    node.decide = () => decision.promise;
    node.clock.advance(2 * TIMEOUT_MS);
    expect(node.reports.length).toBe(1);
    const response = node.heartbeats.beatHere(INCARNATION);
    node.ada = { ...ADA, isOnline: false };
    decision.resolve();
    expect(await response).toMatchObject({ kind: 'heard', onlineVersion: 12 });
  });

  it('reports replaced and unknown members', async () => {
    const { heartbeats } = new TestNode();
    expect(await heartbeats.beat({ id: 'ada', incarnation: 6 })).toEqual({ kind: 'replaced', version: 9 });
    expect(await heartbeats.beat({ id: 'eve', incarnation: 6 })).toEqual({ kind: 'unknown', version: 9 });
  });

  it('is forwarded once from a follower to the leader', async () => {
    const node = new TestNode();
    node.raft.isLeader = false;
    node.raft.leader = 'n2';
    await node.heartbeats.beat(INCARNATION);
    expect(node.forwarded).toEqual(['n2:1']);
    const notLeader = { code: 'NotLeader', data: { leaderAddress: 'n2:1' } };
    await expect(node.heartbeats.beatHere(INCARNATION)).rejects.toMatchObject(notLeader);
    node.raft.leader = undefined;
    await expect(node.heartbeats.beat(INCARNATION)).rejects.toMatchObject({ code: 'NotLeader', data: {} });
  });
});
