import { beforeEach, expect, it } from 'vitest';
import { GroupState, MemberDirectory } from '../../../src/toolkit/host/index.js';
import { ApplyLoop, type ApplyLoopOptions } from '../../../src/toolkit/host/node/apply-loop.js';
import { type Entry, toIndex, toTerm } from '../../../src/toolkit/raft/index.js';
import { decodeValue, encodeValue } from '../../../src/toolkit/rpc/index.js';
import { type Applied, Replica } from '../../../src/toolkit/state-machine/index.js';
import { EmptyLog } from './empty-log.js';

/** Time that applying an entry takes, on the test's clock. */
const COST_MS = 2;

let nowMs: number;
let applied: number[];
/** Applied indexes reported to the core. */
let reported: number[];
/** Continuations that wait for a turn of the event loop. */
let turns: (() => void)[];
/** The entry that pauses once. */
let pausing: number | undefined;
let loop: ApplyLoop;

class SlowGroup extends GroupState {
  override apply(entry: Entry): Applied | undefined {
    if (entry.index === pausing) {
      [nowMs, pausing] = [nowMs + 1_000, undefined];
      return undefined;
    }
    nowMs += COST_MS;
    applied.push(entry.index);
    return super.apply(entry);
  }
}

function entries(from: number, to: number): readonly Entry[] {
  const numbers = Array.from({ length: to - from + 1 }, (_, at) => from + at);
  return numbers.map((at) => ({
    index: toIndex(at),
    term: toTerm(1),
    kind: 'normal' as const,
    data: new Uint8Array(0),
  }));
}

async function passTurn(): Promise<void> {
  turns.shift()?.();
  await new Promise((resolve) => setImmediate(resolve));
}

beforeEach(() => {
  [nowMs, applied, reported, turns, pausing] = [0, [], [], [], undefined];
  const ignore = (): void => undefined;
  const options: ApplyLoopOptions = {
    clock: { monotonicMs: () => nowMs },
    raft: { replicatedIndex: toIndex(0), applied: (at: number) => void reported.push(at) },
    log: new EmptyLog(),
    group: new SlowGroup(new MemberDirectory(), new Replica({ encode: encodeValue, decode: decodeValue })),
    proposals: { settle: ignore, coveredBySnapshot: ignore },
    reads: { advance: ignore },
    events: { announce: ignore },
    yieldToEventLoop: () => new Promise((resolve) => turns.push(resolve)),
    soon: setImmediate,
    verification: { read: ignore, applied: ignore, restored: ignore, hasDiverged: false, isConfirmed: true },
    containment: { read: ignore, mayApply: () => true, applied: ignore },
    hasLeader: () => true,
    listener: {
      caughtUp: ignore,
      passedAhead: ignore,
      configurationApplied: ignore,
      handleEffects: ignore,
      entriesApplied: ignore,
      beforeRestore: () => Promise.resolve(),
      fail: (error) => {
        throw error;
      },
    },
  };
  loop = new ApplyLoop(options);
});

it('many entries are applied over several turns of the event loop, each once and in order', async () => {
  loop.apply(entries(1, 7));
  expect(applied).toEqual([1, 2, 3]);
  // Entries committed in the meantime wait for earlier ones.
  loop.apply(entries(8, 8));
  expect(applied).toEqual([1, 2, 3]);
  await passTurn();
  expect(applied).toEqual([1, 2, 3, 4, 5, 6]);
  await passTurn();
  expect(applied).toEqual([1, 2, 3, 4, 5, 6, 7, 8]);
  expect(reported).toEqual([3, 6, 7, 8]);
  expect(turns).toEqual([]);
});

it('whoever waits for a paused entry continues before the next entry is applied', async () => {
  pausing = 2;
  loop.apply(entries(1, 3));
  const seen = loop.whenBetweenEntries()!.then(() => [...applied]);
  await passTurn();
  expect(await seen).toEqual([1, 2]);
  expect(loop.whenBetweenEntries()).toBeUndefined();
});

it('a stop ends the wait for a paused entry', async () => {
  pausing = 1;
  loop.apply(entries(1, 1));
  const waiting = loop.whenBetweenEntries()!;
  loop.stop();
  await expect(waiting).resolves.toBeUndefined();
});

it('no entry is applied after a stop between two turns', async () => {
  loop.apply(entries(1, 7));
  loop.stop();
  await passTurn();
  expect(applied).toEqual([1, 2, 3]);
});
