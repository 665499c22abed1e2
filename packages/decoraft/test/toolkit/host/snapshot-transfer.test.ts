import { setImmediate } from 'node:timers/promises';
import { beforeEach, describe, expect, it } from 'vitest';
import { DecoraftError, noopLogger, PendingWaits, VirtualClock } from '../../../src/toolkit/base/index.js';
import type { Channels } from '../../../src/toolkit/host/index.js';
import {
  decodeSnapshotOffer,
  decodeSnapshotRequest,
} from '../../../src/toolkit/host/snapshots/snapshot-messages.js';
import { SnapshotReceiver, SnapshotSender } from '../../../src/toolkit/host/snapshots/snapshot-transfer.js';
import {
  createConfiguration,
  type Entry,
  type Index,
  type InstallSnapshotRequest,
  type LogStore,
  nodeId,
  type RaftStatus,
  type SnapshotMetadata,
  type Term,
} from '../../../src/toolkit/raft/index.js';
import type { Channel } from '../../../src/toolkit/rpc/index.js';
import { memoryStorage } from '../../../src/toolkit/storage/index.js';

const DATA = Uint8Array.from({ length: 1_000_000 }, (_, at) => at % 251);
const SNAPSHOT: SnapshotMetadata = {
  index: 9 as Index,
  term: 3 as Term,
  configuration: createConfiguration({ voters: ['a', 'b', 'c'].map(nodeId) }),
};

function requestTo(to: string, term = 3): InstallSnapshotRequest {
  return {
    kind: 'install-snapshot-request',
    from: nodeId('a'),
    to: nodeId(to),
    term: term as Term,
    snapshot: SNAPSHOT,
  };
}

const clock = new VirtualClock(0);
const waits = new PendingWaits(clock, noopLogger);
let term: number;
/** The leader's view of the log of c. */
let match: number;
let sentBytes: number;
let reports: string[];
let steps: InstallSnapshotRequest[];
/** Carries a chunk to c. Node b never responds. */
let carry: (chunk: Uint8Array) => Uint8Array | Promise<Uint8Array>;
let log: LogStore;
let followerLog: LogStore;
let sender: SnapshotSender;
let receiver: SnapshotReceiver;

beforeEach(async () => {
  [term, match, sentBytes, reports, steps, carry] = [3, 0, 0, [], [], (chunk) => chunk];
  log = await logWithSnapshot();
  followerLog = await memoryStorage().open({ nodeId: nodeId('c') });
  sender = new SnapshotSender({
    approve: async () => {},
    ...getOptions('a', log),
    addSender: (message) => ({ cluster: 1, disk: 2, senderAddress: 'a', message }),
    reportSnapshot: (to, outcome) => reports.push(`${to} ${outcome}`),
    replaceIfDamaged: async () => {},
  });
  receiver = new SnapshotReceiver({
    ...getOptions('c', followerLog),
    step: (message) => steps.push(message),
  });
});

async function logWithSnapshot(): Promise<LogStore> {
  const store = await memoryStorage().open({ nodeId: nodeId('a') });
  const entries = Array.from({ length: 20 }, (_, at): Entry => ({
    index: (at + 1) as Index,
    term: 3 as Term,
    kind: 'normal',
    data: new Uint8Array(1),
  }));
  await store.append({ entries });
  await save(store, 9, DATA);
  return store;
}

function save(store: LogStore, index: number, data: Uint8Array): Promise<void> {
  const chunks = async function* () {
    for (let at = 0; at < data.length; at += 300_000) yield data.slice(at, at + 300_000);
  };
  return store.saveSnapshot({ ...SNAPSHOT, index: index as Index }, chunks());
}

const status = () => ({ term, progress: [{ id: 'c', match }] }) as unknown as RaftStatus;

function getOptions(id: string, store: LogStore) {
  const channels = {
    channel: async (address) => channelTo(address),
    withOwnChannel: (address, _, download) => download(channelTo(address)),
  } as Channels;
  const node = { id, cluster: 1, disk: 2, members: { findAddress: String }, status };
  return { node, service: 1, log: store, ports: { channels, clock, logger: noopLogger, waits } };
}

function channelTo(address: string): Channel {
  const channel: Pick<Channel, 'call' | 'stream'> = {
    async call(_service, _method, payload) {
      if (address === 'b') await new Promise(() => undefined);
      await receiver.receive(decodeSnapshotOffer(payload), new AbortController().signal);
      return new Uint8Array();
    },
    async *stream(_service, _method, payload) {
      for await (const chunk of sender.read(decodeSnapshotRequest(payload))) {
        const carried = await carry(chunk);
        sentBytes += carried.length;
        yield carried;
      }
    },
  };
  return channel as Channel;
}

