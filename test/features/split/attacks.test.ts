import { Split } from 'decoraft/internal/features/split';
import { encodeValue } from 'decoraft/internal/rpc';
import { findGrowth } from 'decoraft/internal/state-machine';
import { describe, expect, it } from 'vitest';
import { planSplit } from '../../../packages/decoraft/dist/features/placement/splits.js';
import { toEntry } from '../../support/replicas.js';
import { createCall, createReplica, GroupLog } from './group-log.js';
import { findKeys, MOVES, STAYS } from './support.js';

const listPending = ({ replica }: GroupLog): number[] =>
  Array.from(replica.subscriptions.all(), ({ pendingCount }) => pendingCount);

describe('a split', () => {
  it('moves more unread events than one MessagePack value can hold', () => {
    const parent = new GroupLog();
    const session = parent.open();
    for (const key of findKeys(2, 1)) parent.subscribe(session, key);
    const value = encodeValue('');
    for (const { topic } of parent.replica.subscriptions.all())
      for (let ordinal = 0; ordinal < 60_000; ordinal++) topic.publish({ index: 4, ordinal }, value);
    const child = parent.startSplit();
    parent.finishSplit(child);
    expect([parent, child].map(listPending)).toEqual([[], [60_000, 60_000]]);
  });

  it('copies more sessions and roles than one MessagePack value can hold', () => {
    const parent = new GroupLog();
    const principal = { id: 'ann', roles: Array.from({ length: 500 }, () => 'a') };
    for (let at = 0; at < 2_000; at++) parent.open(principal);
    const child = parent.startSplit();
    parent.finishSplit(child);
    expect(child.replica.sessions.ofPrincipal('ann')).toHaveLength(2_000);
  });

  it('moves a pending message with the hand-over, and runs it only after the entry that sets the time of the parent', () => {
    const parent = new GroupLog();
    const child = parent.startSplit();
    while (!parent.replica.get(Split).hasHandedOver) {
      const origin = {
        sender: 'rooms/a',
        principal: undefined,
        timeMs: 0,
        timer: undefined,
        reply: undefined,
        chain: 1,
        hops: 0,
      };
      parent.replica.messages.post({ ...createCall('post', [MOVES, 'hello']), key: MOVES, ...origin });
      parent.deliver(child);
    }
    // A message that stayed could be overtaken by one that starts in the child.
    expect(parent.replica.messages.status.pending).toBe(0);
    parent.finishSplit(child);
    expect(child.replica.messages.status.pending).toBe(1);
    child.append({ kind: 'advance-time' });
    expect(child.replica.messages.status.pending).toBe(0);
  });

  it('starts the child at the log time of the parent, although its own clock is behind', () => {
    const parent = new GroupLog();
    parent.clockMs += 60_000;
    const child = parent.startSplit();
    parent.finishSplit(child);
    expect(child.replica.time).toBe(parent.clockMs);
  });

  it('keeps a child from upgrading before the root while its hand-over is in flight', () => {
    const parent = new GroupLog();
    const child = parent.startSplit();
    const [newest] = child.replica.machines.registered();
    while (!parent.replica.get(Split).hasHandedOver) parent.deliver(child);
    expect([child.replica.get(Split).isReady, child.replica.get(Split).mayActivate(newest!)]).toEqual([
      false,
      false,
    ]);
    parent.activate(2);
    parent.finishSplit(child);
    expect(child.replica.get(Split).mayActivate(newest!)).toBe(true);
  });

  it('moves no subscription ahead of its session', () => {
    const parent = new GroupLog();
    parent.append({ kind: 'configure', limits: { messages: 1 }, onlyFirst: false });
    const child = parent.startSplit();
    parent.deliver(child);
    // The queue is full, so the child misses this session.
    parent.subscribe(parent.open(), MOVES);
    while (!child.replica.get(Split).isReady) {
      parent.deliver(child, 'state', 1);
      createReplica().restore(child.replica.snapshot());
    }
    expect(listPending(child)).toEqual([0]);
  });

  it('drops a moved subscription whose session has ended in the child, as after a restore', () => {
    const parent = new GroupLog();
    const session = parent.open();
    parent.subscribe(session, MOVES);
    const child = parent.startSplit();
    while (parent.replica.get(Split).state.copy) parent.deliver(child);
    child.append({ kind: 'expire-sessions', sessions: [session] });
    parent.finishSplit(child);
    createReplica().restore(child.replica.snapshot());
    expect(listPending(child)).toEqual([]);
  });

  it('calls sessionEnded of a moved entity whose session has ended in the child, as after a restore', () => {
    const parent = new GroupLog();
    const session = parent.open();
    parent.command(session, createCall('enter', [MOVES]));
    parent.subscribe(parent.open(), MOVES);
    const child = parent.startSplit();
    while (parent.replica.get(Split).state.copy) parent.deliver(child);
    child.append({ kind: 'expire-sessions', sessions: [session] });
    parent.finishSplit(child);
    child.append({ kind: 'advance-time' });
    expect(listPending(child)).toEqual([1]);
  });

  it('holds at most 64 MiB of changed entities in its queue', () => {
    const parent = new GroupLog();
    const session = parent.open();
    const child = parent.startSplit();
    // The copy is complete, but waits for the same versions.
    child.activate(2);
    for (let step = 0; step < 3; step++) parent.deliver(child);
    parent.command(session, createCall('post', [MOVES, 'a'.repeat(2 ** 20)]));
    const { entities } = parent.replica;
    const split = parent.replica.get(Split);
    const [store] = entities.stores.values();
    const record = store!.readRecord(MOVES);
    for (const key of findKeys(70, 1)) {
      split.noteChange(store!.machine.id, key);
      store!.replace(key, record);
    }
    const confirm = () => {
      const receipt = { through: split.state.lastNumber, tables: parent.replica.get(Split).tables };
      parent.append(toEntry({ kind: 'split.confirm', group: child.name, lane: 'state', ...receipt }));
      return {
        mebibytes: split.findLink(child.name)!.outgoingBytes >> 20,
        isHeld: split.holdsPartition(MOVES),
      };
    };
    expect([confirm(), confirm()]).toEqual([
      { mebibytes: 64, isHeld: true },
      { mebibytes: 6, isHeld: false },
    ]);
  });

  it('lets a full parent pass on the commands that add data to moved entities', () => {
    const parent = new GroupLog();
    const session = parent.open();
    parent.finishSplit(parent.startSplit());
    parent.activate(2);
    const tryPost = (key: string) =>
      findGrowth(parent.replica, createCall('post', [key, 'hello']), session, undefined)?.reason;
    expect([STAYS, MOVES].map(tryPost)).toEqual(['rooms.post adds data', undefined]);
  });

  it('gives each part its own indexes, and its own seeds for random numbers', () => {
    const groups: ReturnType<typeof planSplit>[number][] = [];
    const indexes = new Map([['chat', 7]]);
    for (const parent of ['chat', 'chat', 'chat--2', 'chat--3', 'chat']) {
      const [child] = planSplit(groups, parent, indexes.get(parent)!);
      groups.push({ name: child!.name, split: { ...child!.split, isDone: true } });
      indexes.set(child!.name, child!.split.index);
    }
    expect(new Set(indexes.values()).size).toBe(6);
    // A seed has 32 bits.
    expect(new Set(Array.from(indexes.values(), (index) => index >>> 0)).size).toBe(6);
  });
});

it('a part does not switch before its root, whose consumers would not understand the new events', () => {
  const root = new GroupLog();
  const child = root.startSplit();
  const getVersion = () => child.replica.machines.activations.listed[0]!.version;
  root.finishSplit(child);
  child.activate(2);
  expect(getVersion()).toBe(1);
  root.activate(2);
  root.deliver(child);
  child.activate(2);
  expect(getVersion()).toBe(2);
});
