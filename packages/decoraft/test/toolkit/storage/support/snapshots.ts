import { crc32 } from 'node:zlib';
import type {
  AppendBatch,
  Configuration,
  Index,
  LogReader,
  LogStore,
  NodeId,
  SnapshotDescription,
  SnapshotMetadata,
  Term,
} from '../../../../src/toolkit/raft/index.js';

/** A complete snapshot with its data, which is small in these tests. */
export interface Snapshot extends SnapshotMetadata {
  readonly data: Uint8Array;
}

/** A batch that installs a snapshot, including the snapshot's data. */
export interface WholeBatch extends AppendBatch {
  readonly snapshot?: Snapshot;
}

export const CONFIGURATION: Configuration = {
  voters: ['a', 'ü'] as NodeId[],
  votersOutgoing: ['a', 'c', 'd'] as NodeId[],
  learners: ['e'] as NodeId[],
  learnersNext: ['d'] as NodeId[],
  autoLeave: true,
};

/** Creates a snapshot with the data `7.3` for index 3 and term 7, or `dataBytes` equal bytes. */
export function snapshot(index: number, term: number, dataBytes?: number): Snapshot {
  const data =
    dataBytes === undefined
      ? new TextEncoder().encode(`${term}.${index}`)
      : new Uint8Array(dataBytes).fill(index + term);
  return { index: index as Index, term: term as Term, configuration: CONFIGURATION, data };
}

export function metadata(index: number, term: number): SnapshotMetadata {
  return { index: index as Index, term: term as Term, configuration: CONFIGURATION };
}

/** Splits data into chunks at arbitrary positions. */
export async function* toChunks(data: Uint8Array, pieceBytes = 1_000): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < data.length; at += pieceBytes) yield data.slice(at, at + pieceBytes);
}

/** Calls `saveSnapshot` with a complete snapshot. */
export function save(log: LogStore, { data, ...taken }: Snapshot): Promise<void> {
  return log.saveSnapshot(taken, toChunks(data, Math.max(1_000, data.length / 8)));
}

/** Calls `readSnapshot` and reads all data. */
export async function read(log: LogStore): Promise<Snapshot | undefined> {
  const stored = await log.readSnapshot();
  if (!stored) return undefined;
  const { configuration, index, term } = stored;
  try {
    const pieces = await Array.fromAsync(stored.chunks());
    return { index, term, configuration, data: new Uint8Array(Buffer.concat(pieces)) };
  } finally {
    await stored.close();
  }
}

export function createDescription({ data, ...place }: Snapshot): SnapshotDescription {
  return { ...place, dataBytes: data.length, files: [], checksum: crc32(data) };
}

/** Receives a complete snapshot, as from a leader. */
export async function receive(log: LogStore, whole: Snapshot): Promise<void> {
  const incoming = await log.receiveSnapshot(createDescription(whole));
  const rest = whole.data.subarray(incoming.receivedBytes);
  for await (const piece of toChunks(rest, Math.max(1_000, rest.length / 4))) await incoming.write(piece);
  if (!(await incoming.finish())) throw new Error('the snapshot was damaged');
}

/** The batch to append once its snapshot was received. */
export function withoutData({ snapshot: installed, ...batch }: WholeBatch): AppendBatch {
  return installed ? { ...batch, snapshot: metadata(installed.index, installed.term) } : batch;
}

/** Receives the batch's snapshot and appends the batch. */
export async function install(log: LogStore, batch: WholeBatch): Promise<void> {
  if (batch.snapshot) await receive(log, batch.snapshot);
  await log.append(withoutData(batch));
}

/** Describes the newest snapshot, as `7.3`, or `none`. */
export function snapshotTrace(log: LogReader): string {
  const newest = log.snapshot();
  return newest ? `${newest.term}.${newest.index}` : 'none';
}

/** The path of a snapshot on a simulated disk. */
export function snapshotFile(index: number, term: number): string {
  const [indexDigits, termDigits] = [index, term].map((number) => String(number).padStart(16, '0'));
  return `data/${indexDigits}-${termDigits}.snapshot`;
}
