import { crc32 } from 'node:zlib';
import { beforeEach, describe, expect, it } from 'vitest';
import {
  decodeSnapshotChunk,
  encodeSnapshotChunk,
  getSnapshotDescription,
  type SnapshotChunk,
  SnapshotReceiver,
} from '../../src/host/snapshots/snapshot-transfer.js';
import { createConfiguration, type Index, type LogStore, nodeId, type Term } from '../../src/raft/index.js';
import { memoryStorage } from '../../src/storage/index.js';

const DATA = Uint8Array.from({ length: 100 }, (_, at) => at);

interface Piece {
  readonly from?: string;
  readonly term?: number;
  readonly index?: number;
  readonly offset: number;
  readonly end?: number;
  readonly data?: Uint8Array;
}

function chunk({ data = DATA, end, from = 'a', index = 9, offset, term = 3 }: Piece): SnapshotChunk {
  const snapshot = {
    index: index as Index,
    term: 3 as Term,
    configuration: createConfiguration({ voters: [nodeId('a')] }),
  };
  const message = {
    kind: 'install-snapshot-request',
    from: nodeId(from),
    to: nodeId('b'),
    term: term as Term,
    snapshot,
  } as const;
  return {
    header: { cluster: 1, disk: 2, senderAddress: 'h:1', message },
    totalBytes: DATA.length,
    files: [],
    checksum: crc32(DATA),
    offset,
    data: data.subarray(offset, end),
  };
}

const WHOLE = { bytes: 100, isComplete: true };
const upTo = (bytes: number) => ({ bytes, isComplete: false });

let log: LogStore;
let receiver: SnapshotReceiver;

beforeEach(async () => {
  log = await memoryStorage().open({ nodeId: nodeId('b') });
  receiver = new SnapshotReceiver(log, 1_000);
});

async function installed(): Promise<readonly Uint8Array[]> {
  await log.append({ snapshot: getSnapshotDescription(chunk({ offset: 0 })), entries: [] });
  const pieces: Uint8Array[] = [];
  for await (const piece of (await log.readSnapshot())?.chunks() ?? []) pieces.push(piece);
  return pieces;
}

describe('a snapshot in chunks', () => {
  it('is complete after its last chunk and can be installed', async () => {
    expect(await receiver.take(chunk({ offset: 0, end: 40 }))).toEqual(upTo(40));
    expect(await receiver.take(chunk({ offset: 40, end: 80 }))).toEqual(upTo(80));
    expect(await receiver.take(chunk({ offset: 80 }))).toEqual(WHOLE);
    expect(Buffer.concat(await installed())).toEqual(Buffer.from(DATA));
  });

  it('is assembled in the order of its chunks, even without waiting in between', async () => {
    const taken = [0, 25, 50, 75].map((offset) => receiver.take(chunk({ offset, end: offset + 25 })));
    expect(await Promise.all(taken)).toEqual([upTo(25), upTo(50), upTo(75), WHOLE]);
    expect(Buffer.concat(await installed())).toEqual(Buffer.from(DATA));
  });

  it('returns its position for a repeated, early or empty chunk', async () => {
    await receiver.take(chunk({ offset: 0, end: 40 }));
    expect(await receiver.take(chunk({ offset: 0, end: 40 }))).toEqual(upTo(40));
    expect(await receiver.take(chunk({ offset: 80 }))).toEqual(upTo(40));
    expect(await receiver.take(chunk({ offset: 0, end: 0 }))).toEqual(upTo(40));
    expect(await receiver.take(chunk({ offset: 40 }))).toEqual(WHOLE);
    expect(await receiver.take(chunk({ offset: 0, end: 0 }))).toEqual(WHOLE);
  });

  it('only starts with its first chunk', async () => {
    expect(await receiver.take(chunk({ offset: 40 }))).toEqual(upTo(0));
  });

  it.each([
    ['another leader', { from: 'c' }],
    ['a later term', { term: 4 }],
  ])('resumes when it comes from %s', async (_, other) => {
    await receiver.take(chunk({ offset: 0, end: 40 }));
    expect(await receiver.take(chunk({ ...other, offset: 40 }))).toEqual(WHOLE);
  });

  it('resumes after a restart of the server', async () => {
    await receiver.take(chunk({ offset: 0, end: 40 }));
    const next = new SnapshotReceiver(log, 1_000);
    expect(await next.take(chunk({ offset: 0, end: 0 }))).toEqual(upTo(40));
    expect(await next.take(chunk({ offset: 40 }))).toEqual(WHOLE);
  });

  it('restarts if it is another snapshot', async () => {
    await receiver.take(chunk({ offset: 0, end: 40 }));
    expect(await receiver.take(chunk({ index: 10, offset: 40 }))).toEqual(upTo(0));
    expect(await receiver.take(chunk({ offset: 40 }))).toEqual(upTo(0));
  });

  it('that was damaged in transit is requested again from the start', async () => {
    const damaged = DATA.with(50, 0);
    expect(await receiver.take(chunk({ offset: 0, data: damaged }))).toEqual(upTo(0));
    expect(await receiver.take(chunk({ offset: 0 }))).toEqual(WHOLE);
    expect(Buffer.concat(await installed())).toEqual(Buffer.from(DATA));
  });

  it('is rejected above the size limit before it uses disk space, and beyond its own end', async () => {
    const small = new SnapshotReceiver(log, 99);
    await expect(small.take(chunk({ offset: 0 }))).rejects.toThrow(
      'this node accepts at most 99; raise its maxSnapshotBytes',
    );
    const overlong = { ...chunk({ offset: 0 }), offset: 1 };
    await expect(receiver.take(overlong)).rejects.toThrow("exceeds the snapshot's");
  });

  it('is decoded as it was encoded', () => {
    const piece = chunk({ offset: 40, end: 80 });
    expect(decodeSnapshotChunk(encodeSnapshotChunk(piece))).toEqual(piece);
  });
});
