import { expect, it } from 'vitest';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import {
  encodeProposal,
  type Proposal,
  type SessionId,
  encodeTimestampedProposal,
} from '../../../src/toolkit/protocol/index.js';
import {
  cmd,
  type CommandContext,
  defineOperations,
  type Replica,
  StateMachine,
} from '../../../src/toolkit/state-machine/index.js';
import { call, jsonCodec, createTable } from './fixtures.js';

type Seen = Omit<CommandContext, 'principal' | 'ordinal' | 'random' | 'randomUUID'> & {
  readonly random: readonly number[];
};

/** Records the context of its commands, once when called and once when their timer fires. */
class ContextRecorder extends StateMachine {
  readonly seen: Seen[] = [];

  @cmd look(): void {
    const { index, random, session, term, time } = this.context;
    this.seen.push({ index, term, time, session, random: [random(), random()] });
    if (session !== undefined) this.schedule(5, 'look');
  }
}
defineOperations(ContextRecorder, createTable('ContextRecorder', { look: ['cmd'] }));

function createReplica(recorder: ContextRecorder): Replica {
  const replica = new ActiveReplica(jsonCodec);
  replica.register('witness', recorder);
  return replica;
}

/** Sometimes goes back, like the clock of a new leader. */
const getTimestamp = (at: number): number => 1_000 + 4 * at - (at % 3 === 0 ? 30 : 0);

/** Three replicas of one log: two from its beginning, one restored from a snapshot on the way. */
function runReplicas(): readonly (readonly Seen[])[] {
  const machines = [new ContextRecorder(), new ContextRecorder(), new ContextRecorder()];
  const [one, other, late] = machines.map(createReplica);
  if (!one || !other || !late) throw new Error('there are three');
  const apply = (proposal: Proposal, at: number, time: number, replicas: readonly Replica[]): void => {
    const entry = {
      index: at,
      term: 1 + (at >> 2),
      data: encodeTimestampedProposal(time, encodeProposal(proposal)),
    };
    for (const replica of replicas) replica.apply(entry);
  };
  apply({ kind: 'open-session', timeoutMs: 5_000 }, 1, 1_000, [one, other]);
  apply({ kind: 'open-session', timeoutMs: 5_000 }, 2, 1_000, [one, other]);
  for (let at = 3; at < 13; at++) {
    if (at === 8) late.restore(one.snapshot());
    const origin = { session: (1 + (at & 1)) as SessionId, sequence: at, acknowledged: at - 1 };
    const proposal: Proposal = { kind: 'command', origin, calls: [call('witness', 'look')] };
    apply(proposal, at, getTimestamp(at), at < 8 ? [one, other] : [one, other, late]);
  }
  return machines.map(({ seen }) => seen);
}

const all = runReplicas();
const seen = all[0] ?? [];
const called = seen.filter(({ session }) => session !== undefined);
const fired = seen.filter(({ session }) => session === undefined);

it.each(['time', 'random', 'index', 'term', 'session'] as const)(
  '%s is the same on every replica, including restored ones, for commands and timers',
  (what) => {
    expect(called).toHaveLength(10);
    expect(fired.length).toBeGreaterThan(3);
    for (const others of all) expect(others.map((one) => one[what])).toEqual(seen.map((one) => one[what]));
  },
);

it('a command sees the context of its entry', () => {
  expect(called.map(({ index }) => index)).toEqual([3, 4, 5, 6, 7, 8, 9, 10, 11, 12]);
  expect(called.map(({ term }) => term)).toEqual([1, 2, 2, 2, 2, 3, 3, 3, 3, 4]);
  expect(called.map(({ session }) => session)).toEqual([2, 1, 2, 1, 2, 1, 2, 1, 2, 1]);
  const stamps = called.map(({ index }) => getTimestamp(index));
  const latest = stamps.map((_, at) => Math.max(1_000, ...stamps.slice(0, at + 1)));
  expect(called.map(({ time }) => time)).toEqual(latest);
  const chances = seen.flatMap(({ random }) => random);
  expect(new Set(chances).size).toBe(chances.length);
  for (const chance of chances) expect(chance >= 0 && chance < 1).toBe(true);
});
