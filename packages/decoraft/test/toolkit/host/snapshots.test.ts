import { beforeEach, describe, expect, it } from 'vitest';
import { DecoraftError, noopLogger, VirtualClock } from '../../../src/toolkit/base/index.js';
import type { GroupStateView } from '../../../src/toolkit/host/common/group-state.js';
import { DEFAULT_SETTINGS, type HostSettings } from '../../../src/toolkit/host/common/settings.js';
import { SnapshotScheduler } from '../../../src/toolkit/host/snapshots/snapshots.js';
import {
  createConfiguration,
  type Entry,
  type Index,
  type LogStore,
  nodeId,
  type Term,
} from '../../../src/toolkit/raft/index.js';
import { memoryStorage } from '../../../src/toolkit/storage/index.js';

const CONFIGURATION = createConfiguration({ voters: [nodeId('a')] });
const TERM = 1 as Term;

let log: LogStore;
let applied: number;
let closed: number[];
let hashed: number[];
let oldestSent: number | undefined;
let fatal: unknown[];
/** Delays the chunks of every view. */
let gate: Promise<void>;
/** Resolves when the entry that has paused is applied. */
let pausedEntry: Promise<void> | undefined;
let clock: VirtualClock;
/** The number of members that take their snapshots first. */
let ahead: number;

beforeEach(async () => {
  log = await memoryStorage().open({ nodeId: nodeId('a') });
  [applied, closed, oldestSent, fatal, gate] = [0, [], undefined, [], Promise.resolve()];
  [clock, ahead, hashed, pausedEntry] = [new VirtualClock(), 0, [], undefined];
});

function viewAt(index: number): GroupStateView {
  const view = {
    metadata: { index: index as Index, term: TERM, configuration: CONFIGURATION },
    async *chunks() {
      await gate;
      yield Uint8Array.of(index);
    },
    rows: { checkpoint: async () => undefined },
    hashes: async () => void hashed.push(index),
    close: () => closed.push(index),
  };
  return view as unknown as GroupStateView;
}

function snapshotsWith(
  settings: Partial<HostSettings>,
  { isLeader = true, snapshotBytes = 0, rowBytes = 0 } = {},
): SnapshotScheduler {
  const snapshots = new SnapshotScheduler({
    node: { isLeader },
    clock,
    log,
    settings: { ...DEFAULT_SETTINGS, ...settings },
    logger: noopLogger,
    yieldToEventLoop: () => Promise.resolve(),
    rows: { bytes: rowBytes, isOnDisk: true },
    group: {
      encodedRowBytes: 0,
      openViews: new Set(),
      readInTurn: (read) => read(),
      // The state keeps its size, although the views have one byte.
      get snapshotBytes() {
        return snapshotBytes;
      },
      set snapshotBytes(_) {},
      get appliedIndex() {
        return applied as Index;
      },
      view: () => (applied > 0 ? viewAt(applied) : undefined),
    },
    checker: {
      countAhead: () => ahead,
      countReportsAfter: () => 0,
      viewToCompare: () => Promise.resolve(undefined),
    },
    transfers: {
      get oldestSent() {
        return oldestSent;
      },
    },
    whenBetweenEntries: () => pausedEntry,
    confirm: async () => undefined,
    onFatal: (error) => fatal.push(error),
  });
  snapshots.setMembers(['a']);
  return snapshots;
}

async function apply(snapshots: SnapshotScheduler, count: number, bytes = 1): Promise<void> {
  for (let left = count; left > 0; left--) {
    applied += 1;
    const entry: Entry = { index: applied as Index, term: TERM, kind: 'normal', data: new Uint8Array(bytes) };
    await log.append({ entries: [entry] });
    snapshots.applied(bytes);
    for (let turn = 0; turn < 3; turn++) await new Promise((resolve) => void setImmediate(resolve));
  }
}

it('the tail of the log grows with the rows that a follower would have to copy', async () => {
  const snapshots = snapshotsWith({ snapshotEntries: 10, snapshotTailEntries: 1 }, { rowBytes: 2 ** 28 });
  await apply(snapshots, 10, 2 ** 22);
  expect(log.firstIndex()).toBe(7);
});