async function send(to = 'c', inTerm = 3): Promise<void> {
  sender.send(requestTo(to, inTerm));
  for (let turn = 0; turn < 50; turn++) await setImmediate();
}

async function sendHalf(): Promise<void> {
  carry = (chunk) =>
    sentBytes < DATA.length / 2 ? chunk : Promise.reject(new DecoraftError('DiskFailed', 'broken'));
  await send();
  carry = (chunk) => chunk;
}

async function expectInstalled(data: Uint8Array): Promise<void> {
  expect(steps).toHaveLength(1);
  await followerLog.append({ snapshot: receiver.takeReceived(steps[0]?.snapshot), entries: [] });
  const pieces = await Array.fromAsync((await followerLog.readSnapshot())!.chunks());
  expect(Buffer.concat(pieces).equals(data)).toBe(true);
}

describe('snapshots to several followers', () => {
  it('are independent: one that never responds does not delay the others (C34)', async () => {
    await Promise.all([send('b'), send('c')]);
    expect(reports).toEqual(['c finished']);
    await expectInstalled(DATA);
  });

  it('are sent to each follower only once at a time', async () => {
    await Promise.all([send(), send()]);
    expect([reports, sentBytes]).toEqual([['c finished'], DATA.length]);
  });

  it('that are cancelled report nothing, because the next leader decides', async () => {
    const sending = send();
    sender.cancelAll();
    await sending;
    expect([reports, sender.oldestSent]).toEqual([[], undefined]);
  });
});

describe('an interrupted transfer', () => {
  it('resumes with the same snapshot at the position of the follower, even if there is a newer one', async () => {
    await sendHalf();
    await save(log, 15, DATA.slice(1));
    await send();
    expect([reports, sentBytes]).toEqual([['c failed', 'c finished'], DATA.length]);
    await expectInstalled(DATA);
  });

  it('resumes in a later term, and ignores a late chunk of the earlier one', async () => {
    let deliver: (() => void) | undefined;
    carry = (chunk) => (sentBytes === 0 ? chunk : new Promise((resolve) => (deliver = () => resolve(chunk))));
    await send();
    sender.cancelAll();
    carry = (chunk) => setImmediate(chunk).finally(deliver);
    await send('c', 4);
    await expectInstalled(DATA);
  });

  it('restarts with the newest snapshot if the log no longer has the entries after the previous one', async () => {
    await sendHalf();
    await save(log, 15, DATA.slice(1));
    await log.compact(10 as Index);
    await send();
    await expectInstalled(DATA.slice(1));
  });

  it('is reported, and keeps its snapshot open for only a minute', async () => {
    await sendHalf();
    clock.advance(59_000);
    expect(JSON.stringify(waits.list())).toMatch(
      /of 1000000 bytes sent; the last attempt failed: Unavailable.*broken/,
    );
    expect(sender.oldestSent).toBe(9);
    clock.advance(2_000);
    expect(sender.oldestSent).toBeUndefined();
  });
});

describe('the entries after a sent snapshot', () => {
  beforeEach(async () => {
    await send();
    await save(log, 15, DATA);
  });

  it('are kept until the follower has caught up', () => {
    const kept = [0, 12, 14, 15].map((index) => {
      match = index;
      clock.advance(50_000);
      return sender.oldestSent;
    });
    expect(kept).toEqual([9, 12, 14, undefined]);
  });

  it('are released after a minute without progress', () => {
    clock.advance(60_000);
    expect(sender.oldestSent).toBeUndefined();
  });
});

describe('a snapshot from a leader', () => {
  it('of an earlier term is rejected without reaching the core (C31)', async () => {
    await send('c', 2);
    expect([reports, steps, sentBytes]).toEqual([['c failed'], [], 0]);
  });

  it('whose term has ended when it is complete does not reach the core', async () => {
    carry = (chunk) => {
      term = 4;
      return chunk;
    };
    await send();
    expect([reports, steps]).toEqual([['c failed'], []]);
  });

  it.each([
    ['was damaged in transit', (chunk: Uint8Array) => chunk.with(50, 255)],
    ['exceeds its size', () => new Uint8Array(DATA.length + 1)],
  ])('that %s is sent again', async (_, damage) => {
    carry = damage;
    await send();
    carry = (chunk) => chunk;
    await send();
    expect(reports).toEqual(['c failed', 'c finished']);
    await expectInstalled(DATA);
  });

  it('that the core ignored is dropped', async () => {
    await send();
    expect(receiver.takeReceived(undefined)).toBeUndefined();
    expect(() => receiver.takeReceived(SNAPSHOT)).toThrow('snapshots that are complete');
  });
});