it.each([
  [0, 23],
  [2 ** 28, 15],
])('with %i bytes of rows, the tail ends where a snapshot is faster', async (rowBytes, firstIndex) => {
  await apply(snapshotsWith({ snapshotEntries: 30 }, { rowBytes }), 30, 2 ** 22);
  expect(log.firstIndex()).toBe(firstIndex);
});

describe('a snapshot is due', () => {
  it.each([
    [0, 500],
    [4 * 2 ** 20, 1_600],
  ])('with %i bytes in the heap after %i ms of applying, whatever the rows', async (snapshotBytes, ms) => {
    const snapshots = snapshotsWith({}, { snapshotBytes, rowBytes: 1e10 });
    await apply(snapshots, 1);
    clock.advance(10_000);
    snapshots.applied(0, 0, ms - 1);
    expect(snapshots.isTaking).toBe(false);
    snapshots.applied(0, 0, 1);
    expect(snapshots.isTaking).toBe(true);
  });

  it('by the time of applying only every 10 s, even if no further entry follows', async () => {
    const snapshots = snapshotsWith({}, { isLeader: false });
    for (const index of [1, 2]) {
      await apply(snapshots, 1);
      clock.advance(9_999);
      snapshots.applied(0, 0, 9_000);
      expect(snapshots.isTaking).toBe(false);
      clock.advance(1);
      snapshots.maybeTakeDelayed();
      expect(await snapshots.whenIdle()).toBe(index);
    }
  });

  it('after snapshotEntries', async () => {
    const snapshots = snapshotsWith({ snapshotEntries: 10, snapshotTailEntries: 3 });
    await apply(snapshots, 9);
    expect(log.snapshot()).toBeUndefined();
    await apply(snapshots, 1);
    expect(log.snapshot()?.index).toBe(10);
    expect(log.firstIndex()).toBe(8);
    await apply(snapshots, 10);
    expect(log.snapshot()?.index).toBe(20);
  });

  it('immediately, but only once, after an entry that no restart may replay', async () => {
    const snapshots = snapshotsWith({ snapshotEntries: 1_000 });
    await apply(snapshots, 3);
    snapshots.requireCoverage(3);
    await apply(snapshots, 1);
    expect(log.snapshot()?.index).toBe(4);
    await apply(snapshots, 3);
    expect(log.snapshot()?.index).toBe(4);
  });

  it('but waits for the end of an entry that has paused', async () => {
    const snapshots = snapshotsWith({ snapshotEntries: 10 });
    const ended = Promise.withResolvers<void>();
    pausedEntry = ended.promise;
    await apply(snapshots, 11);
    ended.resolve();
    await expect.poll(() => log.snapshot()?.index).toBe(11);
  });

  it('after snapshotBytes, with a log tail of at most half of that', async () => {
    const snapshots = snapshotsWith({ snapshotBytes: 6_400, snapshotTailEntries: 1_000 });
    await apply(snapshots, 63, 100);
    expect(log.snapshot()).toBeUndefined();
    await apply(snapshots, 1, 100);
    expect(log.snapshot()?.index).toBe(64);
    expect(log.firstIndex()).toBe(33);
  });

  it.each([
    ['later for a large state', { isLeader: true }, 30],
    ['still later on a follower, which can then share the view of a comparison', { isLeader: false }, 38],
  ])('%s', async (_, role, entries) => {
    const snapshots = snapshotsWith({ snapshotEntries: 10 }, { ...role, snapshotBytes: 96 * 2 ** 20 });
    await apply(snapshots, entries - 1);
    expect(log.snapshot()).toBeUndefined();
    await apply(snapshots, 1);
    expect(log.snapshot()?.index).toBe(entries);
  });

  it('only one at a time, whatever is applied in the meantime', async () => {
    const snapshots = snapshotsWith({ snapshotEntries: 10, snapshotTailEntries: 3 });
    const opened = Promise.withResolvers<void>();
    gate = opened.promise;
    await apply(snapshots, 25);
    expect(log.snapshot()).toBeUndefined();
    opened.resolve();
    await apply(snapshots, 1);
    expect(closed[0]).toBe(10);
    expect(log.snapshot()?.index).toBe(26);
  });
});

describe('a follower with a large state', () => {
  /** Returns a follower that waits for two members, with a view at index 1. */
  async function startWaiting(): Promise<SnapshotScheduler> {
    const snapshots = snapshotsWith({ snapshotEntries: 40 }, { isLeader: false, snapshotBytes: 8 * 2 ** 20 });
    await apply(snapshots, 1);
    ahead = 2;
    expect(snapshots.adopt(viewAt(1))).toBe(true);
    await apply(snapshots, 1);
    clock.advance(4_000);
    await apply(snapshots, 7);
    expect([log.snapshot(), snapshots.isTaking]).toEqual([undefined, false]);
    return snapshots;
  }

  it.each<[string, (snapshots: SnapshotScheduler) => unknown]>([
    ['the members ahead have reported', () => (ahead = 0)],
    ['they seem to be down', () => clock.advance(200)],
    ['the next snapshot is a quarter due', (snapshots) => apply(snapshots, 1)],
    ['a snapshot is requested', (snapshots) => snapshots.take()],
    ['its size is needed', (snapshots) => snapshots.measure()],
    ['the next comparison begins', (snapshots) => snapshots.adopt(viewAt(applied))],
  ])('waits with its snapshot until %s', async (_, end) => {
    const snapshots = await startWaiting();
    await end(snapshots);
    await apply(snapshots, 1);
    expect(log.snapshot()?.index).toBe(1);
  });

  it('saves only the latest view of those that arrive during a snapshot', async () => {
    const snapshots = await startWaiting();
    ahead = 0;
    for (const index of [7, 8, 9]) snapshots.adopt(viewAt(index));
    await apply(snapshots, 2);
    expect([closed, log.snapshot()?.index]).toEqual([[7, 8, 1, 9], 9]);
  });

  it('only hashes such a view if the snapshot already covers it', async () => {
    const snapshots = await startWaiting();
    snapshots.adopt(viewAt(1));
    await apply(snapshots, 1);
    expect([closed, hashed]).toEqual([[1], [1]]);
  });

  it('takes another snapshot if a member has joined during its wait', async () => {
    const snapshots = await startWaiting();
    snapshots.setMembers(['a', 'b']);
    clock.advance(200);
    await expect.poll(() => log.snapshot()?.index).toBe(applied);
  });

  it('closes its views if it is cancelled', async () => {
    const snapshots = await startWaiting();
    snapshots.adopt(viewAt(9));
    await snapshots.cancel();
    expect([closed, log.snapshot(), fatal]).toEqual([[9, 1], undefined, []]);
  });
});

it.each([
  ['commands in batches', 0, 9],
  ['bytes', 100, 0],
])('a failed snapshot is retried after another interval of %s', async (_, bytes, batchedCommands) => {
  const snapshots = snapshotsWith({ snapshotEntries: 100, snapshotBytes: 1_000 });
  const grow = async (entries: number): Promise<void> => {
    for (let left = entries; left > 0; left--) {
      snapshots.applied(0, batchedCommands);
      await apply(snapshots, 1, bytes);
    }
  };
  gate = Promise.reject(new DecoraftError('DiskFull', 'the disk is full'));
  gate.catch(() => undefined);
  await grow(10);
  gate = Promise.resolve();
  await grow(9);
  expect([closed, log.snapshot()]).toEqual([[10], undefined]);
  await grow(1);
  expect(log.snapshot()?.index).toBe(20);
});

describe('a cancelled snapshot', () => {
  it('leaves no trace, and the next one succeeds', async () => {
    const snapshots = snapshotsWith({ snapshotEntries: 10 });
    const opened = Promise.withResolvers<void>();
    gate = opened.promise;
    await apply(snapshots, 10);
    const cancelled = snapshots.cancel();
    opened.resolve();
    await cancelled;
    expect([closed, log.snapshot(), fatal]).toEqual([[10], undefined, []]);
    await apply(snapshots, 1);
    expect(log.snapshot()?.index).toBe(11);
  });
});

describe('the entries after a snapshot in transfer', () => {
  it('are kept, but only up to a size', async () => {
    const snapshots = snapshotsWith({ snapshotBytes: 20, snapshotEntries: 10, snapshotTailEntries: 3 });
    await apply(snapshots, 10);
    oldestSent = 10;
    await apply(snapshots, 30);
    expect([log.snapshot()?.index, log.firstIndex()]).toEqual([40, 11]);
    await apply(snapshots, 20);
    expect([log.snapshot()?.index, log.firstIndex()]).toEqual([60, 21]);
    oldestSent = undefined;
    await apply(snapshots, 10);
    expect(log.firstIndex()).toBe(68);
  });
});
